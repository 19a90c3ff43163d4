// Commands that wait because this node does not know their range yet. Each connection has one queue, in its order.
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
  // Lets no command in the queue of the connection expire before `deadline`.
  void extend_session_deadline(uint64_t session, Instant deadline);

  // Offers the commands of each connection to `resume` in order, until `resume` returns false or `is_held` is true for
  // the connection. A `resume` that returns true may add and take commands.
  void resume_in_order(const std::function<bool(uint64_t session)>& is_held,
                       const std::function<bool(const CommandCall&, Instant deadline)>& resume);

  // The three take functions remove commands, and return where their replies have to go.
  std::vector<ReplyTarget> take_expired(Instant now, const std::function<bool(uint64_t session)>& is_exempt);
  std::vector<ReplyTarget> take_all_of_session(uint64_t session);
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
