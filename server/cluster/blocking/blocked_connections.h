// The connections of this node that wait in a blocking command, such as BLPOP, XREAD BLOCK or WAIT.
#pragma once

#include <map>
#include <memory>
#include <optional>

#include "server/call/command_sink.h"
#include "server/cluster/router/range_router.h"

namespace cairn::server {

// Returns when a timeout of `ms` ends. A timeout of 0 never ends.
inline Instant deadline_in(uint64_t ms, Instant now) {
  return ms == 0 || ms > (kNever - now) / kMillisecond ? kNever : now + ms * kMillisecond;
}

class BlockedConnections;

// The command in which one connection is blocked. Each kind of command supplies its next attempt.
class BlockedCommand : protected ShardPart, public std::enable_shared_from_this<BlockedCommand> {
 public:
  BlockedCommand(BlockedConnections& table, const CommandCall& call, Instant deadline);
  virtual ~BlockedCommand() = default;

 protected:
  static constexpr Instant kNextTurn = 0;

  // This runs when the command is added, when its scheduled time has come, and soon after `end_` was set.
  virtual void attempt() = 0;
  virtual void connection_closed() {}  // This runs at once, before the next attempt.

  void schedule(Instant due);  // It replaces the earlier time. kNever cancels that.
  void finish(std::string_view reply);
  void finish_without_element();  // The reply tells why the wait has ended.
  // The result calls `callback` only while the command is blocked.
  auto while_blocked(auto callback) {
    return [weak = weak_from_this(), callback = std::move(callback)](auto... arguments) {
      const std::shared_ptr<BlockedCommand> command = weak.lock();
      if (command && !command->has_left()) callback(arguments...);
    };
  }
  void leave();  // The command ends without a reply, because another one takes its place.
  bool has_left() const { return left_; }

  BlockedConnections& table_;
  RangeRouter& range_router_;
  CommandCall call_;  // The call lacks its arguments.
  Instant deadline_;
  std::optional<Unblock> end_;  // The wait is over for this reason. An element that is on its way still counts.

 private:
  friend class BlockedConnections;
  uint64_t arrival_ = 0;
  Instant due_ = kNever;
  bool left_ = false;
};

// The table owns the blocked commands and their one timer. Attempts that are due at the same time run in the order in
// which their commands have blocked.
// Invariants: a connection is blocked in at most one command, and that command gets at most one reply.
class BlockedConnections : ShardPart {
 public:
  BlockedConnections(const ShardPart& part, RangeRouter& range_router) : ShardPart(part), range_router_(range_router) {}

  void add(const std::shared_ptr<BlockedCommand>& command);  // The reply may leave inside this call.
  // Returns false if the connection is not blocked, or its wait is over already.
  bool unblock(uint64_t session, Unblock reason);
  // No attempt is repeated after this. The answers to those under way end their commands.
  void stop() { stopped_ = true; }
  bool stopped() const { return stopped_; }

 private:
  friend class BlockedCommand;
  void arm();
  void run_due_attempts();

  RangeRouter& range_router_;
  std::map<uint64_t, std::shared_ptr<BlockedCommand>> by_session_;
  std::map<std::pair<Instant, uint64_t>, BlockedCommand*> due_;  // The key has the time and the arrival.
  Instant armed_ = kNever;
  uint64_t last_arrival_ = 0;
  bool stopped_ = false;
};

}  // namespace cairn::server
