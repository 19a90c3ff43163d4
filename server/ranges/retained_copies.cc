#include "server/ranges/retained_copies.h"

#include <fmt/format.h>

#include <algorithm>
#include <tuple>
#include <utility>

#include "consensus/quorum_rule.h"
#include "server/cluster/state/node_state.h"
#include "server/cluster/zones/two_zones.h"
#include "server/commands/index/index_rows.h"
#include "server/ranges/dispensable_copy.h"
#include "server/ranges/ranges.h"
#include "server/replica/commit/shape_entry.h"
#include "server/replica/evaluation/data_entry.h"
#include "server/replica/replica.h"
#include "server/replica/waiting/stored_receipts.h"
#include "storage/rows/write_batch.h"
#include "storage/tablet/tablet.h"
#include "storage/tablet/tablet_store.h"

namespace cairn::server {
namespace {
constexpr Duration kPauseAfterFailedStep = kSecond;
constexpr size_t kBusyIdsMax = 128;  // Each step takes two.

storage::Reshape::Child tablet_with_descriptor(RangeId tablet, const sharding::RangeDescriptor& shape) {
  storage::Reshape::Child child{tablet, {}};
  sharding::encode(child.state, shape);
  return child;
}

std::vector<consensus::Entry> unapplied_entries_of(const Replica& replica) {
  std::vector<consensus::Entry> entries;
  for (LogIndex index = replica.applied().next(); const consensus::Entry* entry = replica.core().held_entry(index);
       index = index.next())
    entries.push_back(*entry);
  return entries;
}

// A recovery commits a survivor's whole log, so a copy gets it too. After a crash, a replica may not know for many of
// its entries that they are committed. Entries behind a split are left out, because they write only one half.
Result<void> apply_entries_to_copy(const std::vector<consensus::Entry>& entries, storage::Tablet& copy) {
  bool has_split = false;
  for (const consensus::Entry& entry : entries) {
    storage::AppliedPosition position = copy.applied();
    if (entry.index <= position.index) continue;
    if (entry.type == consensus::EntryType::kShape) {
      const auto shape = ShapeEntry::decode(entry.payload.view());
      has_split = has_split || !shape || shape->step == ShapeEntry::Step::kSplit;
    }
    const bool writes = entry.type == consensus::EntryType::kData && !has_split;
    const auto data = writes ? DataEntry::decode(entry.payload.view()) : DataEntry();
    if (!data) return Error{ErrorCode::kCorruption, "an entry is malformed"};
    position.index = entry.index;
    position.term = entry.term;
    position.time_ms = data->time_ms != 0 ? data->time_ms : std::max(position.time_ms, entry.time_ms);
    position.version_counter = std::max(position.version_counter, data->version_counter);
    CAIRN_TRY_VOID(copy.apply(position, data->operations));
  }
  return {};
}

// Whether a promotion of the node's zone may have to do without the range's replicas on other nodes.
bool zone_depends_on_node(const TwoZones& zones, const sharding::RangeDescriptor& row, NodeId node,
                          std::string_view zone) {
  if (zones.quotas(row.keyspace_id).of(zone) == 0) return false;
  const auto in_zone = static_cast<size_t>(
      std::ranges::count_if(row.members, [&](const auto& member) { return zones.is_in(member.first, zone); }));
  return row.replica_on(node).value != 0 ? 2 * in_zone <= row.members.size() : in_zone == 0;
}

// Without a quorum, the range cannot send its rows again, and the operator may have to give its other replicas up. This
// node does not count, as it has yet to get the rows: their only sender may turn out to be corrupt when it reads them.
bool others_have_quorum_of(const NodeState& node, const sharding::RangeDescriptor& row) {
  const auto sound = std::ranges::count_if(
      row.members, [&](const auto& member) { return is_other_sound_replica(member.first, row.id, node); });
  return consensus::can_elect_and_accept(static_cast<size_t>(sound), row.members.size(), row.accept_quorum);
}
}  // namespace

bool RetainedCopies::is_source_of(const sharding::RangeDescriptor& row) const {
  return row.made_from.size() == 1 && row.members == sharding::Members{{node_.identity.node, ReplicaId{1}}};
}

Result<void> RetainedCopies::load() {
  for (const RangeId tablet : storage_.store().tablets()) {
    if (!is_copy(tablet)) continue;
    last_id_ = std::max(last_id_, tablet);
    read_descriptor(tablet);
    if (!copies_.contains(tablet)) CAIRN_TRY_VOID(storage_.store().drop(tablet));  // It was never finished.
  }
  return {};
}

void RetainedCopies::read_descriptor(RangeId tablet) {
  copies_.erase(tablet);
  const storage::Tablet* found = storage_.store().find(tablet);
  if (found == nullptr) return;
  if (auto shape = sharding::decode_range_descriptor(descriptor_of_state(found->state())))
    copies_[tablet] = std::move(*shape);
}

// Whether a range that has keys of `shape` from `from_key` on still lacks a replica that could replace them.
bool RetainedCopies::is_needed(const sharding::RangeDescriptor& shape, std::string_view from_key,
                               const Replica* departing) const {
  const Directory& directory = node_.directory;
  const NodeId self = node_.identity.node;
  const std::string& zone = node_.options.zone;
  if (directory.deleted(shape.keyspace_id)) return false;
  // A node without a zone is never a standby, so it makes a copy only for a recovery that may come, or has begun.
  const bool keeps_in_advance = !zone.empty() || departing == nullptr;
  const TwoZones zones(directory);
  const auto* span = directory.range_map().span_at_start(shape);
  // After a restart, the metadata may be too old to know the range, its split, or that it has a standby zone.
  if (span == nullptr) return keeps_in_advance;
  while (span != nullptr && directory.find_range(span->range)->overlaps(shape)) {
    const sharding::RangeDescriptor& row = *directory.find_range(span->range);
    const ReplicaId listed = row.replica_on(self);
    const bool is_outdated =
        row.generation <= shape.generation && listed.value != 0 && listed == shape.replica_on(self);
    const Replica* own = ranges_.find(row.id);
    const bool has_successor = own != nullptr && own != departing && own->applier().sound() &&
                               own->core().configuration().is_voter(self) && own->shape().end_key >= row.end_key;
    const bool is_for_recovery = is_source_of(row) || !others_have_quorum_of(node_, row);
    const bool is_for_zone = keeps_in_advance && (is_outdated || zone_depends_on_node(zones, row, self, zone));
    if (row.end_key > from_key && !has_successor && (is_for_recovery || is_for_zone)) return true;
    span = directory.range_map().span_behind(row);
  }
  return false;
}

bool RetainedCopies::is_copy_of(const sharding::RangeDescriptor& copy, const Replica& replica) const {
  const sharding::RangeDescriptor& shape = replica.shape();
  return copy.id == shape.id && copy.generation == shape.generation &&
         copy.replica_on(node_.identity.node) == shape.replica_on(node_.identity.node);
}

bool RetainedCopies::prepare_to_discard(Replica& replica, std::string_view from_key) {
  const sharding::RangeDescriptor& shape = replica.shape();
  if (from_key >= shape.end_key || replica.convergent() || !replica.applier().sound()) return true;
  if (!node_.directory_loaded) return node_.options.zone.empty();
  if (!is_needed(shape, from_key, &replica)) return true;
  std::vector<consensus::Entry> unapplied = unapplied_entries_of(replica);
  const LogIndex last = unapplied.empty() ? replica.applied() : unapplied.back().index;
  const auto is_complete_copy = [&](const auto& copy) {
    return is_copy_of(copy.second, replica) && !busy_.contains(copy.first) &&
           storage_.store().find(copy.first)->flushed().index >= last;
  };
  if (std::ranges::any_of(copies_, is_complete_copy)) return true;
  if (busy_.contains(shape.id) || busy_.size() >= kBusyIdsMax) return false;
  const RangeId tablet = last_id_ = last_id_.next();
  busy_.insert({shape.id, tablet});
  ranges_.find(kSystemRange)->tablet().flush();  // After a restart, older metadata could call the copy needless.
  replica.tablet().checkpoint(loop_.unless_stopped(
      [this, tablet, shape, unapplied = std::move(unapplied)](Result<storage::Checkpoint> checkpoint) mutable {
        if (!checkpoint) return finish_step({tablet, shape.id}, checkpoint.error());
        install_copy(tablet, shape, *checkpoint, std::move(unapplied));
      }));
  return false;
}

void RetainedCopies::install_copy(RangeId tablet, const sharding::RangeDescriptor& shape,
                                  const storage::Checkpoint& checkpoint, std::vector<consensus::Entry> unapplied) {
  auto finish = loop_.unless_stopped([this, tablet, shape](const Result<void>& result) {
    if (result)
      loop_.note(LogLevel::kInfo, shape.id,
                 fmt::format("a copy of {} is retained for a recovery", sharding::bounds_text(shape)));
    if (!result) (void)storage_.store().drop(tablet);  // Each attempt begins with a new tablet.
    finish_step({tablet, shape.id}, result);
  });
  auto complete = [this, tablet, shape, finish, unapplied = std::move(unapplied),
                   dir = checkpoint.dir](Result<void> result) mutable {
    storage_.store().remove_snapshot(dir);
    if (result) result = apply_entries_to_copy(unapplied, *storage_.store().find(tablet));
    if (!result) return finish(result);
    // This flushes the copy and stores its descriptor. It drops the rows behind the keys, such as open transactions.
    storage_.store().reshape({{tablet}, shape.end_key, {tablet_with_descriptor(tablet, shape)}, {}}, finish);
  };
  storage_.store().install_checked(tablet, checkpoint.dir, checkpoint.manifest, checkpoint.position, checkpoint.rows,
                                   loop_.unless_stopped(std::move(complete)));
}

// Each step is one edit of the manifest, and is chosen anew from the copies that exist. So a restart may come between
// any two.
Result<void> RetainedCopies::create_replica(const sharding::RangeDescriptor& row) {
  if (busy_.contains(row.id) || busy_.size() >= kBusyIdsMax) return {};
  // An outdated replica with these keys is about to be removed or narrowed, and leaves a copy then.
  const auto has_its_keys = [&](const auto& local) {
    return !local.second->blank() && local.second->shape().overlaps(row);
  };
  if (std::ranges::any_of(ranges_.all(), has_its_keys)) return {};
  std::tuple<uint64_t, LogIndex, RangeId> newest;
  for (const auto& [tablet, copy] : copies_) {
    if (!copy.overlaps(row)) continue;
    if (busy_.contains(tablet)) return {};
    if (copy.start_key <= row.start_key && copy.end_key >= row.end_key)
      newest = std::max(newest, {copy.generation, storage_.store().find(tablet)->applied().index, tablet});
  }
  const RangeId tablet = std::get<RangeId>(newest);
  if (!is_copy(tablet)) {
    CAIRN_TRY_VOID(storage_.store().create(last_id_ = last_id_.next()));
    loop_.note(LogLevel::kError, row.id, "the range begins empty, because its retained copy is corrupt or gone");
    turn_into_replica(last_id_, row);
  } else if (copies_.at(tablet).start_key < row.start_key) {
    cut_copy(tablet, row.first_slot, row.start_key);
  } else if (copies_.at(tablet).end_key > row.end_key) {
    cut_copy(tablet, row.last_slot + 1, row.end_key);
  } else {
    turn_into_replica(tablet, row);
  }
  return {};
}

// Makes two copies of one. The second begins at `key`, which is the start of `slot` unless the keyspace is ordered.
void RetainedCopies::cut_copy(RangeId tablet, uint32_t slot, const std::string& key) {
  sharding::RangeDescriptor left = copies_.at(tablet);
  left.order = {};
  sharding::RangeDescriptor right = left;
  left.end_key = right.start_key = key;
  const RangeId second = last_id_ = last_id_.next();
  busy_.insert({tablet, second});
  if (!is_ordered(left.keyspace_id)) {
    // As in a split, the index segment that has slots on both sides is dropped, and built again.
    if (left.index_version != 0 && slot % indexing::kSegmentSlots != 0) {
      storage::WriteBatch batch;
      batch.remove_prefix(indexing::Segment(left.keyspace_id, left, slot).prefix_of_all_rows());
      storage::Tablet& rows = *storage_.store().find(tablet);
      storage::AppliedPosition next = rows.applied();
      next.index = next.index.next();
      if (const auto applied = rows.apply(next, batch.bytes()); !applied) return finish_step({tablet, second}, applied);
    }
    left.last_slot = slot - 1;
    right.first_slot = slot;
  }
  storage_.store().reshape(
      {{tablet}, key, {tablet_with_descriptor(tablet, left), tablet_with_descriptor(second, right)}, {}},
      loop_.unless_stopped([this, tablet, second](const Result<void>& result) {
        finish_step({tablet, second}, result);
      }));
}

void RetainedCopies::turn_into_replica(RangeId tablet, sharding::RangeDescriptor row) {
  const storage::AppliedPosition& applied = storage_.store().find(tablet)->applied();
  row.serial = 0;  // An order that the range has got meanwhile goes through its log.
  row.order = {};
  row.joining.clear();
  row.begins_at = applied.index.next();
  row.begins_term = applied.term.next();
  busy_.insert({tablet, row.id});
  ranges_.record_descriptor_in_log(row);
  storage_.when_log_durable(loop_.unless_stopped([this, tablet, row] {
    const storage::AppliedPosition at{row.begins_at, row.begins_term};
    storage_.store().reshape({{tablet}, row.end_key, {tablet_with_descriptor(row.id, row)}, at},
                             loop_.unless_stopped([this, tablet, row](const Result<void>& result) {
                               if (result) ranges_.add_from_split_or_merge(row, Ranges::Birth::kCampaigns);
                               finish_step({tablet, row.id}, result);
                             }));
  }));
}

// `ids` are those that the step has made busy, and the first is that of a copy.
void RetainedCopies::finish_step(std::vector<RangeId> ids, const Result<void>& result) {
  for (const RangeId id : ids) {
    if (is_copy(id)) read_descriptor(id);
  }
  if (!result) {
    loop_.note(LogLevel::kWarn, "a retained copy could not be made or used: " + to_string(result.error()));
    if (result.error().code == ErrorCode::kCorruption) copies_.erase(ids.front());
    // If this fails, the next start drops the tablet.
    if (!copies_.contains(ids.front())) (void)storage_.store().drop(ids.front());
  }
  const auto release = [this, ids] {
    for (const RangeId id : ids) busy_.erase(id);
    ranges_.rebuild_map_and_reconcile_later();
  };
  result ? release() : void(loop_.run_after(kPauseAfterFailedStep, release));
}

// A range that is made from a corrupt copy would serve nothing, so a recovery must not count on it.
void RetainedCopies::drop_corrupt_copy(RangeId tablet, const Error& error) {
  if (!copies_.contains(tablet) || busy_.contains(tablet)) return;
  loop_.note(LogLevel::kError, copies_.at(tablet).id, "its retained copy is removed: " + to_string(error));
  copies_.erase(tablet);
  (void)storage_.store().drop(tablet);  // If this fails, a scrub after the next start finds the copy again.
}

uint64_t RetainedCopies::bytes() const {
  uint64_t sum = 0;
  for (const auto& [tablet, copy] : copies_) {
    if (const storage::Tablet* rows = storage_.store().find(tablet)) sum += rows->stats().sstable_bytes;
  }
  return sum;
}

std::optional<uint64_t> RetainedCopies::complete_until_ms(const sharding::RangeDescriptor& row) const {
  uint64_t until_ms = UINT64_MAX;
  for (std::string_view key = row.start_key; key < row.end_key;) {
    std::optional<std::pair<uint64_t, std::string_view>> newest;  // The time and the end of a copy that has `key`.
    for (const auto& [tablet, copy] : copies_) {
      const storage::Tablet* rows = storage_.store().find(tablet);
      if (rows != nullptr && copy.overlaps(row) && copy.start_key <= key && key < copy.end_key)
        newest = std::max(newest, {{rows->applied().time_ms, copy.end_key}});
    }
    if (!newest) return std::nullopt;
    until_ms = std::min(until_ms, newest->first);
    key = newest->second;
  }
  return until_ms;
}

void RetainedCopies::on_quorums_changed() {
  if (!copies_.empty()) ranges_.rebuild_map_and_reconcile_later();
}

Result<void> RetainedCopies::drop_needless_copies() {
  std::vector<RangeId> needless;
  for (const auto& [tablet, copy] : copies_) {
    const Replica* original = ranges_.find(copy.id);
    const bool awaits_discard = original != nullptr && is_copy_of(copy, *original);
    if (!busy_.contains(tablet) && !awaits_discard && !is_needed(copy, {}, nullptr)) needless.push_back(tablet);
  }
  if (needless.empty()) return {};
  CAIRN_TRY_VOID(storage_.store().drop_all(needless));
  for (const RangeId tablet : needless) {
    loop_.note(LogLevel::kInfo, copies_.at(tablet).id, "its retained copy is removed");
    copies_.erase(tablet);
  }
  return {};
}

}  // namespace cairn::server
