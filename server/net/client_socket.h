// The socket of a Redis client: the steps with which it begins, and its reads and writes.
#pragma once

#include <boost/asio/ip/tcp.hpp>
#include <memory>
#include <optional>

#include "base/types.h"
#include "server/net/tls/tls_socket.h"
#include "server/session/session.h"

namespace cairn::server {

// Sets the socket up, and releases and returns its descriptor, or -1 if the client has gone already. `session` gets the
// addresses. After `keepalive` of silence the client's host is probed; 0 means never.
int prepare_client(boost::asio::ip::tcp::socket socket, Duration keepalive, SessionOptions& session);
// Both tell the client that there are too many connections, and close its socket.
void refuse_client(boost::asio::ip::tcp::socket socket);
void refuse_client(int fd, TlsStream* tls);

// Reads once without waiting, through `tls` unless that is null. receive_and_decrypt() explains `hangup`.
Received receive_from_client(int fd, TlsStream* tls, std::span<char> space, bool hangup);

struct SendResult {
  uint64_t bytes = 0;  // The kernel has taken this many bytes from the front of the output.
  Sent sent = Sent::kAll;
  bool complete = false;  // They were all that the output held when the send began.
};

// A client's socket as the owner of its session uses it. No call waits. The destructor closes the connection.
class ClientSocket {
 public:
  virtual ~ClientSocket() = default;

  // Reads once. receive_and_decrypt() explains `hangup`.
  virtual Received receive(std::span<char> space, bool hangup) = 0;
  // Sends from the front of `output`, and removes what the kernel has taken. Returns nothing if a socket thread does
  // the sending. Then `output` keeps all its bytes, and the owner removes them when the SocketSet reports the result.
  // The owner starts no other send before that report, except a last one before it closes the socket.
  virtual std::optional<SendResult> send(OutputBuffer& output) = 0;
  // Asks for the result of the send that is in progress as soon as there is one. A complete send wakes nobody
  // otherwise.
  virtual void await_send() {}
  // Tells the client that nothing more comes. From now on receive() does not decrypt, and is only good for discarding.
  virtual void end_output() = 0;
  virtual void trim() = 0;                           // Frees the memory of empty buffers.
  virtual size_t memory_bytes() const { return 0; }  // The memory of input that was read ahead of receive().
};

// Makes the system calls and does TLS on the calling thread, which is the range loop or a socket thread.
class DirectSocket final : public ClientSocket {
 public:
  DirectSocket(int fd, std::unique_ptr<TlsStream> tls);  // It owns `fd`. `tls` is null for a plain connection.
  ~DirectSocket() override;
  DirectSocket(const DirectSocket&) = delete;
  DirectSocket& operator=(const DirectSocket&) = delete;

  int fd() const { return fd_; }
  Received receive(std::span<char> space, bool hangup) override;
  std::optional<SendResult> send(OutputBuffer& output) override { return send_now(output); }
  SendResult send_now(OutputBuffer& output);
  void end_output() override;
  void trim() override;

 private:
  const int fd_;
  std::unique_ptr<TlsStream> tls_;
};

}  // namespace cairn::server
