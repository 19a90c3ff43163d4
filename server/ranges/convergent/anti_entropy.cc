// Schedules the comparisons between replicas, and decides when a new replica has all data (is filled). The comparison
// itself is in anti_entropy_session.cc.
#include "server/ranges/convergent/anti_entropy.h"

#include <algorithm>

#include "base/assert.h"
#include "base/plant.h"
#include "server/replica/replica.h"

namespace cairn::server {
namespace {
using consensus::ReplicaSet;

constexpr size_t kSessionsMax = 4;
// A difference is checked again after this time, by which a write in flight has arrived.
constexpr Duration kSecondLook = 2 * kSecond;
constexpr Duration kQuietLook = 10 * kSecond;
constexpr Duration kFillRoundPause = 100 * kMillisecond;
// A new replica waits this long for all others, even if a majority would be enough.
constexpr Duration kWaitsForAll = 10 * kSecond;
}  // namespace

bool AntiEntropy::has_synced_for_epoch(RangeId range, uint64_t epoch) const {
  const auto known = known_.find(range);
  return known != known_.end() && known->second.copied_epoch == epoch;
}

bool AntiEntropy::is_filling(const ConvergentRange& range, const Known& known) const {
  const bool copies =
      ReplicaSet::has(range.replicas.next, exchange_.own_node_id()) && known.copied_epoch != known.epoch;
  return copies || !range.copy->filled();
}

NodeId AntiEntropy::awaited_unreachable_source(const ConvergentRange& range) const {
  const auto known = known_.find(range.id);
  if (known == known_.end() || !range.copy || !is_filling(range, known->second)) return {};
  NodeId awaited;
  for (const NodeId node : range.replicas.present) {
    if (node == exchange_.own_node_id() || known->second.fetched.contains(node)) continue;
    if (exchange_.can_reach(node)) return {};  // The replica still has other work.
    if (!ranges_.is_considered_lost(range, node)) awaited = node;
  }
  return has_synced_from_enough_peers(range, known->second) ? NodeId{} : awaited;
}

bool AntiEntropy::is_peer_in_initial_sync(RangeId range, NodeId peer) const {
  const auto known = known_.find(range);
  if (known == known_.end()) return false;
  const auto other = known->second.peers.find(peer);
  return other != known->second.peers.end() && !other->second.filled;
}

bool AntiEntropy::has_compared_continuously_for(RangeId range, NodeId peer, Duration time) const {
  const auto known = known_.find(range);
  if (known == known_.end()) return false;
  const auto other = known->second.peers.find(peer);
  return other != known->second.peers.end() && other->second.first_compared != kNever && exchange_.can_reach(peer) &&
         other->second.last_compared >= other->second.first_compared + time;
}

void AntiEntropy::schedule_immediate_comparisons(NodeId peer) {
  for (auto& [id, known] : known_) {
    const auto other = known.peers.find(peer);
    if (other == known.peers.end()) continue;
    other->second.next_at = 0;
    other->second.first_compared = kNever;
  }
}

void AntiEntropy::start_due_comparisons() {
  std::vector<RangeId> ids(ranges_.local().begin(), ranges_.local().end());
  std::ranges::rotate(ids, std::ranges::upper_bound(ids, attended_));
  for (const RangeId id : ids) {
    ConvergentRange* range = ranges_.find_and_refresh(id);
    if (range != nullptr && range->copy && range->copy->surveyed() && !range->retired) start_due_comparison(*range);
  }
}

void AntiEntropy::start_due_comparison(ConvergentRange& range) {
  Known& known = known_[range.id];
  const bool follows_restore = range.copy->may_lack_restored_rows() && range.copy->replica().retention().import == 0;
  const LogIndex restore = follows_restore ? range.copy->fence_index() : known.restore;
  if (known.actor != range.copy->actor() || known.epoch != range.replicas.epoch || known.restore != restore) {
    known.restore = restore;
    known.actor = range.copy->actor();
    known.epoch = range.replicas.epoch;
    known.fetched.clear();
    known.since = loop_.now();
    for (auto& [node, peer] : known.peers) peer.next_at = 0;
  }
  const bool fills = is_filling(range, known);
  if (fills && has_synced_from_enough_peers(range, known)) return finish_initial_sync(range, known);
  // Compare with one peer at a time. After the first has been merged, the next differs in few leaves.
  const auto busy = [](const auto& peer) { return peer.second.busy; };
  if (std::ranges::any_of(known.peers, busy)) return;
  if (follows_restore && has_fetched_restored_rows(range, known)) return range.copy->mark_restore_synced(restore);
  if (sessions_ >= kSessionsMax) return;
  for (const NodeId node : range.replicas.present) {
    const bool thorough = (fills || follows_restore) && !known.fetched.contains(node);
    if (node != exchange_.own_node_id() && exchange_.can_reach(node) && loop_.now() >= known.peers[node].next_at)
      return compare_with_peer(range, node, thorough);
  }
}

void AntiEntropy::compare_with_peer(ConvergentRange& range, NodeId node, bool thorough) {
  known_[range.id].peers[node].busy = true;
  attended_ = range.id;
  ++sessions_;
  start_comparison_session(
      range.id, node, thorough,
      [this, id = range.id, node, thorough, actor = range.copy->actor(), epoch = range.replicas.epoch,
       restore = known_[range.id].restore](bool ok, bool filled) {
        CAIRN_ASSERT_MSG(sessions_ > 0, "each comparison ends once");
        --sessions_;
        const auto known = known_.find(id);
        const ConvergentReplica* copy = ranges_.local_replica_of(id);
        if (known == known_.end() || copy == nullptr) return;
        Peer& peer = known->second.peers[node];
        peer.busy = false;
        if (ok) peer.filled = filled;
        peer.last_compared = loop_.now();
        peer.first_compared = ok ? std::min(peer.first_compared, loop_.now()) : kNever;
        if (ok && thorough && known->second.actor == actor && known->second.epoch == epoch &&
            known->second.restore == restore)
          known->second.fetched[node] = filled;
        const bool quiet = ok && filled && !peer.suspects && peer.agreed_root == copy->tree().root();
        peer.agreed_root = copy->tree().root();
        peer.next_at = loop_.now() + (!ok && thorough ? kFillRoundPause : quiet ? kQuietLook : kSecondLook);
        if (ok && thorough) loop_.run_after(0, [this] { start_due_comparisons(); });
      });
}

// A new replica has all acknowledged writes once its sources overlap every majority of the current replicas. If the
// keyspace accepts writes on a minority, it has to fetch from all of them.
bool AntiEntropy::has_synced_from_enough_peers(const ConvergentRange& range, const Known& known) const {
  if (CAIRN_PLANTED("filled-at-once")) return true;
  const ReplicaSet& replicas = range.replicas;
  if (replicas.moving() && 2 * range.copy->descriptor_serial() < replicas.epoch) return false;
  size_t filled = 0;
  bool all = true, all_reached = true;
  for (const NodeId node : replicas.present) {
    const auto fetched = known.fetched.find(node);
    if (node == exchange_.own_node_id()) {
      filled += range.copy->filled() ? 1 : 0;
    } else if (fetched != known.fetched.end()) {
      filled += fetched->second ? 1 : 0;
    } else if (exchange_.can_reach(node) || !ranges_.is_considered_lost(range, node)) {
      all = false;
      all_reached = all_reached && !exchange_.can_reach(node);
    }
  }
  const bool meets_majorities = 2 * filled >= replicas.present.size() && !range.allows_minority_writes();
  return all || (meets_majorities && (all_reached || loop_.now() >= known.since + kWaitsForAll));
}

// A restore writes to a majority, so only a majority has all its rows, even if the other replicas are lost. Meanwhile
// reads may need every replica, so one that can be reached but keeps failing is not awaited for long.
bool AntiEntropy::has_fetched_restored_rows(const ConvergentRange& range, const Known& known) const {
  const std::vector<NodeId>& present = range.replicas.present;
  if (2 * (known.fetched.size() + 1) <= present.size()) return false;
  return has_synced_from_enough_peers(range, known) ||
         (loop_.now() >= known.since + kWaitsForAll &&
          std::ranges::all_of(present, [this](NodeId node) { return exchange_.can_reach(node); }));
}

void AntiEntropy::finish_initial_sync(ConvergentRange& range, Known& known) {
  if (std::exchange(known.concluding, true)) return;
  if (!range.copy->filled()) {
    loop_.note(LogLevel::kInfo, range.id, "the replica has received all data");
    ranges_.record_protocol_event(range.id, {EventKind::kFilled});
  }
  range.copy->mark_initial_sync_done([this, id = range.id, epoch = known.epoch](std::string_view error) {
    const auto still = known_.find(id);
    if (still == known_.end()) return;
    still->second.concluding = false;
    if (error.empty()) still->second.copied_epoch = epoch;
    ranges_.nodes_changed();
  });
}

}  // namespace cairn::server
