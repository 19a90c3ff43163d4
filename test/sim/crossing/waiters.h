// Blocked clients on both clusters. Each waits for a key of its own until it is fed.
#pragma once

#include <vector>

#include "test/sim/crossing/judge.h"

namespace cairn::sim::crossing {

class BlockedClients {
 public:
  BlockedClients(Stage& stage, Judge& judge) : stage_(stage), judge_(judge) {}

  // `feeder` prepares the key, and a command of `spec` waits on `line`.
  void add(const server::CommandSpec& spec, const std::string& key, Line& feeder, Line line);
  // Gives each one an element, and compares their replies. False as in Judge.
  bool feed(Line& feeder, bool no_ok);
  uint64_t sent() const { return sent_; }

 private:
  struct Waiter {
    Command command;
    std::string key;
    Line line;
  };
  bool feed(Waiter& waiter, Line& feeder, bool no_ok);

  Stage& stage_;
  Judge& judge_;
  std::vector<Waiter> waiters_;
  uint64_t sent_ = 0;  // blocking commands
};

}  // namespace cairn::sim::crossing
