#include "server/client/blocking_stream.h"

#include <netdb.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <sys/socket.h>
#include <unistd.h>

#include <array>
#include <cerrno>

#include "server/cluster/wire/address.h"
#include "server/tls/tls_stream.h"

namespace cairn::server {

std::expected<std::unique_ptr<BlockingStream>, NoConnection> BlockingStream::dial(
    const std::string& address, int timeout_s, const std::shared_ptr<const TlsContext>& tls,
    std::vector<std::string> more_names) {
  addrinfo hints{};
  hints.ai_socktype = SOCK_STREAM;
  addrinfo* found = nullptr;
  const std::string port = address.substr(address.rfind(':') + 1);
  if (::getaddrinfo(split_address(address).first.c_str(), port.c_str(), &hints, &found) != 0)
    return std::unexpected(NoConnection::kUnknownHost);
  int connected = -1;
  for (const addrinfo* one = found; one != nullptr && connected < 0; one = one->ai_next) {
    const int fd = ::socket(one->ai_family, SOCK_STREAM | SOCK_CLOEXEC, 0);
    if (fd < 0) continue;
    const timeval limit{timeout_s, 0};
    const int on = 1;
    ::setsockopt(fd, SOL_SOCKET, SO_RCVTIMEO, &limit, sizeof limit);
    ::setsockopt(fd, SOL_SOCKET, SO_SNDTIMEO, &limit, sizeof limit);
    ::setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &on, sizeof on);
    if (::connect(fd, one->ai_addr, one->ai_addrlen) == 0) {
      connected = fd;
    } else {
      ::close(fd);
    }
  }
  ::freeaddrinfo(found);
  if (connected < 0) return std::unexpected(NoConnection::kNoAnswer);
  more_names.insert(more_names.begin(), split_address(address).first);
  return std::make_unique<BlockingStream>(connected, tls ? TlsStream::connect(tls, std::move(more_names)) : nullptr);
}

BlockingStream::BlockingStream(int fd, std::unique_ptr<TlsStream> tls) : fd_(fd), tls_(std::move(tls)) {}
BlockingStream::~BlockingStream() { ::close(fd_); }

bool BlockingStream::shake() {
  if (!tls_) return true;
  do {
    tls_->shake();
    flush();
  } while (tls_->state() == TlsStream::State::kShaking && fill());
  return tls_->state() == TlsStream::State::kOpen;
}

bool BlockingStream::send(std::string_view bytes) {
  if (!tls_) return send_raw(bytes);
  tls_->write(bytes);
  return flush();
}

size_t BlockingStream::receive(std::span<char> space) {
  if (!tls_) return receive_raw(space);
  size_t got = 0;
  while ((got = tls_->read(space)) == 0 && tls_->state() == TlsStream::State::kOpen && fill()) continue;
  return got;
}

void BlockingStream::set_receive_timeout(uint64_t ms) const {
  const timeval limit{static_cast<time_t>(ms / 1000), static_cast<suseconds_t>(ms % 1000 * 1000)};
  ::setsockopt(fd_, SOL_SOCKET, SO_RCVTIMEO, &limit, sizeof limit);
}

std::string BlockingStream::failure() const { return tls_ ? tls_->failure() : std::string(); }

bool BlockingStream::send_raw(std::string_view bytes) const {
  while (!bytes.empty()) {
    const ssize_t sent = TEMP_FAILURE_RETRY(::send(fd_, bytes.data(), bytes.size(), MSG_NOSIGNAL));
    if (sent <= 0) return false;
    bytes.remove_prefix(static_cast<size_t>(sent));
  }
  return true;
}

size_t BlockingStream::receive_raw(std::span<char> space) {
  // A call with a timeout fails with EINTR when its process is stopped and continued.
  const ssize_t got = TEMP_FAILURE_RETRY(::recv(fd_, space.data(), space.size(), 0));
  timed_out_ = got < 0 && errno == EAGAIN;
  return got > 0 ? static_cast<size_t>(got) : 0;
}

bool BlockingStream::fill() {
  std::array<char, kTlsRecordBytes> records{};
  const size_t got = receive_raw(records);
  tls_->feed({records.data(), got});
  return got > 0;
}

bool BlockingStream::flush() {
  const std::string_view records = tls_->output();
  const bool sent = send_raw(records);
  tls_->sent(records.size());
  return sent;
}

}  // namespace cairn::server
