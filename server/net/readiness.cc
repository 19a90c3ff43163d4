#include "server/net/readiness.h"

#include <sys/epoll.h>

#include <array>
#include <cerrno>
#include <cstring>

namespace cairn::server {

namespace asio = boost::asio;

namespace {
constexpr size_t kEventsAtOnce = 256;

Error failed(const char* call) { return {ErrorCode::kIoError, std::string(call) + ": " + std::strerror(errno)}; }
}  // namespace

Result<int> open_epoll() {
  const int epoll = ::epoll_create1(EPOLL_CLOEXEC);
  if (epoll < 0) return failed("epoll_create1");
  return epoll;
}

Result<void> add_to_epoll(int epoll, int fd, uint64_t token) {
  epoll_event event{};
  event.events = EPOLLIN | EPOLLOUT | EPOLLRDHUP | EPOLLET;
  event.data.u64 = token;
  if (::epoll_ctl(epoll, EPOLL_CTL_ADD, fd, &event) != 0) return failed("epoll_ctl");
  return {};
}

void read_epoll(int epoll, bool block, std::vector<Readiness::Event>& events) {
  std::array<epoll_event, kEventsAtOnce> ready;
  const int count = ::epoll_wait(epoll, ready.data(), static_cast<int>(ready.size()), block ? -1 : 0);
  events.clear();
  for (int i = 0; i < count; ++i) {
    const epoll_event& event = ready[static_cast<size_t>(i)];
    Readiness::Event& report = events.emplace_back();
    report.token = event.data.u64;
    report.hangup = (event.events & (EPOLLRDHUP | EPOLLHUP | EPOLLERR)) != 0;
    report.gone = (event.events & (EPOLLHUP | EPOLLERR)) != 0;
    report.readable = (event.events & EPOLLIN) != 0 || report.hangup;
    report.writable = (event.events & EPOLLOUT) != 0;
  }
}

Readiness::Readiness(asio::io_context& context, Handler handler) : epoll_(context), handler_(std::move(handler)) {}

Readiness::~Readiness() { *alive_ = false; }

Result<void> Readiness::open() {
  CAIRN_TRY(const int epoll, open_epoll());
  epoll_.assign(epoll);
  wait();
  return {};
}

Result<void> Readiness::add(int fd, uint64_t token) { return add_to_epoll(epoll_.native_handle(), fd, token); }

void Readiness::wait() {
  epoll_.async_wait(asio::posix::stream_descriptor::wait_read,
                    [this, alive = alive_](const boost::system::error_code& error) {
                      if (!*alive || error) return;
                      collect();
                      if (*alive) wait();
                    });
}

void Readiness::collect() {
  read_epoll(epoll_.native_handle(), false, events_);
  const std::shared_ptr<bool> alive = alive_;
  for (size_t i = 0; *alive && i < events_.size(); ++i) {
    const Event event = events_[i];  // The handler may destroy this object.
    handler_(event);
  }
}

}  // namespace cairn::server
