// The acceptor (phases 1b and 2b) and the learner of Multi-Paxos.
#include <algorithm>
#include <utility>

#include "base/assert.h"
#include "base/plant.h"
#include "consensus/multipaxos/multipaxos.h"
#include "consensus/multipaxos/slot_value.h"

namespace cairn::consensus {

// A slot is written before any record that calls it chosen, and never again with another value.
std::unique_ptr<MultiPaxos> MultiPaxos::recover(const ReplicaSetup& setup, RecoveredState recovered) {
  const LogIndex chosen = std::max(recovered.applied, recovered.hard_state.commit);
  Entry last{recovered.start_index, recovered.start_term, EntryType::kNoOp, 0, {}};
  Slots open;
  for (Entry& slot : std::exchange(recovered.slots, {})) {
    if (slot.index <= chosen && slot.index == last.index.next()) {
      const uint64_t time_ms = last.index == recovered.applied ? recovered.time_ms : last.time_ms;
      last = recovered.entries.emplace_back(noop_if_out_of_order(unwrap_slot_value(slot), last.term, time_ms));
    } else if (slot.index > last.index && !CAIRN_PLANTED("paxos-forgets-slots")) {
      open[slot.index] = slot;
    }
  }
  return std::make_unique<MultiPaxos>(setup, std::move(recovered), std::move(open));
}

MultiPaxos::MultiPaxos(const ReplicaSetup& setup, RecoveredState chosen, Slots open)
    : LeaderLog(setup, std::move(chosen), setup.options.accept_quorum),
      chosen_(log_.last_index()),
      chosen_time_ms_(last_time_ms_),
      accepted_(std::move(open)) {}

// The log does not keep the ballots in which chosen values were accepted. The promised ballot replaces them, as it does
// in a promise.
std::vector<Entry> MultiPaxos::stored_entries() const {
  std::vector<Entry> tail;
  if (state_lost_ || held_from() > first_index()) return tail;
  for (LogIndex i = first_index(); i <= chosen_; i = i.next())
    tail.push_back(wrap_value_in_slot(log_.at(i), hard_.term));
  for (const auto& [index, slot] : accepted_) tail.push_back(slot);
  return tail;
}

void MultiPaxos::on_own_message(NodeId from, const Message& message) {
  if (const auto* m = std::get_if<Prepare>(&message)) return on_prepare(from, *m);
  if (const auto* m = std::get_if<PromiseReply>(&message)) return on_promise(from, *m);
  if (const auto* m = std::get_if<AcceptedAhead>(&message)) return record_out_of_order_accepts(from, *m);
}

// ---- phase 1 ----

// A candidate may lead if this acceptor still holds every entry that the candidate lacks.
bool MultiPaxos::may_win(const VoteRequest& claim) const { return claim.last_index >= log_.held_from().prev(); }

// Around a membership change, only a former voter or a learner may still know some chosen entries. Neither can
// campaign, so they send a snapshot to a lagging candidate.
void MultiPaxos::lags(NodeId candidate) {
  if (self_is_voter() || damaged_ || !configuration().is_voter(candidate)) return;
  out_->need_snapshot.push_back({candidate, configuration().find(candidate)->replica});
}

// A leadership transfer overrides only the lease of the leader that started it, whose ballot is `last_term`. A leader
// with a later ballot still holds its lease.
void MultiPaxos::on_prepare(NodeId from, const Prepare& prepare) {
  VoteRequest claim = prepare.claim;
  claim.transfer = claim.transfer && promise_.term <= claim.last_term;
  const bool holds_asked_slots = prepare.from >= log_.held_from();
  if (!give_term(from, claim, holds_asked_slots)) {
    // A candidate that finds a membership change in phase 1 asks the new voters without a pre-vote.
    if (!holds_asked_slots && claim.term == hard_.term) lags(from);
    return;
  }
  PromiseReply promise{hard_.term, prepare.from, chosen_, {}, {}};
  uint64_t bytes = 0;
  const auto add = [&](Entry slot) {
    if (bytes >= options_.message_bytes_max) {
      promise.more = slot.index;
    } else {
      bytes += sizeof(Entry) + promise.slots.emplace_back(std::move(slot)).payload.size();
    }
  };
  for (LogIndex i = prepare.from; i <= chosen_ && promise.more.value == 0; i = i.next())
    add(wrap_value_in_slot(log_.at(i), hard_.term));
  for (auto at = accepted_.lower_bound(prepare.from); at != accepted_.end() && promise.more.value == 0; ++at)
    add(at->second);
  show({.kind = Step::kPromise, .node = from, .first = promise.slots.size()});
  if (CAIRN_PLANTED("paxos-promise-before-sync")) return send(from, std::move(promise));
  send_gated(from, std::move(promise));
}

// ---- phase 2 ----

void MultiPaxos::accept_and_persist_slot(Entry slot) {
  CAIRN_ASSERT_MSG(slot.term <= hard_.term, "a ballot is promised before its slots are accepted");
  write(PutSlotOp{slot});
  const LogIndex index = slot.index;
  accepted_[index] = std::move(slot);
}

LogIndex MultiPaxos::last_contiguous_accepted_index() {
  if (std::exchange(through_term_, hard_.term) != hard_.term) through_ = told_chosen_ = {};
  through_ = std::max(through_, chosen_);
  for (auto at = accepted_.upper_bound(through_);
       at != accepted_.end() && at->first == through_.next() &&
       (at->second.term == hard_.term || CAIRN_PLANTED("paxos-learns-any-ballot"));
       ++at) {
    through_ = at->first;
  }
  return through_;
}

void MultiPaxos::append_entries(NodeId from, const AppendRequest& request) {
  CAIRN_ASSERT_MSG(request.term == hard_.term && !as_leader(), "only the proposer of the promised ballot is followed");
  LogIndex last = request.prev_index;  // The last slot accepted from this request.
  for (const Entry& slot : request.entries) {
    if (slot.term != request.term || slot.index.value > last_contiguous_accepted_index().value + kWindow) break;
    last = slot.index;
    const auto known = accepted_.find(slot.index);
    if (slot.index > chosen_ && (known == accepted_.end() || known->second.term != slot.term))
      accept_and_persist_slot(slot);
  }
  // A slot of another ballot may hold another value than the one that was chosen.
  const LogIndex through = last_contiguous_accepted_index();
  told_chosen_ = std::max(told_chosen_, request.commit);
  append_chosen_values(std::min(told_chosen_, through));
  if (request.prev_index <= through) return answer_append(from, request, through);
  refuse_append(from, request, through, request.term);
  if (last > request.prev_index && !suspect_) {
    send_gated(from, AcceptedAhead{hard_.term, incarnation_, request.prev_index.next(), last});
  }
}

// ---- learning ----

void MultiPaxos::append_value_to_memory_log(const Entry& value) {
  const LogIndex last = log_.last_index();
  const Entry entry =
      noop_if_out_of_order(value, log_.last_term(), last > chosen_ ? log_.at(last).time_ms : chosen_time_ms_);
  last_time_ms_ = std::max(last_time_ms_, entry.time_ms);
  log_.append(entry);
  if (entry.type != EntryType::kConfiguration) return;
  configurations_.emplace_back(entry.index, *Configuration::decode(entry.payload.view()));
  configuration_changed();
}

// Requires: the log ends with what is chosen, and accepted_ has the chosen values up to there.
void MultiPaxos::append_chosen_values(LogIndex up_to) {
  if (up_to <= chosen_) return;
  CAIRN_ASSERT_MSG(log_.last_index() == chosen_, "chosen values would follow proposals in the log");
  for (LogIndex i = chosen_.next(); i <= up_to; i = i.next())
    append_value_to_memory_log(unwrap_slot_value(accepted_.at(i)));
  if (durable_ < issued_) {
    not_durable_.emplace_back(issued_, up_to);
  } else {
    durable_index_ = up_to;
  }
  follow_commit(up_to);
  advance_chosen_index(up_to);
}

void MultiPaxos::advance_chosen_index(LogIndex up_to) {
  // Persist the commit index after a membership change. Otherwise phase 1 after a restart could ask voters that no
  // longer exist.
  const bool reconfigured = std::ranges::any_of(
      configurations_, [&](const auto& known) { return known.first > chosen_ && known.first <= up_to; });
  if (reconfigured) save_hard_state(false);
  chosen_ = up_to;
  chosen_time_ms_ = log_.at(up_to).time_ms;
  accepted_.erase(accepted_.begin(), accepted_.upper_bound(up_to));
}

// Accepted slots after the snapshot are kept, because a leader may have counted them.
void MultiPaxos::on_snapshot_installed(const SnapshotInstalled& input) {
  if (input.index > commit_ && role() != Role::kFollower) step_down("a snapshot shows that others are ahead");
  LeaderLog::on_snapshot_installed(input);
  if (role() != Role::kFollower || log_.last_index() != log_.start_index() || log_.start_index() != input.index) return;
  chosen_ = input.index;
  chosen_time_ms_ = input.time_ms;
  accepted_.erase(accepted_.begin(), accepted_.upper_bound(chosen_));
}

}  // namespace cairn::consensus
