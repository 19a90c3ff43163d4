#include "server/replica/active_expiry.h"

#include <algorithm>

#include "server/commands/inner_commands.h"
#include "server/commands/keys.h"
#include "server/replica/command_runner.h"
#include "sharding/key_encoding.h"
#include "storage/tablet/tablet.h"

namespace cairn::server {

bool ActiveExpiry::delete_due_keys(size_t keys_max) {
  if (!runner_.leads()) return false;
  runner_.begin_turn();
  runner_.write_stager().reclaim_orphaned_rows();
  if (replica_.retention.import != 0 || runner_.participant().write_holder() != 0) return false;
  DueKeys& due = replica_.due_keys;
  due.choose_expiry_method();
  const bool more = due.refill_from_tablet_if_empty(batches_.turn_ms(), keys_max);
  if (replica_.clock.stays_ahead(replica_.loop.wall_ms(), replica_.loop.time_is_confirmed(), replica_.loop.now()))
    reset_clock_to_wall_time();
  // Empty entries advance the time of an idle range, so that its replicas drop old files. This continues while the
  // local disk is full, because it frees space.
  const bool drops_files = replica_.retention.ms != 0 ||
                           (replica_.tablet.expiry_window_ms() != 0 && replica_.tablet.row_sum().expiring != 0);
  if (due.empty() && drops_files && !replica_.copies_full &&
      batches_.turn_ms() >= replica_.tablet.applied().time_ms + replica_.retention.beat_ms())
    batches_.propose_timestamp_entry();
  if (due.empty()) return more;
  if (batches_.feed().throttles_expiry_and_eviction()) return true;
  const DueKeys::Batch batch = due.next_batch();
  std::vector<std::string_view> argv{kExpireDueCommand.name};
  argv.insert(argv.end(), batch.keys.begin(), batch.keys.end());
  std::string reply;
  RespWriter writer(reply, 2);
  const CommandCall call{&kExpireDueCommand, argv, {batch.database, 0}, 2, {{ReplyTarget::Kind::kCallback, {}, 0, 0}}};
  // If the queues are full, the keys stay in the list for the next call.
  if (runner_.execute(call, writer) == ReplyDelivery::kWritten && reply.starts_with('-')) return false;
  due.remove_batch(batch.database);
  return more || !due.empty();
}

bool ActiveExpiry::has_undeleted_keys(uint64_t expired_by_ms) {
  const auto expires = [](const auto& waiting) { return waiting.second.command.spec() == &kExpireDueCommand; };
  return !replica_.due_keys.empty() || replica_.tablet.has_due(expired_by_ms) ||
         std::ranges::any_of(queues_.all(), expires);
}

bool ActiveExpiry::has_window_backlog() {
  DueKeys& due = replica_.due_keys;
  due.choose_expiry_method();
  if (!runner_.leads() || due.window_backlog_ms() == 0 || replica_.retention.import != 0) return false;
  runner_.begin_turn();
  if (!has_undeleted_keys(std::min(due.window_backlog_ms(), batches_.turn_ms()))) due.end_window_backlog();
  return true;
}

// Sets back a range clock that has stayed far ahead of the wall clock. All expired keys must be deleted first, or they
// would reappear. A write carries the new time to the followers.
void ActiveExpiry::reset_clock_to_wall_time() {
  if (has_undeleted_keys(batches_.turn_ms()) || !runner_.can_store()) return;
  batches_.go_back();
  runner_.write([](RowView& rows) { rows.remove(kProbeRow); }, {{ReplyTarget::Kind::kCallback, {}, 0, 0}});
}

void ActiveExpiry::delete_expired_fields_and_retry(WaitingCommand& waiting, std::string_view meta_key) {
  const sharding::DecodedKey key = *sharding::decode_row_key(meta_key);
  const std::string_view argv[] = {kExpireDueCommand.name, key.user_key};
  std::string unused;
  RespWriter reply(unused, 2);
  const Evaluation result =
      runner_.run_evaluator({&kExpireDueCommand, argv, {key.keyspace, 0}, 2, {}}, reply, &waiting);
  if (result.outcome == Evaluation::Outcome::kWouldWrite) return runner_.participant().await_release(waiting);
  if (result.outcome != Evaluation::Outcome::kReplied) return fetcher_.start(waiting);
  waiting.state.overdue.reset();
  waiting.state.forget_rows();
  waiting.waits_for = WaitsFor::kBatch;
  batches_.after(batches_.newest(), runner_.with_waiting(waiting.id, this, &ActiveExpiry::retry_after_others));
}

// The deletion may take hundreds of log entries. Reads of live fields that have come meanwhile need not wait for it.
void ActiveExpiry::retry_after_others(WaitingCommand& waiting) {
  queues_.move_behind_other_connections(waiting);
  runner_.start_again(waiting);
}

}  // namespace cairn::server
