#include "server/call/loop.h"

#include <utility>

namespace cairn::server {

Task Loop::unless_stopped(Task task) const {
  return [running = running_, task = std::move(task)]() mutable {
    if (*running) task();
  };
}

void Loop::run_later(Task task) const { env_.loop->post(unless_stopped(std::move(task))); }

TimerId Loop::run_after(Duration delay, Task task) const {
  return env_.loop->run_after(delay, unless_stopped(std::move(task)));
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
