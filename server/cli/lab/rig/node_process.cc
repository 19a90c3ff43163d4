#include "server/cli/lab/rig/node_process.h"

#include <fcntl.h>
#include <fmt/format.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

#include <csignal>
#include <cstring>
#include <filesystem>

namespace cairn::server {

Result<void> NodeProcess::start(std::vector<std::string> arguments, int parent_death_signal) {
  static const std::string self = std::filesystem::read_symlink("/proc/self/exe").string();
  wait_for_end();
  arguments.insert(arguments.begin(), self);
  std::vector<char*> argv;
  for (std::string& argument : arguments) argv.push_back(argument.data());
  argv.push_back(nullptr);
  const pid_t parent = ::getpid();
  const long files = ::sysconf(_SC_OPEN_MAX);
  const pid_t pid = ::fork();
  if (pid < 0) return Error{ErrorCode::kIoError, "fork: " + std::string(std::strerror(errno))};
  if (pid == 0) {
    ::prctl(PR_SET_PDEATHSIG, parent_death_signal);
    if (::getppid() != parent) ::_exit(1);
    ::setpgid(0, 0);  // A terminal's SIGINT then reaches only the parent, which stops the nodes cleanly.
    const int null = ::open("/dev/null", O_RDWR);
    ::dup2(null, 0);
    ::dup2(null, 1);
    // Close inherited descriptors. Otherwise the child would keep the proxies' connections open.
    if (::close_range(3, ~0U, 0) != 0) {
      for (int fd = 3; fd < std::min(files, 65536L); ++fd) ::close(fd);
    }
    ::execv(self.c_str(), argv.data());
    ::_exit(127);
  }
  pid_ = pid;
  exists_ = true;
  state_ = State::kRunning;
  return {};
}

void NodeProcess::signal(int number) const {
  if (exists_) ::kill(pid_, number);
}

void NodeProcess::kill() {
  signal(SIGKILL);
  state_ = State::kDead;
}

void NodeProcess::pause() {
  signal(SIGSTOP);
  state_ = State::kPaused;
}

void NodeProcess::resume() {
  signal(SIGCONT);
  state_ = State::kRunning;
}

void NodeProcess::terminate() {
  signal(SIGTERM);
  signal(SIGCONT);
}

bool NodeProcess::poll_for_exit() {
  if (!exists_ || ::waitpid(pid_, &status_, WNOHANG | WUNTRACED | WCONTINUED) != pid_) return false;
  if (WIFSTOPPED(status_) || WIFCONTINUED(status_)) {
    if (state_ != State::kDead) state_ = WIFSTOPPED(status_) ? State::kPaused : State::kRunning;
    return false;
  }
  exists_ = false;
  state_ = State::kDead;
  return true;
}

void NodeProcess::wait_for_end() {
  while (exists_ && ::waitpid(pid_, &status_, 0) < 0 && errno == EINTR) {
  }
  exists_ = false;
  state_ = State::kDead;
}

int NodeProcess::exit_code() const { return WIFEXITED(status_) ? WEXITSTATUS(status_) : 0; }

std::string NodeProcess::ending() const {
  if (exists_) return fmt::format("signal {}", SIGKILL);
  return WIFSIGNALED(status_) ? fmt::format("signal {}", WTERMSIG(status_)) : fmt::format("exit code {}", exit_code());
}

}  // namespace cairn::server
