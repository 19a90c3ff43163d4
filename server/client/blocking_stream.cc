#include "server/client/blocking_stream.h"

#include <fcntl.h>
#include <netdb.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <sys/socket.h>
#include <unistd.h>

#include <array>
#include <cerrno>
#include <utility>

#include "server/cluster/wire/address.h"
#include "server/tls/tls_stream.h"

namespace cairn::server {
namespace {

constexpr int kAddressHeadStartMs = 250;

// Returns a socket that is connecting without blocking, or -1.
int begin_connecting(const addrinfo& address) {
  const int fd = ::socket(address.ai_family, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
  if (fd < 0 || ::connect(fd, address.ai_addr, address.ai_addrlen) == 0 || errno == EINPROGRESS) return fd;
  ::close(fd);
  return -1;
}

// Returns a socket that is connected to the first address that answers, or -1. The attempts overlap, so that an address
// that hangs costs only its head start. A `timeout_s` of 0 sets no limit.
int connect_to_first_answering(const addrinfo* next, int timeout_s) {
  int64_t waited_ms = 0;
  std::vector<pollfd> attempts;
  int connected = -1;
  while (connected < 0 && (next != nullptr || !attempts.empty())) {
    if (next != nullptr) {
      const int fd = begin_connecting(*std::exchange(next, next->ai_next));
      if (fd < 0) continue;
      attempts.push_back({fd, POLLOUT, 0});
    }
    const int ready = ::poll(attempts.data(), attempts.size(), kAddressHeadStartMs);
    if (ready < 0 && errno != EINTR) break;
    if (ready == 0) waited_ms += kAddressHeadStartMs;
    std::erase_if(attempts, [&](const pollfd& attempt) {
      if (attempt.revents == 0 || connected >= 0) return false;
      int failure = 0;
      socklen_t size = sizeof failure;
      if (::getsockopt(attempt.fd, SOL_SOCKET, SO_ERROR, &failure, &size) == 0 && failure == 0) {
        connected = attempt.fd;
      } else {
        ::close(attempt.fd);
      }
      return true;
    });
    if (timeout_s != 0 && waited_ms >= int64_t{timeout_s} * 1000) break;
  }
  for (const pollfd& attempt : attempts) ::close(attempt.fd);
  return connected;
}

}  // namespace

std::expected<std::unique_ptr<BlockingStream>, NoConnection> BlockingStream::dial(
    const std::string& address, int timeout_s, const std::shared_ptr<const TlsContext>& tls,
    std::vector<std::string> more_names) {
  addrinfo hints{};
  hints.ai_socktype = SOCK_STREAM;
  addrinfo* found = nullptr;
  const std::string port = address.substr(address.rfind(':') + 1);
  if (::getaddrinfo(split_address(address).first.c_str(), port.c_str(), &hints, &found) != 0)
    return std::unexpected(NoConnection::kUnknownHost);
  const int connected = connect_to_first_answering(found, timeout_s);
  ::freeaddrinfo(found);
  if (connected < 0) return std::unexpected(NoConnection::kNoAnswer);
  const timeval limit{timeout_s, 0};
  const int on = 1;
  ::fcntl(connected, F_SETFL, ::fcntl(connected, F_GETFL) & ~O_NONBLOCK);
  ::setsockopt(connected, SOL_SOCKET, SO_RCVTIMEO, &limit, sizeof limit);
  ::setsockopt(connected, SOL_SOCKET, SO_SNDTIMEO, &limit, sizeof limit);
  ::setsockopt(connected, IPPROTO_TCP, TCP_NODELAY, &on, sizeof on);
  more_names.insert(more_names.begin(), split_address(address).first);
  return std::make_unique<BlockingStream>(connected, tls ? TlsStream::connect(tls, std::move(more_names)) : nullptr);
}

BlockingStream::BlockingStream(int fd, std::unique_ptr<TlsStream> tls) : fd_(fd), tls_(std::move(tls)) {}
BlockingStream::~BlockingStream() { ::close(fd_); }

bool BlockingStream::tls_handshake() {
  if (!tls_) return true;
  do {
    tls_->continue_tls_handshake();
    send_pending_tls_records();
  } while (tls_->state() == TlsStream::State::kShaking && receive_tls_records());
  return tls_->state() == TlsStream::State::kOpen;
}

bool BlockingStream::send(std::string_view bytes) {
  if (!tls_) return send_raw(bytes);
  tls_->encrypt_to_output(bytes);
  return send_pending_tls_records();
}

size_t BlockingStream::receive(std::span<char> space) {
  if (!tls_) return receive_raw(space);
  size_t got = 0;
  while ((got = tls_->read_plaintext(space)) == 0 && tls_->state() == TlsStream::State::kOpen && receive_tls_records())
    continue;
  return got;
}

void BlockingStream::set_receive_timeout(uint64_t ms) const {
  const timeval limit{static_cast<time_t>(ms / 1000), static_cast<suseconds_t>(ms % 1000 * 1000)};
  ::setsockopt(fd_, SOL_SOCKET, SO_RCVTIMEO, &limit, sizeof limit);
}

std::string BlockingStream::tls_failure_reason() const { return tls_ ? tls_->failure() : std::string(); }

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

bool BlockingStream::receive_tls_records() {
  std::array<char, kTlsRecordBytes> records{};
  const size_t got = receive_raw(records);
  tls_->feed({records.data(), got});
  return got > 0;
}

bool BlockingStream::send_pending_tls_records() {
  const std::string_view records = tls_->output();
  const bool sent = send_raw(records);
  tls_->consume_sent_output(records.size());
  return sent;
}

}  // namespace cairn::server
