// One event loop on one thread: Asio for sockets, a timer queue, and a hook that runs after each batch of events.
#pragma once

#include <atomic>
#include <boost/asio/io_context.hpp>
#include <boost/asio/steady_timer.hpp>
#include <functional>
#include <map>
#include <utility>

#include "base/clock.h"
#include "base/executor.h"
#include "base/metrics.h"
#include "base/sampler.h"
#include "server/runtime/loop_profile.h"

namespace cairn::server {

class RealClock final : public Clock {
 public:
  Instant now() const override;       // CLOCK_BOOTTIME
  uint64_t wall_ms() const override;  // CLOCK_REALTIME
  uint64_t wall_us() const override;
};

Duration thread_processor_time();  // Returns how long the calling thread has had a processor. It is a system call.

// Thread safety: post() and stop() from any thread; the rest on the loop's own thread (or before run()).
class EventLoop final : public Executor {
 public:
  explicit EventLoop(const Clock& clock);
  ~EventLoop() override;

  void post(Task task) override;
  TimerId run_after(Duration delay, Task task) override;
  void cancel(TimerId timer) override;

  // Runs until stop(). After every batch of events `end_turn` is called once. A batch is what is ready, but no more
  // than kHandlersPerTurn handlers, and none begins after some milliseconds: what is always ready delays nothing else
  // for long.
  void run(const std::function<void()>& end_turn);
  void run_singly();  // each event is a turn: fewer system calls where events come one by one
  void stop();
  static constexpr size_t kHandlersPerTurn = 1024;

  boost::asio::io_context& context() { return context_; }
  // How long an idle loop looks for work before it blocks, as long as that finds some more often than not. 0: it
  // blocks at once.
  void set_spin(Duration spin) { spin_ = spin; }
  const Counter& turns() const { return turns_; }

  // On the loop's thread: the time since the last lap (or the start of what runs) belongs to `phase`.
  void lap(LoopProfile::Phase phase);
  // Every handler of context() that may take long calls this first. The first call after a wait ends the idle time.
  void note_awake() {
    if (std::exchange(waiting_, false)) lap(LoopProfile::Phase::kIdle);
  }
  const LoopProfile& profile() const { return profile_; }

 private:
  void arm();
  void fire();
  size_t poll();  // handlers run
  bool spin_pays();
  void wait();     // Runs at least one handler. It spins first, if that pays.
  void run_one();  // Blocks until a handler has run.

  const Clock& clock_;
  boost::asio::io_context context_;
  boost::asio::steady_timer timer_;
  Instant armed_ = kNever;
  std::map<std::pair<Instant, TimerId>, Task> timers_;
  std::map<TimerId, Instant> due_;
  TimerId next_timer_ = 1;
  Duration spin_ = 0;
  static constexpr int kSpinScale = 1 << 12;
  int spin_hits_ = kSpinScale;  // share of the last dozens of spins that found work
  Sampler<16> spins_left_out_;
  std::atomic<bool> stopped_{false};
  Counter turns_;
  LoopProfile profile_;
  Instant lap_ = 0;       // when the last lap ended
  bool waiting_ = false;  // The loop is in run_one(), and no handler has called note_awake().
  bool slept_ = false;    // The last turn began with a sleep.
  Duration busy_ = 0;     // of this turn
};

}  // namespace cairn::server
