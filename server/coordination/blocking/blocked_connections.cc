#include "server/coordination/blocking/blocked_connections.h"

#include "base/assert.h"
#include "server/commands/databases.h"
#include "server/resp/error_texts.h"
#include "server/resp/messages.h"

namespace cairn::server {

BlockedCommand::BlockedCommand(BlockedConnections& table, const CommandCall& call, Instant deadline)
    : DataPlanePart(table),
      table_(table),
      range_router_(table.range_router_),
      call_{call.spec, {}, call.place, call.proto, call.target},
      deadline_(deadline),
      // The clock has only millisecond resolution, so a counter keeps the times distinct.
      arrival_us_(table.last_arrival_us_ = std::max(table.last_arrival_us_ + 1, loop_.own_clock().wall_ms() * 1000)) {}

void BlockedCommand::schedule_next_attempt(Instant due) {
  CAIRN_ASSERT(!left_);
  table_.due_.erase({std::exchange(due_, due), arrival_us_});
  if (due != kNever) table_.due_.emplace(std::pair(due, arrival_us_), this);
  table_.arm_timer();
}

// Removes the command from the table. The caller holds a reference, so it is not destroyed here.
void BlockedCommand::remove_from_table() {
  schedule_next_attempt(kNever);
  left_ = true;
  table_.by_session_.erase(call_.target.id);
}

void BlockedCommand::unblock_with_reply(std::string_view reply) {
  remove_from_table();
  // Whichever part has withdrawn the last attempt, an earlier attempt may have created the consumer.
  if (is_error(reply, kClientClosed) && call_.spec != nullptr && call_.spec->name == "XREADGROUP")
    return range_router_.deliver(call_.target, error_reply(std::string(kClientClosed).append(kConsumerMayExist)));
  range_router_.deliver(call_.target, reply);
}

void BlockedCommand::unblock_or_follow_keys(std::string_view reply, const std::vector<std::string>& words) {
  if (!is_error(reply, kFenced) && reply != kKeyspaceConverted) return unblock_with_reply(reply);
  if (end_.value_or(Unblock::kTimeout) != Unblock::kTimeout) return finish_with_nil_or_error();
  remove_from_table();
  const std::vector<std::string_view> argv(words.begin(), words.end());
  table_.on_refusal_({call_.spec, argv, call_.place, call_.proto, call_.target}, deadline_);
}

void BlockedCommand::finish_with_nil_or_error() {
  std::string text;
  RespWriter reply(text, call_.proto);
  if (end_ == Unblock::kError) reply.error("UNBLOCKED client unblocked via CLIENT UNBLOCK");
  if (end_ == Unblock::kClosed) reply.error(kClientClosed);
  if (text.empty()) reply.null_array();
  unblock_with_reply(text);
}

void BlockedConnections::add_and_start_first_attempt(const std::shared_ptr<BlockedCommand>& command) {
  const bool is_only_one = by_session_.emplace(command->call_.target.id, command).second;
  CAIRN_ASSERT(is_only_one);
  command->start_next_attempt();
}

// The command ends in the next iteration of the event loop, because another connection's command may be running now.
bool BlockedConnections::unblock(uint64_t session, Unblock reason) {
  const auto found = by_session_.find(session);
  if (found == by_session_.end() || stopped_) return false;
  const std::shared_ptr<BlockedCommand> command = found->second;
  const bool waits = !command->end_;
  if (!waits && reason != Unblock::kClosed) return false;
  command->end_ = reason;
  command->deadline_ = BlockedCommand::kNextTurn;
  command->schedule_next_attempt(BlockedCommand::kNextTurn);
  if (reason == Unblock::kClosed) command->withdraw_wait_on_disconnect();
  return waits;
}

bool BlockedConnections::run_attempts_of_next_turn() {
  if (due_.empty() || due_.begin()->first.first != BlockedCommand::kNextTurn) return false;
  run_due_attempts();
  return true;
}

void BlockedConnections::arm_timer() {
  if (due_.empty() || due_.begin()->first.first >= armed_) return;
  armed_ = due_.begin()->first.first;
  const auto run = [this, at = armed_] {
    if (at == armed_) run_due_attempts();
  };
  const Instant now = loop_.now();
  armed_ <= now ? loop_.run_later(run) : (void)loop_.run_after(armed_ - now, run);
}

void BlockedConnections::run_due_attempts() {
  const Instant now = loop_.now();
  // An attempt that ends at once may be due again at once. That must not keep the event loop here.
  for (size_t left = due_.size(); left > 0 && !due_.empty() && due_.begin()->first.first <= now; --left) {
    const std::shared_ptr<BlockedCommand> command = due_.begin()->second->shared_from_this();
    command->schedule_next_attempt(kNever);
    if (now >= command->deadline_ && !command->end_) command->end_ = Unblock::kTimeout;
    command->start_next_attempt();
  }
  armed_ = kNever;
  arm_timer();
}

}  // namespace cairn::server
