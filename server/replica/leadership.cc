#include "server/replica/leadership.h"

#include "base/assert.h"
#include "base/plant.h"
#include "server/commands/index/maintenance_step.h"
#include "server/commands/messages/message_loss.h"
#include "server/commands/messages/subscriber_counts.h"
#include "server/replica/commit/move_steps.h"

namespace cairn::server {
namespace {
using OrderKind = sharding::RangeOrder::Kind;

constexpr Duration kTransferPutOffMax = 200 * kMillisecond;
constexpr Duration kTransferAwaitsMessagesMax = kSecond;  // A transfer that waits no longer closes subscribers.
constexpr Duration kAfterChange = 5 * kMillisecond;
constexpr Duration kAfterTransfer = 2 * kSecond;  // Transfers are spaced out, because writes wait during each one.

// Callers retry this at the end of every event loop iteration. begin_turn() schedules another such end, so it is called
// only if the feed has written something. Otherwise the loop would spin.
bool sync_feed_state_into_batch(CommandRunner& runner, bool is_leader_transfer) {
  const size_t open_bytes = runner.batches().open_bytes();
  const bool is_prepared = runner.batches().feed().sync_stored_state(is_leader_transfer);
  if (runner.batches().open_bytes() != open_bytes) runner.begin_turn();
  return is_prepared;
}

// ---- From these notices, nodes know whether they have all messages of a range (docs/design/replication.md#pubsub).

bool sends_messages(const ReplicaState& replica) {
  return replica.range.value != 0 && MessageScope::of_range(replica.shape).has_value();
}

void announce_to_subscribers(const ReplicaState& replica, Notice notice) {
  replica.host.send_notices(replica.range, {}, {std::move(notice)});
}

void announce_new_leader(const ReplicaState& replica) {
  if (!sends_messages(replica)) return;
  const sharding::RangeDescriptor& shape = replica.shape;
  const MessageScope scope = *MessageScope::of_range(shape);
  const Term term = replica.core().term();
  // The leader of a split's new half can hand over before its log has an entry, so this comes first.
  if (replica.succession.was_asked) {
    const Tenure asking{replica.range, replica.log.last_asked_in().value};
    return announce_to_subscribers(replica, Takeover{asking, term, scope}.notice());
  }
  if (replica.succession.is_unsettled) {
    if (!CAIRN_PLANTED("failover-keeps-subscribers")) announce_to_subscribers(replica, scope.loss_notice());
    return;
  }
  for (const auto& [parent, serial] : shape.made_from)
    announce_to_subscribers(replica, Takeover{{parent, serial, true}, term, scope}.notice());
  // The leader that has split a range leads the new half in the same term. Another first leader means that it has
  // failed.
  if (shape.made_from.empty() && shape.generation > 1 && term != shape.begins_term)
    announce_to_subscribers(replica, scope.loss_notice());
}

// The leader goes on, but has given up writes that may still commit. Their messages will never be sent.
void announce_abandoned_messages(const ReplicaState& replica) {
  if (sends_messages(replica)) announce_to_subscribers(replica, MessageScope().loss_notice());
}

void announce_freeze(const ReplicaState& replica, uint64_t serial) {
  if (sends_messages(replica)) announce_to_subscribers(replica, Tenure{replica.range, serial, true}.end_notice());
}

void announce_end_of_term(const ReplicaState& replica, Term term) {
  if (!sends_messages(replica)) return;
  announce_to_subscribers(replica, Tenure{replica.range, term.value}.end_notice());
  if (replica.shape.order.kind == sharding::RangeOrder::Kind::kFreeze) announce_freeze(replica, replica.shape.serial);
}
}  // namespace

Leadership::Leadership(ReplicaState& replica, LogApplier& applier, const AckGate& rule)
    : replica_(replica),
      applier_(applier),
      term_(replica.core().term()),
      gate_(replica, rule),
      blocking_(replica, term_),
      runner_(std::make_unique<CommandRunner>(replica, *this)) {
  (void)applier_.intents();
  announce_new_leader(replica_);
}

// The messages of a write leave when it has committed, and not before those of earlier reads. No other leader knows
// them.
bool Leadership::may_hold_messages() {
  return replica_.audience->writes_send_messages() && sends_messages(replica_) &&
         (batches().pending_bytes() != 0 || batches().holds_notices());
}

bool Leadership::may_propose() const {
  return !runner_->ended() && replica_.core().may_propose() && !applier_.installing() && replica_.intents.known() &&
         replica_.tablet.applied().index >= leads_from_;
}

// A transfer that is put off is tried again at the end of each turn. Until then the replica takes no commands.
void Leadership::step(const consensus::Input& input) {
  if (const auto* transfer = std::get_if<consensus::Transfer>(&input)) {
    const bool may_go = prepare_feed_for_transfer();
    batches().propose_open();  // The log refuses proposals once the transfer has begun.
    if (!transfer_) transfer_asked_at_ = replica_.loop.now();
    const Duration waited = replica_.loop.now() - transfer_asked_at_;
    const bool waits = (waited < kTransferPutOffMax && (!may_go || gate_.awaits_more_replicas())) ||
                       (waited < kTransferAwaitsMessagesMax && may_hold_messages());
    transfer_ = waits ? std::optional(*transfer) : std::nullopt;
    if (transfer_ || (!may_go && replica_.succession.is_unsettled)) return;
  }
  replica_.log.step(input);
}

// After a transfer, the next leader adds no gap marker to the feed. So this leader must not hand over while it may
// still have to write one for the previous failover. A range that is closed for a split or merge has committed all its
// writes, and may propose nothing more.
bool Leadership::prepare_feed_for_transfer() {
  if (replica_.shape.feed.empty() || closing_ || replica_.shape.order.kind == OrderKind::kFreeze) return true;
  if (!may_propose()) return !replica_.succession.is_unsettled;
  return sync_feed_state_into_batch(*runner_, true);
}

void Leadership::end_turn(bool keep_batching) {
  runner_->continue_waiting_work();
  if (!keep_batching || gate_.rule().mode == Durability::kMemory) batches().propose_open();
  if (gate_.has_custom_durability()) gate_.release_durable_writes();
  if (transfer_) step(*transfer_);
  batches().end_turn_and_confirm_reads();
}

void Leadership::tick() {
  given_up_.clear();
  (void)applier_.intents();
  runner_->participant().expire_locks_and_waiters();
  if (transfer_ || (gate_.has_custom_durability() && gate_.holds_writes())) {
    gate_.fail_timed_out_replies();
    replica_.touch();
  }
  // Resumes the commands that waited during a failed leadership transfer.
  if (runner_->has_ready() && leads()) replica_.touch();
  runner_->evaluator().vectors()->evict_under_memory_pressure(replica_.loop.now());
  runner_->send_queue_keepalives();
  runner_->background().enforce_script_timeouts();
  blocking_.expire_waiters();
}

bool Leadership::idle() const {
  return given_up_.empty() && !gate_.holds_writes() && !transfer_ && blocking_.idle() && runner_->is_idle();
}

void Leadership::give_up_pending() {
  const consensus::ReplicatedLog& core = replica_.core();
  // Set this first, so that no rerouted command runs here before the pending writes are applied.
  leads_from_ = core.last_index();
  end(!runner_->ended() && core.role() == consensus::Role::kLeader && core.term() == term_);
}

// Whoever gets a reply may send the next command at once. So the replies leave last.
void Leadership::end(bool same_term) {
  // A command whose effects the log has not taken, as during a transfer, runs again and sends its messages then.
  const bool loses_messages = may_hold_messages() && batches().holds_logged_notices();
  if (same_term) {
    if (loses_messages) announce_abandoned_messages(replica_);
  } else {
    has_lost_messages_ = has_lost_messages_ || loses_messages;
    if (!has_lost_messages_) announce_end_of_term(replica_, term_);
  }
  ReplyGate::Leftovers left = gate_.take_replies_at_leadership_end(same_term);
  gate_.confirm_round(replica_.last_round);
  runner_->stop_and_collect_unproposed(left);
  blocking_.waiters().remove_all_with_retry_reply(replica_.tablet.applied().index);
  if (same_term) given_up_.push_back(std::exchange(runner_, std::make_unique<CommandRunner>(replica_, *this)));
  if (!same_term) transfer_.reset();
  gate_.reroute_or_fail_leftovers(left);
  blocking_.reply_to_removed_waiters();
}

// Takes the next step of a move, split or merge that the system range has ordered (docs/design/replication.md). The
// order is first written to the range's own log, so every later leader continues it and none follows an older one.
void Leadership::pursue(const sharding::RangeDescriptor& descriptor) {
  const sharding::RangeDescriptor& shape = replica_.shape;
  if (!may_propose() || applier_.changes_tablet() || replica_.tablet.applied().index < shape_proposed_) return;
  if (descriptor.generation != shape.generation) return;
  if (descriptor.serial > shape.serial) {
    if (descriptor.order.kind == OrderKind::kFreeze || descriptor.fenced != shape.fenced ||
        descriptor.index_version != shape.index_version || descriptor.feed != shape.feed)
      return drain_and_propose_descriptor({ShapeEntry::Step::kTakeOrder, descriptor});
    closing_ = false;
    return propose_descriptor_change({ShapeEntry::Step::kTakeOrder, descriptor});
  }
  if (shape.order.kind == OrderKind::kMove && !replica_.convergent()) advance_replica_move();
  if (shape.order.kind == OrderKind::kSplit) flush_then_propose_split();
}

void Leadership::advance_replica_move() {
  const consensus::ReplicatedLog& core = replica_.core();
  const Instant now = replica_.loop.now();
  if (now < replica_.next_move_at || core.configuration_at(core.commit_index()) != core.configuration()) return;
  const auto input = next_move_step(core.status(), replica_.shape.order.members, replica_.host.liveness());
  if (!input) return;
  const bool transfers = std::holds_alternative<consensus::Transfer>(*input);
  replica_.next_move_at = now + (transfers ? kAfterTransfer : kAfterChange);
  batches().propose_open();
  step(*input);
}

void Leadership::flush_then_propose_split() {
  if (!closing_) {
    if (!runner_->can_store() || !applier_.shape_flushed()) return;
    if (replica_.tablet.stats().memtable_bytes > kPreparedMemtableBytes && preparations_++ < kPreparingFlushesMax)
      return propose_descriptor_change({ShapeEntry::Step::kTakeOrder, replica_.shape});
  }
  drain_and_propose_descriptor({ShapeEntry::Step::kSplit, replica_.shape});
}

// Stops taking commands, and proposes a change of the descriptor once all pending writes are applied. Waiting commands
// are rerouted, and their partial large writes are deleted.
void Leadership::drain_and_propose_descriptor(const ShapeEntry& entry) {
  if (!runner_->write_stager().ensure_unfinished_prefixes_loaded()) return;
  if (!replica_.shape.feed.empty() && !sync_feed_state_into_batch(*runner_, transfer_.has_value())) return;
  if (!CAIRN_PLANTED("split-with-intent") && !runner_->participant().try_drain_transactions()) return;
  closing_ = true;
  batches().propose_open();
  if (batches().newest() != 0 || may_hold_messages() || !may_propose()) return;
  const Prefixes unfinished = runner_->write_stager().unfinished_write_prefixes();
  give_up_pending();
  if (!may_propose()) return;
  runner_->begin_turn();
  runner_->write_stager().delete_prefixes(unfinished);
  if (entry.step == ShapeEntry::Step::kSplit || entry.range.order.kind == OrderKind::kFreeze)
    (void)runner_->evaluator().write(
        [&](RowView& rows) { indexing::drop_segments_before_split_or_merge(rows, entry.range); });
  batches().propose_open();
  propose_descriptor_change(entry);
  if (entry.range.order.kind == OrderKind::kFreeze) announce_freeze(replica_, entry.range.serial);
  closing_ = false;
  if (CAIRN_PLANTED("serve-after-split-proposed")) return;
  leads_from_ = replica_.core().last_index();
  preparations_ = 0;
  applier_.flush_for_split();
}

void Leadership::propose_descriptor_change(const ShapeEntry& entry) {
  const Instant now = replica_.loop.now();
  const uint64_t time_ms = std::max(batches().turn_ms(), replica_.clock.time_ms(replica_.loop.wall_ms(), now));
  const auto index = replica_.log.propose(now, {consensus::EntryType::kShape, time_ms, SharedBytes(entry.encode())});
  if (!index) return;
  CAIRN_ASSERT(*index > shape_proposed_);
  shape_proposed_ = *index;
  replica_.touch();
  replica_.log.process_core_output();
}

}  // namespace cairn::server
