#include "server/runtime/event_loop.h"

#include <time.h>

#include <algorithm>
#include <boost/asio/executor_work_guard.hpp>
#include <boost/asio/post.hpp>
#include <chrono>

namespace cairn::server {
namespace {
constexpr Duration kSleepMin = 10 * kMicrosecond;  // A shorter wait has found its event at once.

uint64_t read_clock(clockid_t id) {
  timespec t{};
  clock_gettime(id, &t);
  return static_cast<uint64_t>(t.tv_sec) * kSecond + static_cast<uint64_t>(t.tv_nsec);
}
}  // namespace

Instant RealClock::now() const { return read_clock(CLOCK_BOOTTIME); }
uint64_t RealClock::wall_ms() const { return read_clock(CLOCK_REALTIME) / kMillisecond; }
uint64_t RealClock::wall_us() const { return read_clock(CLOCK_REALTIME) / kMicrosecond; }

Duration thread_processor_time() { return read_clock(CLOCK_THREAD_CPUTIME_ID); }

EventLoop::EventLoop(const Clock& clock) : clock_(clock), context_(1), timer_(context_) {}
EventLoop::~EventLoop() = default;

void EventLoop::post(Task task) {
  boost::asio::post(context_, [this, task = std::move(task)]() mutable {
    note_awake();
    task();
  });
}

TimerId EventLoop::run_after(Duration delay, Task task) {
  const TimerId id = next_timer_++;
  const Instant at = clock_.now() + delay;
  timers_.emplace(std::pair(at, id), std::move(task));
  due_.emplace(id, at);
  arm();
  return id;
}

void EventLoop::cancel(TimerId timer) {
  const auto found = due_.find(timer);
  if (found == due_.end()) return;
  timers_.erase({found->second, timer});
  due_.erase(found);
}

void EventLoop::arm() {
  if (timers_.empty()) return;
  const Instant at = timers_.begin()->first.first;
  if (at >= armed_) return;  // an earlier wake-up will find it
  armed_ = at;
  const Instant now = clock_.now();
  timer_.expires_after(std::chrono::nanoseconds(at > now ? at - now : 0));
  timer_.async_wait([this](const boost::system::error_code& error) {
    if (error) return;
    note_awake();
    armed_ = kNever;
    fire();
    arm();
  });
}

void EventLoop::fire() {
  const Instant now = clock_.now();
  const TimerId fresh = next_timer_;  // what is set from here on waits for the next time, even if it is due at once
  for (;;) {
    auto next = timers_.begin();
    while (next != timers_.end() && next->first.first <= now && next->first.second >= fresh) ++next;
    if (next == timers_.end() || next->first.first > now) return;
    Task task = std::move(next->second);
    due_.erase(next->first.second);
    timers_.erase(next);
    task();
  }
}

// The coarse clock costs next to nothing, and moves every few milliseconds.
size_t EventLoop::poll() {
  const uint64_t began = read_clock(CLOCK_MONOTONIC_COARSE);
  size_t ran = 0;
  while (ran < kHandlersPerTurn && context_.poll_one() != 0) {
    ++ran;
    if (read_clock(CLOCK_MONOTONIC_COARSE) != began) break;
  }
  return ran;
}

// Where work rarely comes in time, looking for it only takes the processor from those who would bring it.
bool EventLoop::spin_pays() { return spin_ > 0 && (spin_hits_ >= kSpinScale / 2 || spins_left_out_.count()); }

void EventLoop::lap(LoopProfile::Phase phase) {
  const Instant now = clock_.now();
  const Duration passed = now > lap_ ? now - lap_ : 0;
  lap_ = now;
  profile_.add(phase, passed);
  if (phase != LoopProfile::Phase::kIdle) busy_ += passed;
}

// After a sleep, further events are rare. So the loop does not ask for them, which would be a system call.
void EventLoop::wait() {
  if (!slept_ && poll() != 0) return;
  slept_ = false;
  if (spin_pays()) {
    const Instant until = lap_ + spin_;
    size_t ran = 0;
    do {
      lap(LoopProfile::Phase::kIdle);
      ran = poll();
    } while (ran == 0 && lap_ < until);
    spin_hits_ += ran > 0 ? (kSpinScale - spin_hits_) / 16 : -(spin_hits_ / 16);
    if (ran > 0) return;
  }
  lap(LoopProfile::Phase::kEvents);
  const Instant began = lap_;
  run_one();
  slept_ = lap_ >= began + kSleepMin;
  if (!slept_) poll();
}

// One call waits and runs the first handler. A handler that does not call note_awake() counts as idle time.
void EventLoop::run_one() {
  waiting_ = true;
  context_.run_one();
  note_awake();
}

void EventLoop::run_singly() {
  const auto guard = boost::asio::make_work_guard(context_);
  lap_ = clock_.now();
  while (!stopped_.load(std::memory_order_relaxed)) {
    run_one();
    lap(LoopProfile::Phase::kEvents);
    turns_.add_owned();
    profile_.turn(std::exchange(busy_, 0));
  }
  poll();  // what was posted before stop()
}

void EventLoop::run(const std::function<void()>& end_turn) {
  const auto guard = boost::asio::make_work_guard(context_);
  lap_ = clock_.now();
  while (!stopped_.load(std::memory_order_relaxed)) {
    wait();
    lap(LoopProfile::Phase::kEvents);
    turns_.add_owned();
    end_turn();
    profile_.turn(std::exchange(busy_, 0));
  }
}

void EventLoop::stop() {
  stopped_ = true;
  post([] {});
}

}  // namespace cairn::server
