#include "server/cli/parts/sigint_message.h"

#include <fmt/format.h>
#include <semaphore.h>

#include <atomic>
#include <csignal>

namespace cairn::server {
namespace {
// A signal handler may post a semaphore, and do little else.
sem_t interrupt_posted;
std::atomic<int> interrupting_signal = 0;

void set_sigint_and_sigterm_handler(void (*handler)(int)) {
  for (const int number : {SIGINT, SIGTERM}) std::signal(number, handler);
}

void record_signal_and_wake_thread(int number) {
  set_sigint_and_sigterm_handler(SIG_DFL);
  interrupting_signal = number;
  ::sem_post(&interrupt_posted);
}
}  // namespace

SigintMessage::SigintMessage(std::string_view advice, std::function<std::string()> undo) {
  ::sem_init(&interrupt_posted, 0, 0);
  watcher_ = std::thread([advice = std::string(advice), undo = std::move(undo)] {
    while (::sem_wait(&interrupt_posted) != 0) continue;
    if (interrupting_signal == 0) return;
    const std::string undone = undo ? undo() : "";
    fmt::print(stderr, "\ncairnd: interrupted. {}{}{}\n", undone, undone.empty() ? "" : ". ", advice);
    std::raise(interrupting_signal);
  });
  set_sigint_and_sigterm_handler(record_signal_and_wake_thread);
}

SigintMessage::~SigintMessage() {
  set_sigint_and_sigterm_handler(SIG_DFL);
  ::sem_post(&interrupt_posted);
  watcher_.join();
}

}  // namespace cairn::server
