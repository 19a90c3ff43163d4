#include "server/replica/commit/log_driver.h"

#include <utility>

#include "server/replica/commit/replica_state.h"
#include "storage/log/shared_log.h"
#include "storage/tablet/tablet.h"

namespace cairn::server {
namespace {
constexpr Duration kReplyPause = 10 * kMillisecond;

bool is_empty_output(const consensus::Output& out) {
  return out.writes.empty() && out.send_now.empty() && out.send_after.empty() && out.committed.empty() &&
         out.reads.empty() && out.need_snapshot.empty() && out.events.empty() && !out.status_changed;
}

storage::LogEntry to_storage_entry(const consensus::Entry& entry) {
  return {entry.index, entry.term, static_cast<uint8_t>(entry.type), entry.time_ms, entry.payload};
}

[[gnu::noinline]] void trace_log_entry_writes(const ReplicaState& replica, const consensus::Output& out) {
  for (const consensus::LogOp& op : out.writes) {
    const auto* append = std::get_if<consensus::AppendOp>(&op);
    const auto* slot = std::get_if<consensus::PutSlotOp>(&op);
    if (append != nullptr || slot != nullptr)
      replica.traces.entries().record_entry_written(replica.range, append != nullptr ? append->entry : slot->entry,
                                                    out.writes_up_to);
  }
}
}  // namespace

LogDriver::LogDriver(const ReplicaState& replica, LogDriverOwner& owner, std::unique_ptr<consensus::ReplicatedLog> core)
    : replica_(replica), owner_(owner), core_(std::move(core)), applied_reported_(replica.tablet.applied().index) {}

void LogDriver::step(const consensus::Input& input) {
  if (const auto* received = std::get_if<consensus::Received>(&input)) {
    if (const auto* asked = std::get_if<consensus::TimeoutNow>(&received->message)) last_asked_in_ = asked->term;
  }
  core_->step(replica_.loop.now(), input, *out_);
  replica_.touch();  // The core's next deadline may have changed.
  process_core_output();
}

std::optional<LogIndex> LogDriver::propose(Instant now, consensus::Proposal proposal) {
  out_->proposed.reset();
  core_->step(now, consensus::Propose{std::move(proposal)}, *out_);
  const auto result = std::exchange(out_->proposed, std::nullopt);
  return result && result->accepted ? std::optional(result->index) : std::nullopt;
}

void LogDriver::report_snapshot_installed(const consensus::SnapshotInstalled& installed) {
  applied_reported_ = replica_.tablet.applied().index;  // The input below reports this index to the core.
  step(installed);
}

void LogDriver::set_rule(const AckGate& rule) {
  rule_ = rule;
  update_memory_acks();
}

// Only as many followers as the durability needs acknowledge from memory: those that follow the leader in the list of
// voters. If one is down, the durable acknowledgement of another follower counts instead.
void LogDriver::update_memory_acks() {
  const std::vector<consensus::Member>& voters = core().configuration().voters;
  const auto own = std::ranges::find(voters, replica_.id, &consensus::Member::replica);
  const auto leader = std::ranges::find(voters, core().leader(), &consensus::Member::node);
  const auto distance = own - leader + (own < leader ? std::ssize(voters) : 0);
  tells_in_memory_ = rule_.mode == Durability::kSemiSync && std::cmp_less_equal(distance, rule_.followers);
}

void LogDriver::send(NodeId to, const consensus::Message& message) const {
  replica_.host.send_consensus_message(to, replica_.range, replica_.id, {}, message);
}

void LogDriver::write_to_shared_log(const consensus::Output& out) {
  storage::SharedLog& log = replica_.host.log();
  for (const consensus::LogOp& op : out.writes) {
    if (const auto* append = std::get_if<consensus::AppendOp>(&op)) {
      log.append(replica_.range, to_storage_entry(append->entry));
    } else if (const auto* slot = std::get_if<consensus::PutSlotOp>(&op)) {
      log.put_slot(replica_.range, to_storage_entry(slot->entry));
    } else if (const auto* hard = std::get_if<consensus::HardStateOp>(&op)) {
      log.hard_state(replica_.range,
                     {hard->state.term, hard->state.voted_for, hard->state.voted_incarnation, hard->state.commit});
    } else if (std::holds_alternative<consensus::SuspectOp>(op)) {
      log.suspect(replica_.range);
    } else if (const auto* compact = std::get_if<consensus::CompactOp>(&op)) {
      log.compact_to(replica_.range, {compact->index, compact->term, compact->configuration});
    }
  }
  if (out.writes.empty()) return;
  if (replica_.traces.entries().any()) [[unlikely]]
    trace_log_entry_writes(replica_, out);
  handed_out_.push_back({log.end(), out.writes_up_to});
  if (handed_out_.size() == 1) replica_.host.await_log(replica_.self);
}

bool LogDriver::reappend_entries_to_shared_log() {
  if (carrying_out_ || !out_->writes.empty()) return false;  // The core is ahead of the shared log.
  std::vector<storage::LogEntry> tail;
  for (const consensus::Entry& entry : core_->stored_entries()) tail.push_back(to_storage_entry(entry));
  const bool has_slots = consensus::protocol_of(replica_.shape.keyspace_id) == consensus::Protocol::kMultiPaxos;
  const auto order = has_slots ? storage::EntryOrder::kSlots : storage::EntryOrder::kAppended;
  return !tail.empty() && replica_.host.log().rewrite_tail(replica_.range, tail, order);
}

void LogDriver::send_or_delay_ack(consensus::Envelope envelope) {
  const auto* reply = is_weak(rule_.mode) ? std::get_if<consensus::AppendReply>(&envelope.message) : nullptr;
  if (reply == nullptr || !reply->ok) {
    send_delayed_ack();
    return send(envelope.to, envelope.message);
  }
  // A newer acknowledgement replaces the delayed one, unless it confirms less, as that of a duplicate append does.
  const auto* paused = paused_reply_ ? &std::get<consensus::AppendReply>(paused_reply_->message) : nullptr;
  if (paused != nullptr && (paused->term != reply->term || paused->match > reply->match)) send_delayed_ack();
  paused_reply_ = std::make_unique<consensus::Envelope>(std::move(envelope));
  if (replica_.loop.now() >= pause_until_) send_delayed_ack();
}

void LogDriver::send_delayed_ack() {
  if (!paused_reply_) return;
  const auto envelope = std::move(paused_reply_);
  pause_until_ = replica_.loop.now() + kReplyPause;
  send(envelope->to, envelope->message);
}

void LogDriver::record_protocol_event(const consensus::ProtocolEvent& event, uint64_t count) {
  events_.add(event, replica_.loop.wall_ms(), count);
}

// An eventually consistent replica is the only voter of its log, so its elections are not worth recording.
void LogDriver::record_core_protocol_events() {
  for (const consensus::ProtocolEvent& event : out_->protocol_events) {
    if (replica_.convergent()) continue;
    record_protocol_event(event);
    replica_.traces.record_event_in_range_traces(replica_.range, event);
  }
  out_->protocol_events.clear();
}

void LogDriver::process_core_output() {
  if (std::exchange(carrying_out_, true)) return;
  if (paused_reply_ && replica_.loop.now() >= pause_until_) send_delayed_ack();
  for (record_core_protocol_events(); !is_empty_output(*out_); record_core_protocol_events()) {
    consensus::Output& out = *out_;
    out_ = out_ == &outputs_[0] ? &outputs_[1] : &outputs_[0];
    if (out.status_changed) owner_.core_changed();
    for (const consensus::Envelope& envelope : out.send_now) send(envelope.to, envelope.message);
    write_to_shared_log(out);
    for (consensus::GatedMessage& gated : out.send_after) {
      if (gated.gate <= durable_seq_) {
        send_or_delay_ack(std::move(gated.envelope));
      } else {
        const auto* reply = tells_in_memory_ ? std::get_if<consensus::AppendReply>(&gated.envelope.message) : nullptr;
        if (reply != nullptr && reply->ok) send(gated.envelope.to, consensus::InMemory{reply->term, reply->match});
        gated_.push_back(std::move(gated));
      }
    }
    if (TracedEntries& traced = replica_.traces.entries(); traced.any()) [[unlikely]]
      traced.record_entries_committed(replica_.range, out.committed);
    owner_.committed(out.committed);
    for (const consensus::ReadReady& ready : out.reads) owner_.read_ready(ready);
    for (const consensus::NeedSnapshot& need : out.need_snapshot)
      replica_.host.schedule_snapshot_transfer(replica_.self, need);
    for (const consensus::Event& event : out.events) replica_.host.log_consensus_event(replica_.self, event);
    out.clear();
    (void)report_applied_index_to_core();
  }
  carrying_out_ = false;
}

void LogDriver::release_idle_buffers() {
  if (!carrying_out_ && is_empty_output(*out_)) outputs_ = {};
}

bool LogDriver::report_applied_index_to_core() {
  const LogIndex applied = replica_.tablet.applied().index;
  if (applied <= applied_reported_) return false;
  applied_reported_ = applied;
  core_->step(replica_.loop.now(), consensus::Applied{applied}, *out_);
  return true;
}

void LogDriver::acknowledge_durable_writes(LogPosition position) {
  WriteSeq reached = durable_seq_;
  while (!handed_out_.empty() && handed_out_.front().position <= position) {
    reached = handed_out_.front().seq;
    handed_out_.pop_front();
  }
  if (!handed_out_.empty()) replica_.host.await_log(replica_.self);
  if (reached == durable_seq_) return;
  durable_seq_ = reached;
  if (TracedEntries& traced = replica_.traces.entries(); traced.any()) [[unlikely]]
    traced.record_entries_durable(replica_.range, reached);
  while (!gated_.empty() && gated_.front().gate <= durable_seq_) {
    send_or_delay_ack(std::move(gated_.front().envelope));
    gated_.pop_front();
  }
  step(consensus::StorageDone{reached});
}

}  // namespace cairn::server
