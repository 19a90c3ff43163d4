#include "server/replica/commit/proposal_batcher.h"

#include <algorithm>

#include "base/assert.h"
#include "base/plant.h"
#include "server/call/internal_commands.h"
#include "server/call/peers.h"
#include "server/call/transaction_steps.h"
#include "server/commands/databases.h"
#include "server/commands/fence.h"
#include "server/commands/key_move/key_move_commands.h"
#include "server/commands/rows/row_class.h"
#include "sharding/key_encoding.h"
#include "sharding/token_keys.h"

namespace cairn::server {
namespace {
// A larger table of waiting connections gives its memory back when it is empty.
constexpr size_t kConnectionsKept = 256;

// Returns the id of the client connection behind a write. Transaction steps and blocking commands are sent by a node,
// so they carry that id in their arguments.
uint64_t writer_session_id(const CommandCall& call) {
  if (is_transaction_step(*call.spec)) return decode_step_writer_id(call.argv);
  const std::optional<Attempt> attempt = is_attempt(*call.spec) ? Attempt::parse(call.argv) : std::nullopt;
  return attempt ? full_session_id(attempt->ticket.client.node, attempt->ticket.client.session) : call.target.writer();
}

[[gnu::always_inline]] inline bool is_only_voter(const ReplicaState& replica) {
  const consensus::Configuration& members = replica.core().configuration();
  return members.voters.size() == 1 && !members.joint();
}

bool has_message(const Notices& notices) {
  return std::ranges::any_of(notices, [](const Notice& notice) { return notice.kind <= Notice::Kind::kShardMessage; });
}

// No other leader can run the write again, and a later read of its one key waits for the pending row anyway. Other
// reads of the connection need not wait here, because their replies leave behind that of the write.
bool is_final_string_write(const ReplicaState& replica, const CommandCall& call) {
  return is_only_voter(replica) && call.target.kind == ReplyTarget::Kind::kSession && call.spec->last_key == 1 &&
         call.spec->group == "string";
}

[[gnu::noinline]] void trace_next_entry(const ReplicaState& replica, TraceId trace) {
  replica.traces.entries().trace_next_proposal(trace, replica.range, replica.leaderships, replica.convergent());
}

// Adds to the trace what the reply of a read waits for. An eventually consistent replica has no leadership to confirm.
[[gnu::noinline]] void trace_read_wait_reasons(const ReplicaState& replica, const ReplyTarget& target, bool leased,
                                               bool waits) {
  if (waits) replica.trace_wait(target, "an earlier write to commit");
  if (replica.convergent()) return;
  if (!leased) replica.trace_wait(target, "a quorum to confirm that it still leads");
  if (leased && !waits)
    replica.trace(target, {target.is_witnessed ? TraceStepKind::kWitnessed : TraceStepKind::kLeaseValid});
}

}  // namespace
namespace {
// Adds client cache invalidations for the keys that the operations change. An eventually consistent range removes only
// rows that are already deleted for clients, so its removals need none.
void add_cache_invalidations(std::string_view operations, bool convergent, uint64_t writer, Notices& notices) {
  storage::BatchReader reader(operations);
  std::string_view last;
  std::string meta_key;
  for (storage::Op op; reader.next(op);) {
    if (op.kind == storage::OpKind::kClear || op.key == kDatabasesRow)
      notices.push_back({.kind = Notice::Kind::kAllChanged});
    const std::string_view prefix = modified_key_of(op.key);
    if (convergent && op.kind == storage::OpKind::kDelete) continue;
    if (prefix.empty() || std::exchange(last, prefix) == prefix) continue;
    Notice& changed = notices.emplace_back(Notice{.kind = Notice::Kind::kChanged, .sender = writer});
    sharding::user_key_of_meta_row(meta_key.assign(prefix) += static_cast<char>(sharding::RowKind::kMeta),
                                   changed.name);
  }
}
}  // namespace

void ProposalBatcher::begin_turn() {
  replica_.touch();
  if (turn_ms_ != 0 && !turn_over_) return;
  turn_ms_ = std::max(turn_ms_, replica_.clock.time_ms(replica_.loop.wall_ms(), replica_.loop.now()));
  turn_over_ = false;
}

void ProposalBatcher::end_turn_and_confirm_reads() {
  if (round_ != 0 && !life_.over()) replica_.host.confirm_round(replica_.self, std::exchange(round_, 0));
  turn_over_ = has_open();
  if (!turn_over_) turn_ms_ = 0;
}

// The reply waits for the commit of the open batch.
void ProposalBatcher::park_write(const CommandCall& call, RespWriter& reply, size_t reply_start, uint64_t order) {
  CAIRN_ASSERT_MSG(has_open(), "the reply would wait for a batch that nobody proposes");
  const std::string_view text = std::string_view(reply.buffer()).substr(reply_start);
  if (call.target.wants_receipt && !CAIRN_PLANTED("write-without-receipt"))
    replica_.write_receipts.add_to_next_entry(call.target.node, call.target.id, text);
  const bool has_published = !outbox_.empty() && outbox_.back().has_script_message_of(call.target);
  gate_.hold_write_reply(call, text, order, has_published);
  if (call.target.consistency == Consistency::kOne && !replica_.convergent()) [[unlikely]]
    replica_.metrics.weak_write_at = replica_.loop.now();
  if (is_final_string_write(replica_, call)) {
    messages_wait_for_ = evaluator_.pending().batch_number();
  } else if (call.target.session() != 0 && !CAIRN_PLANTED("read-passes-write")) {
    reads_wait_for_[{call.target.node.value, call.target.session()}] = evaluator_.pending().batch_number();
  }
  if (call.target.trace != 0) [[unlikely]]
    trace_next_entry(replica_, call.target.trace);
  reply.give_back(reply_start);
  count_open_batch();
  if (counted_open_bytes_ >= replica_.options.batch_bytes_max) propose_open();
}

// Each range of a node can fill a batch in the same iteration of the event loop, so the node's total includes these.
[[gnu::always_inline]] inline void ProposalBatcher::count_open_batch() {
  replica_.metrics.pending_bytes -= counted_open_bytes_;
  counted_open_bytes_ = has_open() ? open_bytes() : 0;
  replica_.metrics.pending_bytes += counted_open_bytes_;
}

uint64_t ProposalBatcher::open_round() {
  if (round_ <= closed_round_ && !CAIRN_PLANTED("uncommitted-read")) round_ = ++replica_.last_round;
  return round_;
}

// A read that waits for a round may have to run again at another leader. Then no later read of its connection must have
// shown an older state, so a confirmed read still waits for the earlier rounds of its node's clients.
uint64_t ProposalBatcher::round_for_read(const CommandCall& call, bool is_confirmed) {
  if (!is_confirmed) {
    const uint64_t round = open_round();
    if (takes_memory_turn(*call.spec)) client_rounds_[call.target.node.value] = round;
    return round;
  }
  const auto earlier = client_rounds_.empty() ? client_rounds_.end() : client_rounds_.find(call.target.node.value);
  return earlier != client_rounds_.end() && earlier->second > gate_.done_round() ? earlier->second : 0;
}

// Decides what the reply of a command without effects waits for.
ReplyDelivery ProposalBatcher::settle_read(const CommandCall& call, RespWriter& reply, size_t reply_start,
                                           uint64_t order, uint64_t seen_batch, Notices notices) {
  if (call.target.wants_receipt)
    seen_batch = std::max(
        seen_batch, record_noop_write_receipt(call, std::string_view(reply.buffer()).substr(reply_start), notices));
  // A pipeline does not wait between the ranges of a single node (PipelineOrder::may_follow). So the messages of a
  // script that has changed nothing need an entry, or they would leave before an earlier write of another range is
  // durable.
  if (!notices.empty() && (call.spec->flags & kWrite) != 0 && replica_.metrics.pending_bytes != 0 &&
      has_message(notices) && is_only_voter(replica_) && !replica_.convergent()) {
    force_entry();
    seen_batch = evaluator_.pending().batch_number();
  }
  // The lease is checked after the value was read. In the other order, a pause between the two could allow a stale
  // read.
  replica_.served_at = replica_.loop.now();
  if (!notices.empty()) send_notices_if_only_stats(call, notices);
  // Messages and invalidations must not leave a former leader, so they need more than a witness.
  const bool is_witnessed = call.target.is_witnessed && notices.empty();
  // A script's reply has to wait until its messages have reached their channel's range (HeldReplies), and only a
  // deferred reply can wait. So it does not use the lease.
  const bool has_published = std::ranges::any_of(notices, &Notice::is_published_by_script);
  uint64_t round =
      round_for_read(call, is_witnessed || (!has_published && replica_.may_read_by_lease(replica_.served_at)));
  // A command that waits may have to run again. Then no later read of its connection must have shown an older state,
  // and no later message must have left.
  const std::pair<uint64_t, uint64_t> connection{call.target.node.value, call.target.session()};
  const auto earlier = reads_wait_for_.empty() ? reads_wait_for_.end() : reads_wait_for_.find(connection);
  if (earlier != reads_wait_for_.end()) seen_batch = std::max(seen_batch, earlier->second);
  if (!notices.empty()) {  // Notices are sent under the same conditions as the reply.
    seen_batch = std::max(seen_batch, messages_wait_for_);
    const HeldNotices& held = append_notices_to_outbox({seen_batch, round, call.target, std::move(notices)});
    seen_batch = held.batch;
    round = held.round > gate_.done_round() ? held.round : 0;
    send_committed_notices();
  }
  const bool waits = seen_batch > done_ && (has_published || !gate_.may_show(seen_batch, call.target.consistency));
  if (waits && connection.second != 0) reads_wait_for_[connection] = seen_batch;
  if (call.target.trace != 0) [[unlikely]]
    trace_read_wait_reasons(replica_, call.target, round == 0, waits);
  if (round == 0 && !waits) {
    (is_witnessed ? replica_.metrics.reads_by_witness : replica_.metrics.reads_by_lease).add_owned();
    return ReplyDelivery::kWritten;
  }
  if (CAIRN_PLANTED("uncommitted-read")) return ReplyDelivery::kWritten;
  const std::string_view text = std::string_view(reply.buffer()).substr(reply_start);
  if (round == 0) {
    gate_.hold_read_reply(call, text, order, seen_batch, evaluator_.pending().batch_number());
  } else {  // The leadership check may finish later than the batch commits.
    ReplyGate::Reply parked(call, text, order, round);
    parked.awaits_commit = has_published;
    parked.batch = evaluator_.pending().batch_number();
    if (text.size() > WorkMemory::kUncountedBytes / 2) {
      parked.memory = std::make_unique<MemoryReservation>();
      evaluator_.memory().budget().reserve(*parked.memory, MemoryConsumer::kConnections, text.size());
    }
    gate_.add(std::move(parked), waits ? seen_batch : 0);
  }
  reply.give_back(reply_start);
  return ReplyDelivery::kDeferred;
}

// Records a receipt for a write that has changed nothing, so that a retry cannot run it after a later write. If it has
// published messages, they wait for the entry with that receipt. Returns the batch of that entry then, and otherwise 0.
uint64_t ProposalBatcher::record_noop_write_receipt(const CommandCall& call, std::string_view reply,
                                                    const Notices& notices) {
  if (!has_message(notices)) {
    // The forwarding node asks for a receipt of a read only if it expects a short reply, and then relies on getting it.
    const size_t reply_max = (call.spec->flags & kWrite) != 0 ? WriteReceipts::kIdleReplyMax : WriteReceipts::kReplyMax;
    replica_.write_receipts.add_for_noop_write(call.target.node, call.target.id, reply, has_open(), reply_max);
    return 0;
  }
  replica_.write_receipts.add_to_next_entry(call.target.node, call.target.id, reply);
  force_entry();
  return evaluator_.pending().batch_number();
}

void ProposalBatcher::force_entry() {
  if (!has_open()) evaluator_.write([](RowView& rows) { rows.remove(kProbeRow); });
}

ReplyDelivery ProposalBatcher::repeat_write(const CommandCall& call, RespWriter& reply, std::string_view first_reply) {
  const size_t start = reply.size();
  reply.bulk(first_reply);
  const Durability mode = gate_.rule().required_durability(call.target.consistency, true);
  if (mode != Durability::kAll && mode != Durability::kSemiSync) return ReplyDelivery::kWritten;
  reply_from_receipt(call,
                     {.client = {}, .reply = reply.buffer().substr(start), .index = replica_.core().commit_index()});
  reply.rollback(start);
  return ReplyDelivery::kDeferred;
}

// The repeated reply acknowledges a write, so it waits for the same durability as the original one.
void ProposalBatcher::reply_from_receipt(const CommandCall& call, const Receipt& receipt) {
  ReplyGate::Reply reply(call, receipt.reply, next_order(), 0);
  reply.writes = true;
  if (receipt.batch > done_) return gate_.add(std::move(reply), receipt.batch);
  gate_.hold_reply_until_durable(std::move(reply), receipt.batch != 0 ? replica_.core().commit_index() : receipt.index);
}

void ProposalBatcher::announce(const CommandCall& call, std::string_view operations, Notices notices) {
  if (replica_.shape.keyspace_id == kCursorKeyspace) return;  // Clients do not see the keys of this internal keyspace.
  if (!notices.empty()) feed_.extract_feed_events(notices);
  if (!notices.empty()) send_notices_if_only_stats(call, notices);
  // Clients see neither the copies of a key move nor the rows that a transaction stages before its commit.
  if (replica_.audience->any(Topic::kChanges) && replica_.range.value != 0 && !is_key_move_write(*call.spec) &&
      call.spec != &kStageStep)
    add_cache_invalidations(operations, replica_.convergent(), writer_session_id(call), notices);
  if (!notices.empty())
    append_notices_to_outbox({evaluator_.pending().batch_number(), 0, call.target, std::move(notices)});
}

// Sends a script's command statistics at once if there are no other notices. They reveal no data, and in the outbox
// they would make later replies and messages wait for a commit.
void ProposalBatcher::send_notices_if_only_stats(const CommandCall& call, Notices& notices) {
  const auto are_counts = [](const Notice& notice) { return notice.kind == Notice::Kind::kScriptCalls; };
  if (std::ranges::all_of(notices, are_counts))
    replica_.host.send_notices(replica_.range, call.target, std::exchange(notices, {}));
}

const ProposalBatcher::HeldNotices& ProposalBatcher::append_notices_to_outbox(HeldNotices held) {
  if (!outbox_.empty()) {
    held.batch = std::max(held.batch, outbox_.back().batch);
    held.round = std::max(held.round, outbox_.back().round);
  }
  if (held.has_local_message()) publishing_sessions_.insert(held.origin.id);
  return outbox_.emplace_back(std::move(held));
}

void ProposalBatcher::send_committed_notices() {
  while (!outbox_.empty() && outbox_.front().batch <= done_ && outbox_.front().round <= gate_.done_round()) {
    HeldNotices& held = outbox_.front();
    if (held.has_local_message()) publishing_sessions_.erase(publishing_sessions_.find(held.origin.id));
    replica_.host.send_notices(replica_.range, held.origin, std::move(held.notices));
    outbox_.pop_front();
  }
}

bool ProposalBatcher::must_wait_for_log(size_t bytes) const {
  return replica_.core().may_propose() ? !replica_.core().has_room(bytes) : !pending_.empty();
}

// If the log cannot take the batch now, it stays open and is proposed later. New writes wait meanwhile.
void ProposalBatcher::propose_open(Task when_applied) {
  if (when_applied) after(evaluator_.pending().batch_number(), std::move(when_applied));
  if (!has_open() || life_.over() || must_wait_for_log(open_bytes())) return;
  if (!append_batch_to_log(evaluator_.pending().take_batch())) refused_();
  replica_.log.process_core_output();
}

void ProposalBatcher::propose_timestamp_entry() {
  if (newest() != 0 || life_.over() || !replica_.core().may_propose()) return;
  evaluator_.pending().open_batch();
  if (!append_batch_to_log(evaluator_.pending().take_batch())) refused_();
  replica_.log.process_core_output();
}

bool ProposalBatcher::is_import_fence_unchanged(uint64_t evaluated_under) const {
  return is_same_fence(evaluated_under, replica_.retention.import);
}

void ProposalBatcher::propose_as_separate_entry(const CommandCall& call, std::string payload, ReplyGate::Reply reply,
                                                bool& in_log) {
  CAIRN_ASSERT(!in_log && !has_open());
  if (call.target.wants_receipt)
    replica_.write_receipts.add_to_next_entry(call.target.node, call.target.id, reply.text);
  if (call.target.trace != 0) trace_next_entry(replica_, call.target.trace);
  in_log = append_batch_to_log(std::move(payload));
  in_log ? gate_.hold_until_applied(call, std::move(reply)) : refused_();
  replica_.log.process_core_output();
}

bool ProposalBatcher::append_batch_to_log(std::string payload) {
  if (feed_.open_bytes() != 0) feed_.append_captured_events(payload);
  // The next leader's TIME continues behind the stamp, and TIME advances during a turn. But a TIME that has come from
  // another node's clock must not let keys expire early.
  if (const uint64_t script_ms = replica_.script_us / 1000;
      script_ms > turn_ms_ && script_ms <= std::max(turn_ms_ + 1, replica_.loop.wall_ms()))
    turn_ms_ = script_ms;
  const uint64_t stamp = std::max(turn_ms_, replica_.clock.newest_ms());
  const bool answerable =
      (!replica_.convergent() && replica_.range.value != 0) || replica_.write_receipts.open_bytes() > 0;
  const Term term = replica_.core().term();
  std::string receipts = answerable ? replica_.write_receipts.take_unproposed(term) : std::string();
  DataEntry::finish(payload, evaluator_.version_counter(), replica_.receipts.take_unproposed(), stamp, receipts);
  const size_t bytes = payload.size();
  const Instant now = replica_.loop.now();
  replica_.clock.led(turn_ms_, now);
  const auto index =
      replica_.log.propose(now, {consensus::EntryType::kData, turn_ms_, SharedBytes(std::move(payload))});
  if (!index) return false;
  if (TracedEntries& traced = replica_.traces.entries(); traced.any()) [[unlikely]]
    traced.record_entry_proposed(replica_.range, replica_.leaderships, term, *index);
  replica_.write_receipts.record_proposed_receipts(*index, std::move(receipts));
  closed_round_ = replica_.last_round;
  pending_.push_back({evaluator_.pending().proposed(), *index, now, bytes, closed_round_});
  pending_bytes_ += bytes;
  replica_.metrics.pending_bytes += bytes;
  count_open_batch();
  gate_.on_batch_proposed(pending_.back().number, *index, now, answerable ? term : Term());
  replica_.metrics.entries_proposed.add_owned();
  return true;
}

// The replies need not wait until the entry is applied, for its effects are in the overlay.
void ProposalBatcher::mark_batch_committed_at(LogIndex index) {
  if (!is_first(pending_, index)) return;
  unapplied_.push_back(pending_.front());
  mark_oldest_batch_committed();
}

void ProposalBatcher::mark_oldest_batch_committed() {
  const Proposed batch = pending_.front();
  pending_.pop_front();
  CAIRN_ASSERT(batch.number == done_ + 1);
  done_ = batch.number;
  if (!reads_wait_for_.empty()) {
    boost::unordered::erase_if(reads_wait_for_, [&](const auto& read) { return read.second <= done_; });
    if (reads_wait_for_.empty() && reads_wait_for_.bucket_count() > kConnectionsKept) reads_wait_for_.rehash(0);
  }
  gate_.confirm_round(batch.round);
  send_committed_notices();
  const Instant now = replica_.loop.now();
  replica_.metrics.commit_duration.record_owned(now - batch.at);
  CAIRN_ASSERT(pending_bytes_ >= batch.bytes);
  pending_bytes_ -= batch.bytes;
  replica_.metrics.pending_bytes -= batch.bytes;
  gate_.on_batch_committed(now);
}

void ProposalBatcher::record_apply_progress(LogIndex index, size_t payload_offset) {
  const bool waited = is_first(unapplied_, index);
  if (!waited && !is_first(pending_, index)) return;
  const uint64_t batch = (waited ? unapplied_ : pending_).front().number;
  CAIRN_ASSERT(batch > applied_);
  evaluator_.pending().applied({batch, payload_offset});
  if (payload_offset != SIZE_MAX) return;
  waited ? unapplied_.pop_front() : mark_oldest_batch_committed();
  applied_ = batch;
  if (!life_.over()) gate_.on_batch_applied(batch);
  while (!life_.over() && !after_.empty() && after_.begin()->first <= applied_)
    after_.extract(after_.begin()).mapped()();
}

void ProposalBatcher::round_done(uint64_t round) {
  if (life_.over()) return;
  gate_.confirm_round(round);
  if (round >= replica_.last_round) client_rounds_.clear();
  send_committed_notices();
  gate_.release_confirmed_reads();
  while (!life_.over() && !after_round_.empty() && after_round_.front().first <= round) {
    Task task = std::move(after_round_.front().second);
    after_round_.pop_front();
    task();
  }
}

uint64_t ProposalBatcher::newest() const {
  if (has_open()) return evaluator_.pending().batch_number();
  if (!pending_.empty()) return pending_.back().number;
  return unapplied_.empty() ? 0 : unapplied_.back().number;
}

void ProposalBatcher::after(uint64_t batch, Task task) {
  if (batch <= applied_ && !life_.over()) return task();
  after_.emplace(batch, std::move(task));
}

bool ProposalBatcher::stalled(Duration limit) {
  const Instant now = replica_.loop.now();
  if (pending_.empty() || done_ != watched_batch_) {
    watched_batch_ = done_;
    watched_since_ = now;
    return false;
  }
  return now >= std::max(watched_since_, pending_.front().at) + limit;
}

}  // namespace cairn::server
