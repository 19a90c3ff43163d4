#include "server/replica/replica.h"

#include <fmt/format.h>

#include <algorithm>

#include "base/plant.h"
#include "server/commands/import.h"
#include "server/replica/commit/change_log.h"
#include "server/replica/commit/move_steps.h"
#include "server/replica/leadership.h"
#include "sharding/slot.h"
#include "storage/tablet/tablet.h"

namespace cairn::server {
namespace {
sharding::RangeDescriptor decoded(std::string_view descriptor) {
  sharding::RangeDescriptor any;
  any.last_slot = sharding::kSlots - 1;
  return sharding::decode_range_descriptor(descriptor).value_or(any);
}
}  // namespace

Replica::Replica(ReplicaHost& host, RangeId range, ReplicaId id, std::string_view descriptor,
                 std::unique_ptr<consensus::ReplicatedLog> core, storage::Tablet& tablet, const Options& options)
    : state_{host,
             *this,
             range,
             id,
             decoded(descriptor),
             tablet,
             log_,
             options,
             BlockingReceipts(tablet.applied().index),
             WriteReceipts(tablet.applied().index)},
      log_(state_, *this, std::move(core)),
      applier_(state_, leadership_) {}

Replica::~Replica() = default;

bool Replica::leads() const { return leadership_ && leadership_->leads(); }

LogIndex Replica::applied() const { return state_.tablet.applied().index; }

bool Replica::writable() const { return state_.tablet.writable(); }

StorageRefusal Replica::refusal_of_write(uint64_t bytes) const {
  return admit_entry(state_, {EntryDemand::Kind::kAdds, bytes}).refusal;
}

bool is_within_bounds(const Replica& replica, const CommandCall& call) {
  if (!goes_by_slot(*call.spec) || CAIRN_PLANTED("no-bounds-check")) return true;
  // Group 0 has only the records of the cluster, which nodes write by commands of their own.
  if (replica.range().value == 0)
    return is_internal(call.spec->name) && call.target.kind != ReplyTarget::Kind::kSession;
  if (call.place.needs_all_keys && !replica.shape().has_all_slots() && !CAIRN_PLANTED("half-runs-for-all"))
    return false;
  return call.place.keyspace == replica.shape().keyspace_id &&
         replica.shape().holds(call.place.slot, ordering_key(call));
}

bool Replica::execute(const CommandCall& call, RespWriter& reply) {
  if (is_within_bounds(*this, call) || convergent())
    return leadership_->runner().execute(call, reply) == ReplyDelivery::kWritten;
  reply.raw(kReshaped);
  return true;
}

bool Replica::read_at_once(const CommandCall& call, RespWriter& reply) {
  return leadership_->runner().read_at_once(call, reply);
}

void Replica::write(const std::function<void(RowView&)>& effects, const ReplyTarget& target) {
  leadership_->runner().write(effects, target);
}

void Replica::step(const consensus::Input& input) { leadership_ ? leadership_->step(input) : log_.step(input); }

void Replica::receive(NodeId from, consensus::Message message) {
  if (const auto* said = std::get_if<consensus::InMemory>(&message)) {
    if (!leadership_ || said->term != leadership_->term()) return;
    leadership_->gate().note_in_memory(from, said->index);
    state_.touch();
  } else if (!applier_.installing()) {  // what is lost is sent again
    if (const auto* asked = std::get_if<consensus::TimeoutNow>(&message)) state_.succession.asked_in = asked->term;
    log_.step(consensus::Received{from, std::move(message)});
  }
}

void Replica::end_turn(bool gather) {
  if (leadership_) leadership_->end_turn(gather);
  applier_.end_turn();
}

bool leads_alone(const Replica& replica) {
  const consensus::Configuration& members = replica.core().configuration();
  return members.voters.size() == 1 && !members.joint() && replica.leads();
}

bool Replica::has_unproposed() const { return leadership_ && leadership_->batches().has_open(); }

bool Replica::expire_due(size_t keys_max) {
  return leadership_ && leadership_->runner().expiry().delete_due_keys(keys_max);
}

bool Replica::stalled(Duration limit) { return leadership_ && leadership_->batches().stalled(limit); }

void Replica::dismiss_waiters(NodeId node) {
  if (!leadership_) return;
  leadership_->blocking().dismiss(node);
  leadership_->runner().participant().drop_origin(node);
}

TransactionParticipant* Replica::participant() { return leads() ? &leadership_->runner().participant() : nullptr; }

FeedQueue* Replica::feed_queue() {
  if (!leads()) return nullptr;
  leadership_->runner().begin_turn();
  return &leadership_->batches().feed();
}

void Replica::resume_held() {
  if (leadership_) leadership_->runner().resume_held();
}

void Replica::withdraw(const ClosedClients& clients) {
  if (leadership_) leadership_->runner().withdraw(clients);
}

void Replica::give_up_pending() {
  if (leadership_) leadership_->give_up_pending();
}

void Replica::tick() {
  ended_.clear();
  if (!applier_.changes_tablet()) applier_.apply_later();  // a split may have failed
  if (leadership_) leadership_->tick();
}

// Without `ok` the leadership is gone or going, and its end takes care of the replies.
void Replica::read_ready(const consensus::ReadReady& ready) {
  if (ready.ok && leadership_) leadership_->batches().round_done(ready.id);
}

namespace {
// A leader serves only once its first entry is committed. So the log of a new range, after a split or a merge, has had
// no leader that served if it has at most the first entry of this term.
void note_succession(ReplicaState& replica) {
  const consensus::ReplicatedLog& core = replica.core();
  const LogIndex first = replica.shape.begins_at.next();
  const consensus::Entry* entry = core.last_index() == first ? core.held_entry(first) : nullptr;
  const bool is_first_leader = core.last_index() < first || (entry != nullptr && entry->term == core.term());
  Succession& succession = replica.succession;
  succession.was_asked = std::exchange(succession.asked_in, {}).value != 0;
  succession.is_unsettled = !is_first_leader;
}
}  // namespace

void Replica::core_changed() {
  const bool leader = core().role() == consensus::Role::kLeader;
  if (!leader || (leadership_ && core().term() != leadership_->term())) end_leadership();
  if (Term& asked_in = state_.succession.asked_in; !leader && core().leader().value != 0 && core().term() > asked_in)
    asked_in = {};  // Another replica has taken over.
  if (!leader && core().leader().value != 0) state_.clock.note_other_leader();
  if (leader && !leadership_ && !abandoned_) {
    note_succession(state_);
    leadership_ = std::make_unique<Leadership>(state_, applier_, log_.rule());
    if (const LogIndex fence_index = state_.shape.fence_index; fence_index.value != 0)
      state_.host.block_writes_if_metadata_lags(*this, fence_index);
    state_.retention.import = as_unconfirmed(state_.retention.import);  // see ImportFenceUpdater
    state_.uses.begin_leading();
    state_.metrics.leader_changes.add_owned();
  }
  log_.update_memory_acks();
  state_.host.status_changed(*this);
}

void Replica::end_leadership() {
  if (leadership_) ended_.emplace_back(std::move(leadership_))->end();
}

void Replica::abandon() {
  abandoned_ = true;
  end_leadership();
}

void Replica::set_gate(const AckGate& gate) {
  if (log_.rule() != gate && leadership_) leadership_->gate().set_rule(gate);
  log_.set_rule(gate);
}

void Replica::pursue(const sharding::RangeDescriptor& row) {
  if (shape().order.kind == sharding::RangeOrder::Kind::kSplit) applier_.flush_for_split();
  if (shape().order.kind == sharding::RangeOrder::Kind::kPrepareMerge) applier_.prepare_merge();
  if (leadership_) leadership_->pursue(row);
}

bool Replica::has_carried_out(const sharding::RangeDescriptor& row) const {
  using Kind = sharding::RangeOrder::Kind;
  if (!applier_.sound() || row.serial != shape().serial) return false;
  if (row.order.kind == Kind::kSplit) return shape().generation > row.generation;
  if (row.order.kind == Kind::kPrepareMerge) return !core().suspect() && applier_.is_prepared_for_merge();
  if (row.order.kind == Kind::kFreeze)
    return !applier_.changes_tablet() && !core().suspect() && applier_.shape_flushed();
  return row.order.kind == Kind::kMove && leadership_ && leadership_->may_propose() &&
         core().configuration() == voters_only(row.order.members) &&
         core().configuration_at(core().commit_index()) == core().configuration();
}

bool Replica::idle() const { return applier_.idle() && ended_.empty() && (!leadership_ || leadership_->idle()); }

RangeStatus Replica::status() const {
  RangeStatus status;
  status.consensus = core().status();
  status.tablet = state_.tablet.stats();
  status.leading = leads();
  return status;
}

Replica::Backlog Replica::backlog() const { return leadership_ ? leadership_->runner().backlog() : Backlog(); }

std::string Replica::waiting_text() const {
  const std::string waiting = leadership_ ? leadership_->runner().waiting_text() : "";
  return fmt::format("range {}: leads {} {}", range().value, leads(), waiting);
}

}  // namespace cairn::server
