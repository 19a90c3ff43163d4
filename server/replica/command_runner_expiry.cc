// The leader deletes keys that have expired, whether or not somebody asks for them.
#include <algorithm>

#include "server/commands/expire_due.h"
#include "server/replica/command_runner.h"
#include "sharding/key_encoding.h"
#include "storage/tablet/tablet.h"

namespace cairn::server {

bool CommandRunner::expire_due(size_t keys_max) {
  if (!leads()) return false;
  begin_turn();
  staged_rows_.sweep();
  std::vector<std::string>& due = replica_.due_keys;
  const bool more = due.empty() && replica_.tablet.take_due(batches_.turn_ms(), keys_max, due);
  const bool goes_back =
      replica_.clock.stays_ahead(replica_.loop.wall_ms(), replica_.loop.time_is_confirmed(), replica_.loop.now());
  // The keys that are due go first, or they would live again. A write tells the followers.
  const auto expires = [](const auto& waiting) { return waiting.second.command.spec() == &kExpireDueCommand; };
  if (goes_back && due.empty() && !replica_.tablet.has_due(batches_.turn_ms()) &&
      std::ranges::none_of(queues_.all(), expires) && replica_.host.level() >= kCrossingsLevel && can_store()) {
    batches_.go_back();
    write([](RowView& rows) { rows.remove(kProbeRow); }, {ReplyTarget::Kind::kCallback, {}, 0, 0});
  }
  if (due.empty()) return more;
  // Those of one database at a time.
  const KeyspaceId rows{get_big_u32(due.front().data())};
  const auto elsewhere = [&](const std::string& row_key) { return get_big_u32(row_key.data()) != rows.value; };
  std::vector<std::string> keys(due.size());
  std::vector<std::string_view> argv{kExpireDueCommand.name};
  for (size_t i = 0; i < due.size(); ++i) {
    if (!elsewhere(due[i]) && sharding::user_key_of_meta_row(due[i], keys[i])) argv.push_back(keys[i]);
  }
  std::string reply;
  RespWriter writer(reply, 2);
  const bool replied =
      execute({&kExpireDueCommand, argv, {rows, 0}, 2, {ReplyTarget::Kind::kCallback, {}, 0, 0}}, writer);
  if (replied && reply.starts_with('-')) return false;  // too much waits: they are tried again
  std::erase_if(due, std::not_fn(elsewhere));
  return more || !due.empty();
}

// One step for a command that has met a hash with many due fields. The command holds the key meanwhile.
void CommandRunner::expire_overdue(WaitingCommand& waiting, std::string_view meta_key) {
  const sharding::DecodedKey key = *sharding::decode_row_key(meta_key);
  const std::string_view argv[] = {kExpireDueCommand.name, key.user_key};
  std::string unused;
  RespWriter reply(unused, 2);
  const Evaluation result = evaluator_.evaluate({&kExpireDueCommand, argv, {key.keyspace, 0}, 2, {}}, reply,
                                                batches_.turn_ms(), &waiting.state);
  if (result.outcome != Evaluation::Outcome::kReplied) return start_fetch(waiting);
  const std::string_view batch = evaluator_.batch().bytes();
  if (result.effect_bytes > 0)
    note_effects({}, batch.substr(batch.size() - result.effect_bytes), evaluator_.take_notices());
  waiting.state.overdue.reset();
  waiting.state.forget_rows();
  waiting.waits_for = WaitsFor::kRows;
  batches_.after(batches_.newest(), with_waiting(waiting.id, this, &CommandRunner::start_again));
}

}  // namespace cairn::server
