// What the ReplyGate needs of the replica: the durability of the keyspace, word of followers, and time.
#include <algorithm>
#include <utility>

#include "server/replica/replica.h"

namespace cairn::server {
namespace {
constexpr Duration kTransferPutOffMax = 200 * kMillisecond;
}  // namespace

void Replica::set_gate(const AckGate& gate) {
  if (gate != gate_.rule()) gate_.set_rule(gate);
  log_.pace_replies(is_weak(gate.mode));
  choose_to_tell();
}

// Only as many followers tell as are needed, those next to the leader. If one is away, the disk of another counts.
void Replica::choose_to_tell() {
  const std::vector<consensus::Member>& voters = core().configuration().voters;
  const auto own = std::ranges::find(voters, id_, &consensus::Member::replica);
  const auto leader = std::ranges::find(voters, core().leader(), &consensus::Member::node);
  const auto distance = own - leader + (own < leader ? std::ssize(voters) : 0);
  const AckGate& rule = gate_.rule();
  log_.tell_in_memory(rule.mode == Durability::kSemiSync && std::cmp_less_equal(distance, rule.followers));
}

void Replica::note_in_memory(NodeId follower, const consensus::InMemory& said) {
  if (!leading_ || said.term != leading_term_) return;
  gate_.note_in_memory(follower, said.index);
  host_.touch(*this);
}

// True: open_gate() gives it to the core. Until then the replica takes no commands.
bool Replica::puts_off(const consensus::Transfer& transfer) {
  const Instant at_last = transfer_ ? transfer_->at_last : host_.loop().now() + kTransferPutOffMax;
  transfer_.reset();
  if (host_.loop().now() < at_last && gate_.awaits_copies()) transfer_ = {transfer, at_last};
  return transfer_.has_value();
}

void Replica::open_gate() {
  if (leading_) gate_.open();
  if (transfer_) step(consensus::Transfer(transfer_->input));
}

}  // namespace cairn::server
