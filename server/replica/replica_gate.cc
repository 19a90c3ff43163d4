// Replies that leave before the commit of their writes, or after it (ack_gate.h).
#include <fmt/format.h>

#include <algorithm>
#include <iterator>
#include <utility>

#include "server/replica/replica.h"

namespace cairn::server {
namespace {
template <class Replies, class Test>
void move_replies(Replies& from, Replies& to, Test leaves) {
  const auto leaving = std::ranges::stable_partition(from, std::not_fn(leaves));
  std::ranges::move(leaving, std::back_inserter(to));
  from.erase(leaving.begin(), leaving.end());
}

LogIndex reached_in(const AckGate::Reach& reach, Durability mode) { return reach.at(static_cast<size_t>(mode)); }
}  // namespace

void Replica::set_gate(const AckGate& gate) {
  gate_ = gate;
  gated_ = gated_ || gate != AckGate();
  log_.pace_replies(is_weak(gate.mode));
  choose_to_tell();
}

// Only as many followers tell as are needed, those next to the leader. If one is away, the disk of another counts.
void Replica::choose_to_tell() {
  const std::vector<consensus::Member>& voters = core().configuration().voters;
  const auto own = std::ranges::find(voters, id_, &consensus::Member::replica);
  const auto leader = std::ranges::find(voters, core().leader(), &consensus::Member::node);
  const auto distance = own - leader + (own < leader ? std::ssize(voters) : 0);
  log_.tell_in_memory(gate_.mode == Durability::kSemiSync && std::cmp_less_equal(distance, gate_.followers));
}

void Replica::note_in_memory(NodeId follower, const consensus::InMemory& said) {
  if (!leading_ || said.term != leading_term_) return;
  LogIndex& known = in_memory_[follower];
  known = std::max(known, said.index);
  host_.touch(*this);
}

// The batch is committed. Its replies that need more stay behind.
void Replica::keep_back(PendingBatch& batch) {
  const AckGate::Reach reach = gate_.reach(core(), in_memory_);
  PendingBatch kept{.index = batch.index, .proposed_at = batch.proposed_at};
  move_replies(batch.replies, kept.replies, [&](const ParkedReply& parked) {
    return parked.effects && reached_in(reach, durability_of(parked)) < batch.index;
  });
  if (!kept.replies.empty()) kept_back_.push_back(std::move(kept));
}

// They are collected first: the receiver of a reply may send the next command at once.
void Replica::open_gate() {
  if (!leading_ || (pending_.empty() && kept_back_.empty())) return;
  const AckGate::Reach reach = gate_.reach(core(), in_memory_);
  std::vector<ParkedReply> leaving;
  const auto open = [&](PendingBatch& batch) {
    const auto modes =
        static_cast<size_t>(std::ranges::count_if(reach, [&](LogIndex at) { return at >= batch.index; }));
    if (std::exchange(batch.modes_reached, modes) == modes) return;
    const size_t before = leaving.size();
    move_replies(batch.replies, leaving, [&](const ParkedReply& parked) {
      return !parked.after_applied && reached_in(reach, durability_of(parked)) >= batch.index;
    });
    if (leaving.size() > before) answered_index_ = std::max(answered_index_, batch.index);
    if (reached_in(reach, gate_.mode) >= batch.index) passed_batch_ = std::max(passed_batch_, batch.number);
  };
  for (PendingBatch& batch : kept_back_) open(batch);
  while (!kept_back_.empty() && kept_back_.front().replies.empty()) kept_back_.pop_front();
  // Without a lease another leader may exist already, and all these writes would be lost.
  if (core().may_serve(host_.now())) {
    for (PendingBatch& batch : pending_) open(batch);
  }
  for (ParkedReply& parked : leaving) release(parked);
}

void Replica::answer_not_reached(const ParkedReply& parked) {
  host_.metrics().indeterminate.add_owned();
  host_.deliver(parked.target, fmt::format("-INDETERMINATE the durability {} was not reached; the write may have been "
                                           "applied\r\n",
                                           to_string(durability_of(parked))));
}

void Replica::watch_gate() {
  const Instant now = host_.now();
  std::vector<ParkedReply> late;
  for (auto* batches : {&kept_back_, &pending_}) {
    for (PendingBatch& batch : *batches) {
      const Duration waited = now - batch.proposed_at;
      if (waited < gate_.limit(Durability::kAll)) break;
      move_replies(batch.replies, late, [&](const ParkedReply& parked) {
        return parked.effects && !parked.after_applied && waited >= gate_.limit(durability_of(parked));
      });
    }
  }
  for (const ParkedReply& parked : late) answer_not_reached(parked);
  host_.touch(*this);
}

}  // namespace cairn::server
