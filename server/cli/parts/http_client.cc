#include "server/cli/parts/http_client.h"

#include <fmt/format.h>
#include <netdb.h>
#include <openssl/evp.h>
#include <sys/socket.h>
#include <unistd.h>

#include <array>
#include <cerrno>
#include <charconv>
#include <expected>

#include "server/cluster/wire/address.h"
#include "server/tls/tls_stream.h"

namespace cairn::server {
namespace {

std::expected<int, HttpAnswer::Failure> connect_to(const std::string& address, int timeout_s) {
  const size_t colon = address.rfind(':');
  std::string host = address.substr(0, colon);
  if (host.size() > 2 && host.front() == '[' && host.back() == ']') host = host.substr(1, host.size() - 2);
  addrinfo hints{};
  hints.ai_socktype = SOCK_STREAM;
  addrinfo* found = nullptr;
  if (::getaddrinfo(host.c_str(), address.substr(colon + 1).c_str(), &hints, &found) != 0)
    return std::unexpected(HttpAnswer::Failure::kUnknownHost);
  int connected = -1;
  for (const addrinfo* one = found; one != nullptr && connected < 0; one = one->ai_next) {
    const int fd = ::socket(one->ai_family, SOCK_STREAM | SOCK_CLOEXEC, 0);
    if (fd < 0) continue;
    const timeval limit{timeout_s, 0};
    ::setsockopt(fd, SOL_SOCKET, SO_RCVTIMEO, &limit, sizeof limit);
    ::setsockopt(fd, SOL_SOCKET, SO_SNDTIMEO, &limit, sizeof limit);
    if (::connect(fd, one->ai_addr, one->ai_addrlen) == 0) {
      connected = fd;
    } else {
      ::close(fd);
    }
  }
  ::freeaddrinfo(found);
  if (connected < 0) return std::unexpected(HttpAnswer::Failure::kNoConnection);
  return connected;
}

std::string authorization_line(const HttpCall& call) {
  if (call.login.empty()) return call.token.empty() ? "" : "Authorization: Bearer " + call.token + "\r\n";
  const std::vector<unsigned char> in(call.login.begin(), call.login.end());
  std::vector<unsigned char> out((in.size() + 2) / 3 * 4 + 1);
  const int size = EVP_EncodeBlock(out.data(), in.data(), static_cast<int>(in.size()));
  return "Authorization: Basic " + std::string(out.begin(), out.begin() + size) + "\r\n";
}

std::string request_text(const HttpCall& call) {
  return fmt::format("{} {} HTTP/1.1\r\nHost: localhost\r\n{}{}Content-Length: {}\r\nConnection: close\r\n\r\n{}",
                     call.method, call.path, authorization_line(call),
                     call.body.empty() ? "" : fmt::format("Content-Type: {}\r\n", call.body_type), call.body.size(),
                     call.body);
}

// A connection on which every call waits, with TLS or without.
class BlockingStream {
 public:
  BlockingStream(int fd, std::unique_ptr<TlsStream> tls) : fd_(fd), tls_(std::move(tls)) {}
  ~BlockingStream() { ::close(fd_); }
  BlockingStream(const BlockingStream&) = delete;
  BlockingStream& operator=(const BlockingStream&) = delete;

  bool shake() {  // false: it has not come to an end
    if (!tls_) return true;
    do {
      tls_->shake();
      flush();
    } while (tls_->state() == TlsStream::State::kShaking && fill());
    return tls_->state() == TlsStream::State::kOpen;
  }

  void send(std::string_view bytes) {
    if (!tls_) return (void)!::send(fd_, bytes.data(), bytes.size(), MSG_NOSIGNAL);
    tls_->write(bytes);
    flush();
  }

  size_t receive(std::span<char> space) {  // 0: no more
    if (!tls_) return receive_raw(space);
    size_t got = 0;
    while ((got = tls_->read(space)) == 0 && tls_->state() == TlsStream::State::kOpen && fill()) continue;
    return got;
  }

  bool timed_out() const { return timed_out_; }
  std::string failure() const { return tls_ ? tls_->failure() : std::string(); }

 private:
  size_t receive_raw(std::span<char> space) {
    const ssize_t got = ::recv(fd_, space.data(), space.size(), 0);
    timed_out_ = got < 0 && errno == EAGAIN;
    return got > 0 ? static_cast<size_t>(got) : 0;
  }

  bool fill() {
    std::array<char, kTlsRecordBytes> records{};
    const size_t got = receive_raw(records);
    tls_->feed({records.data(), got});
    return got > 0;
  }

  void flush() {
    const std::string_view records = tls_->output();
    if (!records.empty()) (void)!::send(fd_, records.data(), records.size(), MSG_NOSIGNAL);
    tls_->sent(records.size());
  }

  const int fd_;
  const std::unique_ptr<TlsStream> tls_;
  bool timed_out_ = false;
};

std::unique_ptr<TlsStream> tls_for(const HttpCall& call) {
  if (!call.tls.context) return nullptr;
  std::vector<std::string> names = call.tls.more_names;
  names.insert(names.begin(), split_address(call.address).first);
  return TlsStream::connect(call.tls.context, std::move(names));
}

// Up to the end of the connection, or until it is plain that this is no HTTP.
std::string receive_answer(BlockingStream& stream) {
  constexpr std::string_view kStart = "HTTP/";
  std::string reply;
  std::array<char, 16384> buffer{};
  while (reply.size() <= kHttpAnswerMax && kStart.starts_with(std::string_view(reply).substr(0, kStart.size()))) {
    const size_t got = stream.receive(buffer);
    if (got == 0) break;
    reply.append(buffer.data(), got);
  }
  return reply;
}

}  // namespace

HttpAnswer http_call(const HttpCall& call) {
  HttpAnswer answer;
  const auto fd = connect_to(call.address, call.timeout_s);
  if (!fd) {
    answer.failure = fd.error();
    return answer;
  }
  BlockingStream stream(*fd, tls_for(call));
  const bool open = stream.shake();
  if (open) stream.send(request_text(call));
  std::string reply = open ? receive_answer(stream) : "";
  answer.timed_out = stream.timed_out();
  const size_t end = reply.find("\r\n\r\n");
  if (!stream.failure().empty() || (!open && !answer.timed_out)) {
    answer.failure = HttpAnswer::Failure::kTls;
    answer.body = stream.failure().empty() ? "it hung up in the handshake of TLS" : stream.failure();
  } else if (reply.empty()) {
    answer.failure = HttpAnswer::Failure::kSilent;
  } else if (reply.size() > kHttpAnswerMax) {
    answer.failure = HttpAnswer::Failure::kTooLong;
  } else if (!reply.starts_with("HTTP/1.") || end == std::string::npos || end < 12) {
    answer.failure = HttpAnswer::Failure::kNotHttp;
    answer.body = std::move(reply);
  } else {
    std::from_chars(&reply[9], &reply[12], answer.status);
    answer.head = reply.substr(0, end + 2);
    answer.body = reply.substr(end + 4);
  }
  return answer;
}

}  // namespace cairn::server
