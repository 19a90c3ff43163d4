#include "server/call/loop.h"

#include <deque>
#include <tuple>
#include <utility>

#include "server/call/trace/trace_recorder.h"

namespace cairn::server {

struct Loop::ScriptThreadQueue {
  size_t taken = 0;
  std::deque<std::function<void(ScriptThread)>> waiting;
};

Loop::Loop(const LoopEnvironment& env, const ClusterWallClock& time)
    : env_(env),
      time_(time),
      traces_(std::make_unique<TraceRecorder>(*env.clock)),
      script_threads_(std::make_unique<ScriptThreadQueue>()) {}

Loop::~Loop() { stop(); }

void Loop::note(LogLevel level, RangeId range, std::string_view text) const {
  note(level, "range " + std::to_string(range.value) + ": " + std::string(text));
}

// The thread may lose its CPU between the two readings, which looks like a jump. So it reads both clocks again then.
void Loop::check_for_clock_jump() const {
  const auto read_clocks = [&clock = *env_.clock] { return std::pair(clock.wall_ms(), clock.now()); };
  auto [wall_ms, now] = read_clocks();
  if (jumps_.differs(wall_ms, now)) std::tie(wall_ms, now) = read_clocks();
  jumps_.record(wall_ms, now);
}

void Loop::run_later(Task task) const { env_.loop->post(unless_stopped(std::move(task))); }

TimerId Loop::run_after(Duration delay, Task task) const {
  return env_.loop->run_after(delay, unless_stopped(std::move(task)));
}

void Loop::poll_until(Instant deadline, std::function<bool()> is_finished, Task done) const {
  if (is_finished() || now() >= deadline) return done();
  run_after(10 * kMillisecond,
            [this, deadline, is_finished = std::move(is_finished), done = std::move(done)]() mutable {
              poll_until(deadline, std::move(is_finished), std::move(done));
            });
}

void Loop::run_command_in_background(Task work, Task done) const {
  run_in_background_then_post(env_.long_commands, std::move(work), std::move(done));
}

void Loop::await_script_thread(std::function<void(ScriptThread)> granted) const {
  script_threads_->waiting.push_back(std::move(granted));
  grant_script_threads();
}

void Loop::grant_script_threads() const {
  ScriptThreadQueue& queue = *script_threads_;
  while (queue.taken < kScriptThreads && !queue.waiting.empty()) {
    const auto granted = std::move(queue.waiting.front());
    queue.waiting.pop_front();
    ++queue.taken;
    granted(ScriptThread(&queue, unless_stopped([this](void* /*queue*/) {
      --script_threads_->taken;
      if (!script_threads_->waiting.empty()) run_later([this] { grant_script_threads(); });
    })));
  }
}

void Loop::run_on_script_thread(ScriptThread thread, Task work, Task done) const {
  run_in_background_then_post(env_.long_scripts, std::move(work),
                              [thread = std::move(thread), done = std::move(done)]() mutable {
                                thread.reset();
                                done();
                              });
}

void Loop::run_in_background_then_post(BackgroundExecutor* threads, Task work, Task done) const {
  if (threads == nullptr) threads = env_.background;
  threads->submit(JobPriority::kHigh,  // a client waits
                  [loop = env_.loop, work = std::move(work), then = unless_stopped(std::move(done))]() mutable {
                    work();
                    loop->post(std::move(then));
                    return false;
                  });
}

}  // namespace cairn::server
