#include "server/ranges/full_followers.h"

#include "base/assert.h"
#include "server/cluster/state/node_state.h"
#include "server/commands/transaction.h"
#include "server/ranges/node_storage.h"
#include "server/ranges/ranges.h"
#include "server/ranges/snapshots.h"
#include "server/replica/replica.h"
#include "storage/tablet/store_space.h"
#include "storage/tablet/tablet.h"
#include "storage/tablet/tablet_store.h"

namespace cairn::server {
namespace {
constexpr Duration kFollowerLookEvery = 100 * kMillisecond, kFollowerLookPausePerReplica = kMillisecond;
constexpr uint64_t kRoomForAnyEntry = 4 * kOwnEntryMax.bytes;

// A follower that is not full still cannot catch up from the log if the next entry is too large for its disk.
bool lacks_room_for_next_entry(const NodeState& node, const Replica& leader, const consensus::PeerStatus& peer) {
  const consensus::Entry* next = leader.core().held_entry(peer.match.next());
  return next != nullptr && node.peer(peer.member.node).reachable &&
         next->payload.size() > node.full.room_of(peer.member.node).entry_bytes_max();
}
}  // namespace

bool FullFollowers::is_disk_full(const Key& key, Instant now) const {
  const auto [range, node] = key;
  return node_.peer(node).reachable &&
         (FullDisks::holds(node_.full.logs, node, now) || snapshots_.was_refused_for_room(range, node));
}

void FullFollowers::tick(Instant now) {
  if (!node_.full.any_log && !snapshots_.any_failed() && node_.full.least_peer_room >= kRoomForAnyEntry)
    return copies_.clear();
  if (now < look_at_) return;
  look_at_ = now + kFollowerLookEvery + ranges_.all().size() * kFollowerLookPausePerReplica;
  std::map<Key, StaleCopy> before = std::exchange(copies_, {});
  for (const auto& [range, replica] : ranges_.all()) {
    if (range == kSystemRange || replica->convergent() || !replica->leads()) continue;
    for (const consensus::PeerStatus& peer : replica->core().status().peers) {
      const Key key{range, peer.member.node};
      if (peer.voter && (is_disk_full(key, now) || lacks_room_for_next_entry(node_, *replica, peer)))
        prepare_or_offer_snapshot(*replica, peer, copies_[key] = before[key], now);
    }
  }
}

// Invariant: the leader has applied an entry that the follower lacks before it offers a snapshot. So a majority without
// the follower has in its logs all that the follower has applied.
void FullFollowers::prepare_or_offer_snapshot(Replica& replica, const consensus::PeerStatus& peer, StaleCopy& copy,
                                              Instant now) {
  const Key key{replica.range(), peer.member.node};
  if (compacting_ == key.first || snapshots_.is_under_way(key.first, key.second)) return;
  storage::Tablet& tablet = replica.tablet();
  if (peer.match >= tablet.applied().index && !node_.is_damaged(key.second, key.first))
    snapshots_.forget_refused_bytes(key.first, key.second);
  const storage::TabletStats stats = tablet.stats();
  const StaleCopy::Facts facts{.now = now,
                               .match = peer.match,
                               .applied = tablet.applied().index,
                               .flushed = tablet.flushed().index,
                               .bytes = stats.sstable_bytes,
                               .live_bytes = stats.amplification.live_bytes,
                               .refused_bytes = snapshots_.refused_bytes(key.first, key.second)};
  switch (copy.choose_next_step(facts)) {
    case StaleCopy::Step::kWait: return;
    case StaleCopy::Step::kFlush: return tablet.flush();
    case StaleCopy::Step::kOffer:
      CAIRN_ASSERT_MSG(facts.match < facts.applied, "a follower that lacks nothing is offered no snapshot");
      if (snapshots_.offer(replica, {peer.member.node, peer.member.replica})) copy.record_snapshot_offer(facts);
      return;
    case StaleCopy::Step::kCompact:
      if (compacting_ || storage_.store().space().reclaims()) return;
      compacting_ = key.first;
      return tablet.compact(loop_.unless_stopped([this, key, facts](const Result<void>& result) {
        compacting_.reset();
        if (const auto found = copies_.find(key); found != copies_.end())
          found->second.record_compaction_result(facts, result.has_value(), loop_.now());
      }));
  }
}

}  // namespace cairn::server
