// What every part of a node takes from its event loop: time, random numbers, deferred tasks, other threads, log
// lines and traces.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <string_view>
#include <utility>

#include "base/clock.h"
#include "base/clock_jump_detector.h"
#include "base/coroutines.h"
#include "base/executor.h"
#include "base/random.h"
#include "server/call/cluster_wall_clock.h"
#include "server/call/log_level.h"

namespace cairn::server {

class TraceRecorder;

inline constexpr size_t kScriptThreads = 2;  // This many long scripts run on a node at a time.
// While a copy of this exists, one of the threads for long scripts is kept for its owner.
using ScriptThread = std::shared_ptr<void>;

// What a Loop is made of. The daemon gives the real things, and the simulator its own. All outlive the loop.
struct LoopEnvironment {
  const Clock* clock = nullptr;
  Random* random = nullptr;
  Executor* loop = nullptr;
  BackgroundExecutor* background = nullptr;
  BackgroundExecutor* long_commands = nullptr;  // Runs commands that take seconds. If it is null, `background` does.
  BackgroundExecutor* long_scripts = nullptr;   // Runs long scripts. If it is null, `background` does.
  std::function<void(LogLevel, std::string_view)> log;  // Writes a log line. Any loop may call it.
  // If this is null, a script across ranges cannot be suspended, and runs again after each row that it lacks.
  Coroutines* coroutines = nullptr;
  // Returns the CPU time of the calling thread. If it is null, the clock stands for that time.
  Duration (*processor_time)() = nullptr;
};

// No task runs after stop(), or after the loop is destroyed. So a part that lives as long as its loop may capture
// `this`. Thread safety: on the loop.
class Loop {
 public:
  // Both arguments outlive the loop.
  Loop(const LoopEnvironment& env, const ClusterWallClock& time);
  Loop(const Loop&) = delete;
  Loop& operator=(const Loop&) = delete;
  ~Loop();

  Instant now() const { return env_.clock->now(); }
  // Returns the Unix time on which the nodes have agreed.
  uint64_t wall_ms() const { return time_.time_ms(env_.clock->wall_ms(), now()); }
  uint64_t wall_us() const {
    const uint64_t own_us = env_.clock->wall_us(), own_ms = own_us / 1000;
    const Instant at = now();
    const uint64_t agreed_ms = time_.time_ms(own_ms, at);
    return agreed_ms == own_ms ? own_us : agreed_ms * 1000 + at % kMillisecond / kMicrosecond;
  }
  uint64_t latest_peer_time_ms() const { return time_.latest_peer_time_ms(now()); }
  // Returns how long the loop's thread has had a CPU. It may cost a system call.
  Duration processor_time() const { return env_.processor_time != nullptr ? env_.processor_time() : now(); }
  bool time_is_confirmed() const { return time_.confirmed(); }
  // Call this after input from a client or a peer has arrived, and before a lease is used for it. A pause of the
  // machine that begins later does no harm, because the input was sent before it.
  void check_for_clock_jump() const;
  Instant leases_void_until(Duration length) const { return jumps_.leases_void_until(length); }
  const Clock& own_clock() const { return *env_.clock; }
  uint64_t random() const { return env_.random->next(); }
  void note(LogLevel level, std::string_view text) const { env_.log(level, text); }
  void note(LogLevel level, RangeId range, std::string_view text) const;  // Puts "range N: " in front of the text.
  TraceRecorder& traces() const { return *traces_; }

  void run_later(Task task) const;
  TimerId run_after(Duration delay, Task task) const;
  void cancel(TimerId timer) const { env_.loop->cancel(timer); }
  // `done` runs once `is_finished` holds, which is asked now and every 10 ms, or when `deadline` has passed.
  void poll_until(Instant deadline, std::function<bool()> is_finished, Task done) const;
  // A background thread runs `work`. Then `done` runs in a later iteration of the event loop.
  void run_command_in_background(Task work, Task done) const;
  // Scripts have threads of their own, so that one that never ends holds up no command. `granted` gets one in the order
  // of the calls, perhaps inside this call.
  void await_script_thread(std::function<void(ScriptThread)> granted) const;
  // The thread is free again before `done`.
  void run_on_script_thread(ScriptThread thread, Task work, Task done) const;
  Coroutines* coroutines() const { return env_.coroutines; }  // Returns null if the environment has none.

  void stop() { *running_ = false; }
  bool stopped() const { return !*running_; }
  // Wraps `callback` so that it is called only while the loop runs. Use it for answers that come later, from disks and
  // other nodes.
  template <class Callback>
  auto unless_stopped(Callback callback) const {
    return [running = running_, callback = std::move(callback)](auto&&... arguments) mutable {
      if (*running) callback(std::forward<decltype(arguments)>(arguments)...);
    };
  }

 private:
  struct ScriptThreadQueue;
  void run_in_background_then_post(BackgroundExecutor* threads, Task work, Task done) const;
  void grant_script_threads() const;

  const LoopEnvironment& env_;
  const ClusterWallClock& time_;
  mutable ClockJumpDetector jumps_;
  const std::unique_ptr<TraceRecorder> traces_;
  const std::unique_ptr<ScriptThreadQueue> script_threads_;
  const std::shared_ptr<bool> running_ = std::make_shared<bool>(true);
};

}  // namespace cairn::server
