// The leader deletes keys that have expired, whether or not somebody asks for them.
#include <algorithm>

#include "server/call/internal_commands.h"
#include "server/commands/expire_due.h"
#include "server/replica/replica.h"
#include "sharding/key_encoding.h"
#include "storage/tablet/tablet.h"

namespace cairn::server {

bool Replica::expire_due(size_t keys_max) {
  if (!leads()) return false;
  begin_turn();
  sweep_bulk();
  const bool more = due_keys_.empty() && tablet_.take_due(turn_ms_, keys_max, due_keys_);
  const bool goes_back =
      clock_.stays_ahead(host_.loop().wall_ms(), host_.loop().time_is_confirmed(), host_.loop().now());
  // The keys that are due go first, or they would live again. A write tells the followers.
  const auto expires = [](const auto& waiting) { return waiting.second.command.spec() == &kExpireDueCommand; };
  if (goes_back && due_keys_.empty() && !tablet_.take_due(turn_ms_, 0, due_keys_) &&
      std::ranges::none_of(queues_.all(), expires) && host_.level() >= kCrossingsLevel && can_store()) {
    clock_.go_back(turn_ms_ = host_.loop().wall_ms(), host_.loop().now());
    write([](RowView& rows) { rows.remove(kProbeRow); }, {ReplyTarget::Kind::kCallback, {}, 0, 0});
  }
  if (due_keys_.empty()) return more;
  // Those of one database at a time.
  const KeyspaceId rows{get_big_u32(due_keys_.front().data())};
  const auto elsewhere = [&](const std::string& row_key) { return get_big_u32(row_key.data()) != rows.value; };
  std::vector<std::string> keys(due_keys_.size());
  std::vector<std::string_view> argv{kExpireDueCommand.name};
  for (size_t i = 0; i < due_keys_.size(); ++i) {
    if (!elsewhere(due_keys_[i]) && sharding::user_key_of_meta_row(due_keys_[i], keys[i])) argv.push_back(keys[i]);
  }
  std::string reply;
  RespWriter writer(reply, 2);
  const bool replied =
      execute({&kExpireDueCommand, argv, {rows, 0}, 2, {ReplyTarget::Kind::kCallback, {}, 0, 0}}, writer);
  if (replied && reply.starts_with('-')) return false;  // too much waits: they are tried again
  std::erase_if(due_keys_, std::not_fn(elsewhere));
  return more || !due_keys_.empty();
}

// One step for a command that has met a hash with many due fields. The command holds the key meanwhile.
void Replica::expire_overdue(WaitingCommand& waiting, std::string_view meta_key) {
  const sharding::DecodedKey key = *sharding::decode_row_key(meta_key);
  const std::string_view argv[] = {kExpireDueCommand.name, key.user_key};
  std::string unused;
  RespWriter reply(unused, 2);
  const Evaluation result =
      evaluator_.evaluate({&kExpireDueCommand, argv, {key.keyspace, 0}, 2, {}}, reply, turn_ms_, &waiting.state);
  if (result.outcome != Evaluation::Outcome::kReplied) return start_fetch(waiting);
  const std::string_view batch = evaluator_.batch().bytes();
  if (result.effect_bytes > 0)
    note_effects({}, batch.substr(batch.size() - result.effect_bytes), evaluator_.take_notices());
  waiting.state.overdue.reset();
  waiting.state.forget_rows();
  waiting.waits_for = WaitsFor::kRows;
  start_again_when_applied(waiting);
}

}  // namespace cairn::server
