// A connection on which every call waits, with TLS or without.
#pragma once

#include <cstdint>
#include <expected>
#include <memory>
#include <span>
#include <string>
#include <string_view>
#include <vector>

namespace cairn::server {

class TlsContext;
class TlsStream;

enum class NoConnection : uint8_t { kUnknownHost, kNoAnswer };

class BlockingStream {
 public:
  // `timeout_s` limits the dial and each later wait. A null `tls` means plain TCP. The server's certificate must name
  // the host of `address`, or one of `more_names`. Call tls_handshake() next.
  static std::expected<std::unique_ptr<BlockingStream>, NoConnection> dial(const std::string& address, int timeout_s,
                                                                           const std::shared_ptr<const TlsContext>& tls,
                                                                           std::vector<std::string> more_names = {});
  BlockingStream(int fd, std::unique_ptr<TlsStream> tls);
  ~BlockingStream();
  BlockingStream(const BlockingStream&) = delete;
  BlockingStream& operator=(const BlockingStream&) = delete;

  bool tls_handshake();                   // Makes the TLS handshake, if there is one. Returns whether it succeeded.
  bool send(std::string_view bytes);      // Returns whether all bytes were sent.
  size_t receive(std::span<char> space);  // Returns 0 at the end of the stream, after a failure, or after a timeout.
  void set_receive_timeout(uint64_t ms) const;

  bool timed_out() const { return timed_out_; }        // Whether the last wait for bytes ended by its timeout.
  const TlsStream* tls() const { return tls_.get(); }  // Null for a plain connection.
  std::string tls_failure_reason() const;              // Says why TLS has failed, or is empty.

 private:
  bool send_raw(std::string_view bytes) const;
  size_t receive_raw(std::span<char> space);
  bool receive_tls_records();
  bool send_pending_tls_records();

  const int fd_;
  const std::unique_ptr<TlsStream> tls_;
  bool timed_out_ = false;
};

}  // namespace cairn::server
