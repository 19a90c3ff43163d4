#include "server/call/loop.h"

#include <utility>

#include "server/call/trace/trace_recorder.h"

namespace cairn::server {

Loop::Loop(const LoopEnvironment& env, const ClusterWallClock& time)
    : env_(env), time_(time), traces_(std::make_unique<TraceRecorder>(*env.clock)) {}

Loop::~Loop() { stop(); }

void Loop::note(LogLevel level, RangeId range, std::string_view text) const {
  note(level, "range " + std::to_string(range.value) + ": " + std::string(text));
}

void Loop::run_later(Task task) const { env_.loop->post(unless_stopped(std::move(task))); }

TimerId Loop::run_after(Duration delay, Task task) const {
  return env_.loop->run_after(delay, unless_stopped(std::move(task)));
}

void Loop::poll_until(Instant deadline, std::function<bool()> over, Task done) const {
  if (over() || now() >= deadline) return done();
  run_after(10 * kMillisecond, [this, deadline, over = std::move(over), done = std::move(done)]() mutable {
    poll_until(deadline, std::move(over), std::move(done));
  });
}

void Loop::run_long_command(Task work, Task done) const {
  run_on(env_.long_commands, std::move(work), std::move(done));
}

void Loop::run_long_script(Task work, Task done) const { run_on(env_.long_scripts, std::move(work), std::move(done)); }

void Loop::run_on(BackgroundExecutor* threads, Task work, Task done) const {
  if (threads == nullptr) threads = env_.background;
  threads->submit(JobPriority::kHigh,  // a client waits
                  [loop = env_.loop, work = std::move(work), then = unless_stopped(std::move(done))]() mutable {
                    work();
                    loop->post(std::move(then));
                    return false;
                  });
}

}  // namespace cairn::server
