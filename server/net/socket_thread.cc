#include "server/net/socket_thread.h"

#include <fmt/format.h>
#include <pthread.h>
#include <sys/eventfd.h>
#include <unistd.h>

#include <cerrno>
#include <cstring>
#include <ctime>
#include <system_error>

#include "base/assert.h"

namespace cairn::server {

namespace {
constexpr uint64_t kWakeToken = UINT64_MAX;
}  // namespace

SocketThread::~SocketThread() {
  if (thread_.joinable()) {
    stopping_ = true;
    wake_thread();
    thread_.join();
  }
  if (wake_fd_ >= 0) ::close(wake_fd_);
  if (epoll_ >= 0) ::close(epoll_);
}

Result<void> SocketThread::start(size_t number) {
  CAIRN_TRY(epoll_, open_epoll());
  wake_fd_ = ::eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);
  if (wake_fd_ < 0) return Error{ErrorCode::kIoError, fmt::format("eventfd: {}", std::strerror(errno))};
  CAIRN_TRY_VOID(add_to_epoll(epoll_, wake_fd_, kWakeToken));
  try {
    thread_ = std::thread([this] { run(); });
  } catch (const std::system_error& error) {
    return Error{ErrorCode::kIoError, fmt::format("socket thread {} cannot start: {}", number, error.what())};
  }
  pthread_setname_np(thread_.native_handle(), fmt::format("cairn-socket-{}", number).c_str());
  pthread_getcpuclockid(thread_.native_handle(), &processor_clock_);
  return {};
}

void SocketThread::enqueue_requests(std::vector<SocketRequest>& requests) {
  if (!requests.empty() && requests_.put(requests, true)) wake_thread();
}

// Edge-triggered epoll reports every write to an eventfd, so nobody has to read it.
void SocketThread::wake_thread() const { (void)::eventfd_write(wake_fd_, 1); }

Duration SocketThread::cpu_time() const {
  timespec used{};
  ::clock_gettime(processor_clock_, &used);
  return static_cast<Duration>(used.tv_sec) * kSecond + static_cast<Duration>(used.tv_nsec);
}

void SocketThread::run() {
  std::vector<Readiness::Event> events;
  std::vector<SocketRequest> requests;
  for (bool last_turn = false; !last_turn;) {
    read_epoll(epoll_, readable_.empty(), events);
    last_turn = stopping_;  // Read the flag before the requests, so that none is missed at shutdown.
    requests_.take(requests);
    // Reads come first, so that the range loop evaluates commands while this thread sends.
    for (const Readiness::Event& event : events) on_socket_ready(event);
    read_queued_sockets();
    publish_report_batch();
    for (SocketRequest& request : requests) execute_request(request);
    requests.clear();
    publish_report_batch();
  }
  sockets_.clear();
}

void SocketThread::execute_request(SocketRequest& request) {
  auto& what = request.what;
  if (auto* added = std::get_if<SocketRequest::Add>(&what)) return add_socket(request.token, std::move(added->socket));
  const auto found = sockets_.find(request.token);
  CAIRN_ASSERT(found != sockets_.end());
  Entry& entry = found->second;
  if (auto* output = std::get_if<SocketRequest::Send>(&what)) {
    send_and_report_result(request.token, entry, std::move(*output));
  } else if (const auto* credit = std::get_if<SocketRequest::Credit>(&what)) {
    entry.credit += static_cast<int64_t>(credit->bytes);
    CAIRN_ASSERT(entry.credit <= static_cast<int64_t>(kReadAhead));
    queue_read(request.token, entry);
  } else if (std::holds_alternative<SocketRequest::AwaitSend>(what)) {
    batch_is_urgent_ = true;  // The Send came before, so its result is in the batch or was published.
  } else if (std::holds_alternative<SocketRequest::EndOutput>(what)) {
    entry.socket->end_output();
  } else if (std::holds_alternative<SocketRequest::Trim>(what)) {
    entry.socket->trim();
  } else {
    sockets_.erase(found);
  }
}

void SocketThread::add_socket(uint64_t token, std::unique_ptr<DirectSocket> socket) {
  CAIRN_ASSERT(token != kWakeToken && !sockets_.contains(token));
  Entry& entry = sockets_[token];
  entry.socket = std::move(socket);
  if (add_to_epoll(epoll_, entry.socket->fd(), token)) return queue_read(token, entry);
  add_report_to_batch({token, Readiness::Event{.token = token, .gone = true}}, true);
}

void SocketThread::send_and_report_result(uint64_t token, Entry& entry, SocketRequest::Send request) {
  // The last send before Close may repeat bytes whose result the range loop has not seen yet.
  CAIRN_ASSERT(request.position <= entry.sent);
  if (const uint64_t repeated = entry.sent - request.position; repeated > 0) {
    if (request.partial || repeated >= request.output.size()) return;
    request.output.consume(repeated);
  }
  SendResult result = entry.socket->send_now(request.output);
  result.complete = result.complete && !request.partial;
  entry.sent += result.bytes;
  entry.awaits_room = result.sent == Sent::kNoRoom;
  add_report_to_batch({token, result}, !result.complete);
}

void SocketThread::on_socket_ready(const Readiness::Event& event) {
  const auto found = sockets_.find(event.token);
  if (found == sockets_.end()) return;  // The event is a wake-up.
  Entry& entry = found->second;
  const bool has_room = event.writable && std::exchange(entry.awaits_room, false);
  const bool hangs_up = event.hangup && !std::exchange(entry.hangup, true);
  if (has_room || hangs_up || event.gone) add_report_to_batch({event.token, event}, true);
  if (!event.readable || event.gone) return;
  entry.readable = true;
  queue_read(event.token, entry);
}

void SocketThread::queue_read(uint64_t token, Entry& entry) {
  if (!entry.readable || entry.input_ended || entry.credit <= 0) return;
  if (!std::exchange(entry.queued, true)) readable_.push_back(token);
}

void SocketThread::read_queued_sockets() {
  reading_.swap(readable_);
  for (const uint64_t token : reading_) {
    if (const auto found = sockets_.find(token); found != sockets_.end()) read_and_report_input(token, found->second);
  }
  reading_.clear();
}

void SocketThread::read_and_report_input(uint64_t token, Entry& entry) {
  using Next = Received::Next;
  CAIRN_ASSERT(entry.credit > 0);
  const Received got = entry.socket->receive(std::span(input_).first(static_cast<size_t>(entry.credit)), entry.hangup);
  entry.queued = false;
  entry.readable = got.next == Next::kMore;
  entry.input_ended = got.next == Next::kEnd || got.next == Next::kFailed;
  if (got.bytes > 0 || entry.input_ended) {
    entry.credit -= static_cast<int64_t>(got.bytes + kInputOverhead);
    add_report_to_batch({token, SocketReport::Input{std::string(input_.data(), got.bytes), got.next}}, true);
  }
  queue_read(token, entry);
}

void SocketThread::add_report_to_batch(SocketReport report, bool urgent) {
  batch_.push_back(std::move(report));
  batch_is_urgent_ = batch_is_urgent_ || urgent;
}

void SocketThread::publish_report_batch() {
  if (batch_.empty() && !batch_is_urgent_) return;
  if (reports_.put(batch_, std::exchange(batch_is_urgent_, false))) wake_();
}

}  // namespace cairn::server
