// Commands whose range this node does not know yet, in the order of their connections.
#pragma once

#include <algorithm>
#include <deque>
#include <functional>
#include <map>
#include <vector>

#include "server/call/command_call.h"

namespace cairn::server {

// Thread safety: on the range loop.
class UnroutedCommands {
 public:
  size_t size() const { return size_; }
  bool has(uint64_t session) const {
    const auto found = queues_.find(session);
    return found != queues_.end() && !found->second.commands.empty();
  }
  void add(uint64_t session, const CommandCall& call, Instant deadline);
  // The commands that the connection has here now expire no sooner than `deadline`.
  void postpone(uint64_t session, Instant deadline);

  // Offers each connection's commands to `resume`, until one stays or `is_held` says so. `resume` may add and take
  // commands if it returns true.
  void offer(const std::function<bool(uint64_t session)>& is_held,
             const std::function<bool(const CommandCall&, Instant deadline)>& resume);

  // These forget commands, and say where their replies go.
  std::vector<ReplyTarget> take_expired(Instant now, const std::function<bool(uint64_t session)>& is_spared);
  std::vector<ReplyTarget> take(uint64_t session);
  std::vector<ReplyTarget> take_all() {
    return take_expired(kNever, [](uint64_t /*session*/) { return false; });
  }

 private:
  struct Command {
    OwnedCommand command;
    Instant deadline = 0;
  };

  struct Queue {
    std::deque<Command> commands;
    Instant postponed_to = 0;
    Instant deadline_of(const Command& command) const { return std::max(command.deadline, postponed_to); }
  };

  std::map<uint64_t, Queue> queues_;
  size_t size_ = 0;
};

}  // namespace cairn::server
