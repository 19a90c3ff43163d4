#include "server/node/data_plane/write_admission.h"

#include <algorithm>
#include <functional>
#include <utility>
#include <vector>

#include "base/plant.h"
#include "server/cluster/state/data_plane_metrics.h"
#include "server/cluster/state/node_state.h"
#include "server/coordination/cache/size_limits.h"
#include "server/replica/commit/feed_queue.h"
#include "server/replica/commit/needed_copies.h"
#include "server/replica/replica.h"
#include "storage/log/shared_log.h"
#include "storage/tablet/tablet_store.h"

namespace cairn::server {
namespace {
constexpr uint64_t kRoomForVotes = 128U << 10;
constexpr uint64_t kLogBlockBytes = 4U << 10;  // The minimum log space that a write uses.
constexpr Duration kTrickleBurst = 250 * kMillisecond;
constexpr uint64_t kEntriesUnderWay = 64;  // A follower that lacks at most this many entries counts as caught up.
constexpr Duration kFullDiskHeardAfter = 500 * kMillisecond;

// A disk account sees a write only when the log stores it. A burst could use up the reserve before that.
bool must_wait(const FullDisks& full, const DiskRoom& followers, uint64_t bytes, RoomShare::Uncommitted uncommitted) {
  uncommitted.ranges = std::max<uint64_t>(uncommitted.ranges, 1);
  return full.deletions == DeletionRoom::kComing ||
         RoomShare({.writes = std::min(full.room.writes, followers.writes)}, full.nodes).must_wait(bytes, uncommitted);
}

// A voter that cannot store an entry stays behind it until a snapshot fits, and the next failure would stop the range.
// A voter with a full disk is left behind anyway.
bool would_strand_voter(const NodeState& node, const Replica& leader, const EntryDemand& entry, Instant now) {
  if (entry.kind == EntryDemand::Kind::kStages || CAIRN_PLANTED("follower-room-ignored")) return false;
  return std::ranges::any_of(leader.core().configuration().voters, [&](const consensus::Member& voter) {
    return voter.node != node.identity.node && entry.bytes > node.full.room_of(voter.node).entry_bytes_max() &&
           node.peer(voter.node).reachable && node.has_room(voter.node, now);
  });
}
}  // namespace

bool can_catch_up_from_log(const Replica& leader, const consensus::PeerStatus& peer) {
  return !peer.snapshotting && peer.match.next() >= leader.core().first_index();
}

bool WriteAdmission::has_memtable_capacity() const { return storage_.store().has_memory(); }

double WriteAdmission::write_delay() const {
  return storage::write_delay_ns_per_byte(storage_.store().write_pressure());
}

bool WriteAdmission::has_memory_for_large_write() const {
  uint64_t pending = 0;
  bool writes_chunks = false;
  for (const auto& [range, replica] : ranges_.all()) {
    const Replica::Backlog backlog = replica->backlog();
    pending += backlog.pending_bytes;
    writes_chunks = writes_chunks || backlog.writes_chunks;
  }
  // Allow one large write even above the memtable budget. Otherwise the writes of ranges that other nodes lead could
  // starve it.
  const bool turn = storage_.store().memtable_bytes() < node_.options.store.memtable_budget_bytes || !writes_chunks;
  return turn && pending < node_.options.large_pending_bytes;
}

bool WriteAdmission::has_room() const {
  return storage_.log().has_room() && storage_.store().has_room() && !node_.full.account;
}

DeletionRoom WriteAdmission::deletion_room() const { return node_.full.deletions; }

bool WriteAdmission::has_ample_room(uint64_t bytes) const {
  const FullDisks& full = node_.full;
  return full.deletions != DeletionRoom::kComing &&
         RoomShare::is_ample(std::min(full.room.writes, full.least_peer_room), full.nodes,
                             counters_.replica.pending_bytes + bytes);
}

// The open batch does not count as uncommitted here, because it may hold nothing but this entry.
EntryVerdict WriteAdmission::admit_by_size(const Replica& leader, const EntryDemand& entry) const {
  const DiskRoom followers = room_of_needed_followers(leader);
  // While the reserve for deletions lasts, one of them may be as large as any entry, for it waits until little else is
  // uncommitted. The room of followers needs a margin, since their reports may be off by an eighth.
  const bool may_be_large = entry.kind == EntryDemand::Kind::kDeletes && node_.full.deletions != DeletionRoom::kSpent;
  const auto exceeds = [&](const DiskRoom& room, uint64_t large_bytes_max) {
    return may_be_large ? entry.bytes > large_bytes_max : RoomShare(room, node_.full.nodes).is_too_large(entry);
  };
  if (exceeds(node_.full.room, node_.full.room.entry_bytes_max())) return {.refusal = StorageRefusal::kOwnDisk};
  if (exceeds(followers, followers.entry_bytes_max() / 5 * 4) || would_strand_voter(node_, leader, entry, loop_.now()))
    return {.refusal = StorageRefusal::kOtherDisks};
  return {.waits = must_wait(node_.full, followers, entry.bytes,
                             {counters_.replica.pending_bytes, leader.backlog().pending_bytes, ranges_.all().size()})};
}

bool WriteAdmission::must_wait_for_disk(const Replica& leader, uint64_t bytes) const {
  const uint64_t of_range = leader.has_unproposed() ? 1 : leader.backlog().pending_bytes;
  return must_wait(node_.full, room_of_needed_followers(leader), bytes,
                   {counters_.replica.pending_bytes, of_range, ranges_.all().size()});
}

// Returns the room that enough followers for a commit have, so that one small disk of three limits nothing. Followers
// that are down or corrupt count only if the others are too few, because the entry would then wait for their return.
DiskRoom WriteAdmission::room_of_needed_followers(const Replica& leader) const {
  const auto& voters = leader.core().configuration().voters;
  const size_t needed = needed_copies(voters.size(), leader.shape().accept_quorum) - 1;
  if (needed == 0 || CAIRN_PLANTED("follower-room-ignored")) return {};
  const auto is_follower = [&](const consensus::Member& voter) { return voter.node != node_.identity.node; };
  const auto serves = [&](const consensus::Member& voter) {
    return is_follower(voter) && node_.peer(voter.node).reachable && !node_.is_damaged(voter.node, leader.range());
  };
  const bool enough_serve = static_cast<size_t>(std::ranges::count_if(voters, serves)) >= needed;
  std::vector<DiskRoom> rooms;
  for (const consensus::Member& voter : voters) {
    if (enough_serve ? serves(voter) : is_follower(voter)) rooms.push_back(node_.full.room_of(voter.node));
  }
  const auto least_needed = [&](uint64_t DiskRoom::*part) {
    std::ranges::sort(rooms, std::greater(), part);
    return rooms.at(needed - 1).*part;
  };
  return {least_needed(&DiskRoom::writes), least_needed(&DiskRoom::deletions)};
}

void WriteAdmission::resume_held_writes() {
  if (!has_memtable_capacity() && has_room()) return;
  // Rotate the starting range, because the first ranges use up what the rate limit allows.
  const std::vector<Replica*> replicas = ranges_.replicas_to_tick(resumed_first_);
  for (Replica* replica : replicas) replica->resume_held();
  if (!replicas.empty()) resumed_first_ = replicas.front()->range();
}

double WriteAdmission::follower_write_delay(const Replica& replica) const {
  if (!node_.follower_pressure.any_lags()) return 0;
  const auto& voters = replica.core().configuration().voters;
  return node_.follower_pressure.delay(voters, node_.identity.node,
                                       needed_copies(voters.size(), replica.shape().accept_quorum));
}

// Lagging local flushes throttle all ranges together. Lagging flushes on followers throttle each range separately.
bool WriteAdmission::admit_or_hold_writes(Replica& replica) {
  if (replica.retention().cache.limited && !size_limits_.admit_or_hold_writes(replica)) [[unlikely]]
    return false;
  if (!replica.shape().feed.empty()) [[unlikely]] {
    if (const FeedQueue* feed = replica.backlog().feed; feed != nullptr && feed->holds_writes()) return false;
  }
  if (!has_memtable_capacity()) {
    if (!std::exchange(memory_stalled_, true)) counters_.memory_stalls.add_owned();
    return false;
  }
  memory_stalled_ = false;
  const double own = write_delay(), followers = follower_write_delay(replica);
  if (own <= 0 && followers <= 0) return true;  // the usual case, without a look at the clock
  const Duration own_wait = pacer_.wait(own, loop_.now());
  const Duration follower_wait = replica.pacer().wait(followers, loop_.now());
  const Duration wait = std::max(own_wait, follower_wait);
  if (wait == 0) return true;
  if (pacing_) return false;
  pacing_ = true;
  counters_.pace_waits[follower_wait > own_wait ? 1 : 0].record_owned(wait);
  loop_.run_after(wait, [this] {
    pacing_ = false;
    resume_held_writes();
  });
  return false;
}

void WriteAdmission::wrote(Replica& replica, size_t bytes) {
  if (replica.retention().cache.limited) [[unlikely]]
    size_limits_.record_written_bytes(replica, bytes);
  if (const double delay = write_delay(); delay > 0) pacer_.wrote(bytes, delay, loop_.now());
  if (const double delay = follower_write_delay(replica); delay > 0) replica.pacer().wrote(bytes, delay, loop_.now());
}

// Enough voters can be reached and have room, so the range may do without this node.
bool WriteAdmission::has_quorum_without_self(const Replica& replica) const {
  const auto& voters = replica.core().configuration().voters;
  const auto serves = [&](const consensus::Member& voter) {
    return node_.peer(voter.node).reachable && node_.has_room(voter.node, loop_.now()) &&
           !node_.is_damaged(voter.node, replica.range());
  };
  return static_cast<size_t>(std::ranges::count_if(voters, serves)) >=
         needed_copies(voters.size(), replica.shape().accept_quorum);
}

// Only the leader knows which followers keep up. If its quorum needs followers with full disks, it sends entries to
// those that are least behind.
bool WriteAdmission::should_skip_append_to_full_disk(RangeId range, NodeId to,
                                                     const consensus::Message& message) const {
  const auto* append = std::get_if<consensus::AppendRequest>(&message);
  if (append == nullptr || append->entries.empty() || range == kSystemRange) return false;
  const uint64_t first_bytes = append->entries.front().payload.size();
  if (2 * first_bytes > node_.full.least_peer_room && first_bytes > node_.full.room_of(to).entry_bytes_max() &&
      !CAIRN_PLANTED("follower-room-ignored"))
    return true;
  if (!node_.full.any_log) return false;
  const auto is_full = [&](NodeId node) { return FullDisks::holds(node_.full.logs, node, loop_.now()); };
  const Replica* replica = ranges_.find(range);
  if (!is_full(to) || replica == nullptr) return false;
  const consensus::Status status = replica->core().status();
  uint64_t own_match = 0;
  for (const consensus::PeerStatus& peer : status.peers)
    own_match = peer.member.node == to ? peer.match.value : own_match;
  const auto stands_in = [&](const consensus::PeerStatus& peer) {
    const NodeId node = peer.member.node;
    return peer.voter && node != to && node_.peer(node).reachable && can_catch_up_from_log(*replica, peer) &&
           !node_.is_damaged(node, range) && (!is_full(node) || peer.match.value > own_match + kEntriesUnderWay);
  };
  const auto copies = static_cast<size_t>(std::ranges::count_if(status.peers, stands_in)) + 1;
  return copies >= needed_copies(replica->core().configuration().voters.size(), replica->shape().accept_quorum);
}

// A leader keeps to the room of the followers that it needs. The others protect themselves here.
size_t WriteAdmission::count_storable_entries(const std::vector<consensus::Entry>& entries) {
  const storage::SharedLog& log = storage_.log();
  if (log.durable().value >= unstored_.older_end)
    unstored_ = {.older = log.durable() == log.end() ? 0 : unstored_.newer, .older_end = log.end().value};
  if (CAIRN_PLANTED("follower-room-ignored")) return entries.size();
  uint64_t bytes = unstored_.older + unstored_.newer;
  size_t count = 0;
  for (const consensus::Entry& entry : entries) {
    const uint64_t bytes_max = bytes == 0 ? node_.full.room.entry_bytes_max() : node_.full.room.writes / 2;
    if ((bytes += entry.payload.size()) > bytes_max) break;
    ++count;
  }
  return count;
}

bool WriteAdmission::has_space_for_append(const Replica& replica, consensus::AppendRequest& append) {
  append.entries.resize(count_storable_entries(append.entries));
  uint64_t bytes = 0;
  for (const consensus::Entry& entry : append.entries) bytes += entry.payload.size();
  if (append.entries.empty() || !accepts_append(replica, bytes)) return false;
  unstored_.newer += bytes;
  return true;
}

// A full log still has a quarter of a segment free. That is reserved for entries that cannot commit without this
// replica, and its last part for votes.
bool WriteAdmission::accepts_append(const Replica& replica, uint64_t bytes) {
  if (!has_memtable_capacity()) return false;
  const storage::SharedLog& log = storage_.log();
  const bool log_has_room = log.has_room();
  if (log_has_room && (!node_.full.account || replica.range() == kSystemRange)) return true;
  // Leaders that have heard of the full disk send only what they need.
  const bool is_news = loop_.now() < node_.full.account_since + kFullDiskHeardAfter;
  if ((!log_has_room || is_news) && has_quorum_without_self(replica)) return false;
  if (!log_has_room && kRoomForVotes + bytes > log.room_bytes()) return false;
  return node_.full.deletions == DeletionRoom::kLeft || admit_at_limited_rate(bytes);
}

// Rate-limits a follower that has used up its disk space for deletions to one log segment per second. Its flushes and
// compactions keep up with that, and its leader can still commit.
bool WriteAdmission::admit_at_limited_rate(uint64_t bytes) {
  const Instant now = loop_.now();
  if (trickled_until_ > now + kTrickleBurst) return false;
  const Duration cost = std::max(bytes, kLogBlockBytes) * kSecond / node_.options.log.first_segment_bytes;
  trickled_until_ = std::max(trickled_until_, now) + std::min(cost, kSecond);
  return true;
}

}  // namespace cairn::server
