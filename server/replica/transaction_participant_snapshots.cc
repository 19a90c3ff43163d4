// The steps by which a cluster-wide snapshot finds a moment at which no transaction is partly applied.
#include <algorithm>

#include "server/call/cut_steps.h"
#include "server/replica/command_runner.h"
#include "server/replica/transaction_participant.h"

namespace cairn::server {
namespace {

Duration snapshot_lock_duration_of(const TransactionStep& step) {
  return std::min<Duration>(Decoder(step.body).varint(), kLockLease);
}

// Decodes the fence that follows the duration in a request of a consistent snapshot.
CutFence snapshot_fence_of(const TransactionStep& step) {
  Decoder in(step.body);
  (void)in.varint();
  return CutFence::decode(in.rest());
}

}  // namespace

// A short transaction loses its locks and starts again after the snapshot. A long one keeps them, because it would
// never end if snapshots came more often than it takes. It has written nothing yet, so it does not affect the snapshot.
std::string_view TransactionParticipant::drain_transactions_for_snapshot(const TransactionStep& step) {
  drains_until_ = std::max(drains_until_, replica_.loop.now() + snapshot_lock_duration_of(step));
  release_unprepared_locks_if([](const Holder& holder) { return !holder.was_renewed; });
  return snapshot_ || has_intents() ? kKeysTaken : kStepDone;
}

// Locks the range for a consistent snapshot, and writes its marker to the log. This reads no rows, so it need not wait
// for running commands. They are held back when they try to write.
std::string TransactionParticipant::lock_and_write_snapshot_marker(const TransactionStep& step) {
  ProposalBatcher& batches = runner_.batches();
  // Pass on the write fence of a restore. A node that did not know it would acknowledge writes that are missing from
  // the backup taken before the restore.
  const CutFence fence = snapshot_fence_of(step);
  if (fence.index.value != 0) replica_.host.block_writes_if_metadata_lags(replica_.self, fence.index);
  if (drain_transactions_for_snapshot(step) != kStepDone) return std::string(kKeysTaken);
  batches.propose_open();
  if (!runner_.leads() || batches.has_open() || snapshot_ || has_intents()) return std::string(kKeysTaken);
  const std::string token = next_lock_token();
  const Instant lease_end = replica_.loop.now() + snapshot_lock_duration_of(step);
  snapshot_ = {std::string(step.id), token, lease_end, runner_.evaluator().pending().batch_number()};
  MarkAnswer answer{token, replica_.core().last_index().next(), replica_.shape, {replica_.core().leader()}};
  answer.range.fence_index = {};  // Backups contain this descriptor, and version 0.33 must be able to read them.
  answer.range.downtime = {};
  for (const consensus::Member& member : replica_.core().configuration().members()) {
    if (member.node != answer.nodes.front()) answer.nodes.push_back(member.node);
  }
  (void)runner_.evaluator().write([&](RowView& rows) { rows.remove(snapshot_marker_row_key(step.id, fence)); });
  batches.propose_open();
  if (runner_.leads() && !batches.has_open()) return answer.encode();
  end_snapshot_lock();
  return std::string(kKeysTaken);
}

// Releases the lock of a consistent snapshot. Writes continue at once, but the reply waits until the marker is
// committed and the leadership is confirmed.
ReplyDelivery TransactionParticipant::release_snapshot_lock(const CommandCall& call, RespWriter& reply) {
  const TransactionStep step = TransactionStep::of(call.argv);
  if (drain_time_ == 0) drains_until_ = 0;
  if (snapshot_ && snapshot_->id == step.id) {
    const SnapshotLock lock = *snapshot_;
    end_snapshot_lock();
    if (lock.token == step.token) return reply_after_leadership_check(call, reply, kStepDone, lock.marker_batch);
  }
  reply.raw(kLocksLost);
  return ReplyDelivery::kWritten;
}

void TransactionParticipant::end_snapshot_lock() {
  if (!std::exchange(snapshot_, {})) return;
  released_ = true;
  replica_.touch();
}

}  // namespace cairn::server
