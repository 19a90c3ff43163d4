// The connections of this node that wait in a blocking command, such as BLPOP, XREAD BLOCK or WAIT.
#pragma once

#include <map>
#include <memory>
#include <optional>

#include "server/call/command_sink.h"
#include "server/routing/range_router.h"

namespace cairn::server {

// Returns when a timeout of `ms` ends. A timeout of 0 never ends.
inline Instant deadline_in(uint64_t ms, Instant now) {
  return ms == 0 || ms > (kNever - now) / kMillisecond ? kNever : now + ms * kMillisecond;
}

class BlockedConnections;

// The command in which one connection is blocked. Each kind of command supplies its next attempt.
class BlockedCommand : protected DataPlanePart, public std::enable_shared_from_this<BlockedCommand> {
 public:
  BlockedCommand(BlockedConnections& table, const CommandCall& call, Instant deadline);
  virtual ~BlockedCommand() = default;

 protected:
  static constexpr Instant kNextTurn = 0;

  // This runs when the command is added, when its scheduled time has come, and soon after `end_` was set.
  virtual void start_next_attempt() = 0;
  virtual void withdraw_wait_on_disconnect() {}  // This runs at once, before the next attempt.

  // Sets the time of the next attempt, in place of any earlier one. kNever cancels the attempt.
  void schedule_next_attempt(Instant due);
  void unblock_with_reply(std::string_view reply);
  // The same, unless the reply says that the keys have moved. Then the command in `words` waits for them.
  void unblock_or_follow_keys(std::string_view reply, const std::vector<std::string>& words);
  void finish_with_nil_or_error();  // Ends the command with a reply that tells why the wait is over, such as a timeout.
  // Wraps `callback` so that it does nothing once the command is no longer blocked.
  auto while_blocked(auto callback) {
    return [weak = weak_from_this(), callback = std::move(callback)](auto... arguments) {
      const std::shared_ptr<BlockedCommand> command = weak.lock();
      if (command && !command->has_left()) callback(arguments...);
    };
  }
  void remove_from_table();  // The command ends without a reply, because another one takes its place.
  bool has_left() const { return left_; }

  BlockedConnections& table_;
  RangeRouter& range_router_;
  CommandCall call_;  // The client's command, stored without its arguments.
  Instant deadline_;
  // Why the wait has to end, once it has to. If an attempt under way pops an element, the client still gets it.
  std::optional<Unblock> end_;
  const uint64_t arrival_us_;  // When the command has blocked. No other command of this node has the same time.

 private:
  friend class BlockedConnections;
  Instant due_ = kNever;
  bool left_ = false;
};

// The table owns the blocked commands and their one timer. Attempts that are due at the same time run in the order in
// which their commands have blocked.
// Invariants: a connection is blocked in at most one command, and that command gets at most one reply.
class BlockedConnections : DataPlanePart {
 public:
  BlockedConnections(const DataPlanePart& part, RangeRouter& range_router)
      : DataPlanePart(part), range_router_(range_router) {}

  // Blocks the command's connection. The reply may be sent before this call returns.
  void add_and_start_first_attempt(const std::shared_ptr<BlockedCommand>& command);
  // Returns false if the connection is not blocked, or its wait is over already.
  bool unblock(uint64_t session, Unblock reason);
  // Runs the attempts that wait for the next turn already now. No command may be running. False: there were none.
  bool run_attempts_of_next_turn();
  // Stops retrying blocked commands. A command with an attempt under way ends when that attempt is answered.
  void stop() { stopped_ = true; }
  bool stopped() const { return stopped_; }
  // The handler blocks the connection again, with a command that its range has refused because the keys move.
  using RefusalHandler = std::function<void(const CommandCall& call, Instant deadline)>;
  void set_refusal_handler(RefusalHandler handler) { on_refusal_ = std::move(handler); }

 private:
  friend class BlockedCommand;
  void arm_timer();
  void run_due_attempts();

  RangeRouter& range_router_;
  RefusalHandler on_refusal_;
  std::map<uint64_t, std::shared_ptr<BlockedCommand>> by_session_;
  // The scheduled attempts, sorted by their time and then by the order in which the commands blocked.
  std::map<std::pair<Instant, uint64_t>, BlockedCommand*> due_;
  Instant armed_ = kNever;
  uint64_t last_arrival_us_ = 0;
  bool stopped_ = false;
};

}  // namespace cairn::server
