// A connection on which every call waits, with TLS or without.
#pragma once

#include <cstdint>
#include <expected>
#include <memory>
#include <span>
#include <string>
#include <string_view>

namespace cairn::server {

class TlsStream;

enum class NoConnection : uint8_t { kUnknownHost, kNoAnswer };
// The socket. `timeout_s`: of the connection, and of each wait for bytes.
std::expected<int, NoConnection> connect_to(const std::string& address, int timeout_s);

class BlockingStream {
 public:
  BlockingStream(int fd, std::unique_ptr<TlsStream> tls);
  ~BlockingStream();
  BlockingStream(const BlockingStream&) = delete;
  BlockingStream& operator=(const BlockingStream&) = delete;

  bool shake();                           // false: it has not come to an end
  bool send(std::string_view bytes);      // false: not all have left
  size_t receive(std::span<char> space);  // 0: no more

  bool timed_out() const { return timed_out_; }
  std::string failure() const;  // of TLS

 private:
  bool send_raw(std::string_view bytes) const;
  size_t receive_raw(std::span<char> space);
  bool fill();
  bool flush();

  const int fd_;
  const std::unique_ptr<TlsStream> tls_;
  bool timed_out_ = false;
};

}  // namespace cairn::server
