// One `cairnd start` as a child of this process.
#pragma once

#include <sys/types.h>

#include <cstdint>
#include <string>
#include <vector>

#include "base/result.h"

namespace cairn::server {

class NodeProcess {
 public:
  enum class State : uint8_t { kRunning, kPaused, kDead };

  // The child gets `parent_death_signal` if this process is killed.
  Result<void> start(std::vector<std::string> arguments, int parent_death_signal);
  void kill();
  void pause();
  void resume();
  void terminate();  // Asks the child to end, also if it is paused.
  // Notices what has happened to the child, whoever did it. Returns true once, when the child has ended.
  bool poll_for_exit();
  void wait_for_end();

  State state() const { return state_; }
  bool exists() const { return exists_; }  // A killed process still exists for a moment.
  pid_t pid() const { return pid_; }
  int exit_code() const;       // Returns 0 if a signal has ended the child.
  std::string ending() const;  // "signal 9", "exit code 2"

 private:
  void signal(int number) const;

  pid_t pid_ = 0;
  int status_ = 0;  // The status that waitpid() has given.
  State state_ = State::kDead;
  bool exists_ = false;
};

}  // namespace cairn::server
