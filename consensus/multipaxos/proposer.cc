// The proposer of Multi-Paxos: phases 1a and 2a, and deciding which slots are chosen.
#include <algorithm>
#include <string>
#include <utility>

#include "base/assert.h"
#include "base/plant.h"
#include "consensus/multipaxos/multipaxos.h"
#include "consensus/multipaxos/slot_value.h"

namespace cairn::consensus {

// ---- phase 1 ----

Term MultiPaxos::next_term() const { return ballot_after(hard_.term, self_); }

void MultiPaxos::ask_for_term(const VoteRequest& claim) {
  CAIRN_ASSERT(campaigns_in(claim.term));
  claim_ = claim;
  // Paxos does not compare last terms, so the field carries the transferring leader's ballot.
  if (claim.transfer) claim_.last_term = std::get<Candidate>(role_).began_in;
  event(Event::Kind::kPhase, {}, chosen_.next(), "phase 1: prepare");
  show({.kind = Step::kPrepare, .index = chosen_.next()});
  send_prepare_to_unasked_voters();
}

// Sends Prepare to the voters that have not been asked yet. It runs again when promises reveal new voters.
void MultiPaxos::send_prepare_to_unasked_voters() {
  for (const Member& member : configuration().members()) {
    if (member.node == self_ || !configuration().is_voter(member.node)) continue;
    if (next_page_.emplace(member.node, chosen_.next()).second) send(member.node, Prepare{claim_, chosen_.next()});
  }
}

void MultiPaxos::keep_highest_ballot_value(const Entry& slot) {
  if (slot.index <= chosen_) return;
  const auto [at, first] = picks_.try_emplace(slot.index, slot);
  const bool higher = slot.term > at->second.term;
  if (!first && higher != CAIRN_PLANTED("paxos-picks-lowest")) at->second = slot;
}

void MultiPaxos::on_promise(NodeId from, const PromiseReply& promise) {
  const auto page = next_page_.find(from);
  if (!campaigns_in(promise.term) || page == next_page_.end() || page->second != promise.from) return;
  if (std::ranges::any_of(promise.slots, [&](const Entry& slot) { return slot.term > hard_.term; })) return;
  LogIndex learnt = chosen_;
  for (const Entry& slot : promise.slots) {
    if (slot.index > promise.chosen) {
      if (!CAIRN_PLANTED("paxos-ignores-promises")) keep_highest_ballot_value(slot);
    } else if (slot.index == learnt.next()) {
      accept_and_persist_slot(slot);
      learnt = slot.index;
    }
  }
  if (learnt > chosen_) truncate_unchosen_entries();
  append_chosen_values(learnt);
  page->second = promise.more;
  send_prepare_to_unasked_voters();
  if (promise.more.value == 0) {
    show({Step::kPromiseCounted, from});
    return count_ballot(from, Ballot::kYes);
  }
  election_deadline_ = now_ + election_wait();
  send(from, Prepare{claim_, promise.more});
}

// Every slot behind a chosen joint configuration needs a quorum of the new voters, so these alone can tell what is
// open. The old ones may be gone: the slot that ends the change can be chosen without any acceptor having learnt that.
bool MultiPaxos::outgoing_must_elect() const { return configuration_index() > chosen_; }

// Slots after a membership change were chosen by the new voters, so phase 1 ends only when those have promised too.
void MultiPaxos::elected() {
  CAIRN_ASSERT_MSG(campaigns_in(hard_.term), "only a candidate ends phase 1");
  truncate_unchosen_entries();
  if (CAIRN_PLANTED("paxos-ignores-own-slots")) accepted_.clear();
  for (const auto& [index, slot] : accepted_) keep_highest_ballot_value(slot);
  const LogIndex last = picks_.empty() ? chosen_ : picks_.rbegin()->first;
  std::vector<Entry> values;
  for (LogIndex i = chosen_; ballots_say() == VoteResult::kWon;) {
    if (i >= last) return repropose_and_become_leader(values);
    i = i.next();
    const auto picked = picks_.find(i);
    append_value_to_memory_log(
        values.emplace_back(picked != picks_.end() ? unwrap_slot_value(picked->second) : filler(i)));
  }
  election_deadline_ = now_ + election_wait();
  send_prepare_to_unasked_voters();
}

// ---- phase 2 ----

void MultiPaxos::repropose_and_become_leader(const std::vector<Entry>& values) {
  const auto gaps = static_cast<size_t>(std::ranges::count(values, Term{}, &Entry::term));
  event(
      Event::Kind::kPhase, {}, chosen_.next(),
      "phase 2: " + std::to_string(values.size() - gaps) + " values adopted, " + std::to_string(gaps) + " gaps filled");
  if (const auto gap = std::ranges::find(values, Term{}, &Entry::term); gap != values.end())
    show({.kind = Step::kGapsFilled, .index = gap->index, .first = gaps});
  show({.kind = Step::kAccept, .index = chosen_.next(), .first = values.size() - gaps});
  for (const Entry& value : values) {
    accept_and_persist_slot(wrap_value_in_slot(value, hard_.term));
    not_durable_.emplace_back(issued_, value.index);
  }
  picks_.clear();
  become_leader();
}

void MultiPaxos::append_to_log(Entry entry) {
  last_time_ms_ = std::max(last_time_ms_, entry.time_ms);
  accept_and_persist_slot(entry);
  not_durable_.emplace_back(issued_, entry.index);
  log_.append(std::move(entry));
}

// For a chosen slot, the log entry is equivalent to the original value, which is no longer kept.
Entry MultiPaxos::outgoing(LogIndex index) const {
  return index > chosen_ ? accepted_.at(index) : wrap_value_in_slot(log_.at(index), hard_.term);
}

void MultiPaxos::record_out_of_order_accepts(NodeId from, const AcceptedAhead& message) {
  const Progress* peer = progress_of(from);
  if (peer == nullptr || message.term != hard_.term || message.last > log_.last_index()) return;
  Ahead& ahead = ahead_[from];
  if (message.incarnation < ahead.life) return;
  if (message.incarnation > ahead.life) ahead = {message.incarnation, {}};
  for (LogIndex i = std::max(message.first, commit_.next()); i <= message.last; i = i.next()) ahead.slots.insert(i);
  maybe_commit();
}

bool MultiPaxos::has_accepted(NodeId node, LogIndex index) {
  if (node == self_) return durable_index_ >= index;
  const Progress* peer = progress_of(node);
  if (peer == nullptr || peer->suspect) return false;
  if (peer->match >= index) return true;
  // Ignore acceptances from before the follower restarted, because a loss of those slots would go undetected.
  const auto ahead = ahead_.find(node);
  return ahead != ahead_.end() && ahead->second.life >= std::max(peer->life, liveness_.peer(node).incarnation) &&
         ahead->second.slots.contains(index);
}

// Each slot may have a quorum of its own.
LogIndex MultiPaxos::replicated_index() {
  LogIndex index = std::max(commit_, matched_by_quorum());
  const auto has_next = [&](NodeId node) -> uint64_t { return has_accepted(node, index.next()) ? 1 : 0; };
  // Stop at a membership change. A follower with a gap before it may have missed the previous change, and could not
  // elect a new leader.
  while (!ahead_.empty() && index < log_.last_index() && log_.at(index.next()).type != EntryType::kConfiguration &&
         accepted_value(has_next) == 1) {
    index = index.next();
  }
  return index;
}

void MultiPaxos::leader_committed(LogIndex previous_commit) {
  CAIRN_ASSERT(as_leader() && previous_commit < commit_);
  advance_chosen_index(commit_);
  for (auto& [node, ahead] : ahead_) ahead.slots.erase(ahead.slots.begin(), ahead.slots.upper_bound(commit_));
  std::erase_if(ahead_, [](const auto& entry) { return entry.second.slots.empty(); });
}

// Removes unchosen entries from the log. They remain in accepted_.
void MultiPaxos::truncate_unchosen_entries() {
  if (log_.last_index() > chosen_) truncate_log(chosen_.next());
}

void MultiPaxos::role_left() {
  truncate_unchosen_entries();
  next_page_.clear();
  picks_.clear();
  ahead_.clear();
}

}  // namespace cairn::consensus
