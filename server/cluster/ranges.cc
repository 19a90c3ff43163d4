// How replicas come into being: from the log and the manifest when the node starts, else as group 0 says.
#include "server/cluster/ranges.h"

#include <fmt/format.h>

#include <algorithm>
#include <set>

#include "server/cluster/shard.h"
#include "server/replica/replica.h"
#include "storage/log/shared_log.h"
#include "storage/tablet/tablet.h"
#include "storage/tablet/tablet_store.h"

namespace cairn::server {

using storage::join_path;

namespace {
std::string encoded(const sharding::RangeDescriptor& range) {
  std::string out;
  sharding::encode(out, range);
  return out;
}
// The log has lost what this replica had acknowledged. It goes on behind what the tablet has, and its leader decides
// when it counts again.
void begin_suspect(storage::SharedLog& log, RangeId range, const storage::AppliedPosition& position,
                   consensus::RecoveredState& state) {
  state.suspect = true;
  state.entries.clear();
  state.hard_state = {};
  log.suspect(range);
  if (position.index <= state.start_index) return;
  state.start_index = state.applied = position.index;
  state.start_term = position.term;
  state.time_ms = position.time_ms;
  log.compact_to(range, {position.index, position.term, state.start_configuration.encode()});
}
}  // namespace

Ranges::Ranges(Shard& shard, const NodeState& node) : shard_(shard), node_(node) {}
Ranges::~Ranges() = default;

Replica* Ranges::find(RangeId range) const {
  const auto found = replicas_.find(range);
  return found == replicas_.end() ? nullptr : found->second.get();
}

ReplicaId Ranges::replica_id(RangeId range, NodeId node) const {
  if (const Replica* replica = find(range)) {
    if (const auto* member = replica->core().configuration().find(node)) {
      if (member->replica.value != 0) return member->replica;
    }
  }
  const auto heard = heard_.find({range, node});
  return heard == heard_.end() ? ReplicaId{} : heard->second;
}

Replica* Ranges::addressed(NodeId from, const ConsensusFrame& frame) {
  Replica* replica = find(frame.range);
  if (replica == nullptr || replica->id() != frame.to) return nullptr;
  const auto* member = replica->core().configuration().find(from);
  if (member != nullptr && member->replica != frame.from) return nullptr;
  if (member == nullptr) heard_[{frame.range, from}] = frame.from;
  return replica;
}

// The end came between the snapshot's mark in the log and the manifest's edit. If the snapshot is damaged or gone, the
// log still is what it was, but the state it begins with is missing: the replica is damaged, and asks for another one.
Result<void> Ranges::install_again(RangeId range, const storage::RecoveredGroup& group) {
  const std::string dir = incoming_snapshot_dir(shard_.paths_.snapshots, group.snapshot_id);
  const auto install = [&]() -> Result<void> {
    CAIRN_TRY(const std::string bytes, storage::read_file(*shard_.env_.fs, join_path(dir, "META")));
    const auto meta = SnapshotMeta::decode(bytes);
    if (!meta || meta->range != range) return Error{ErrorCode::kCorruption, dir + "/META is damaged"};
    return shard_.store_->install_now(range, dir, meta->manifest, meta->position);
  };
  const auto installed = install();
  if (installed) return {};
  const ErrorCode code = installed.error().code;
  if (code != ErrorCode::kCorruption && code != ErrorCode::kNotFound) return installed.error();
  storage::AppliedPosition position;
  position.index = group.start.index;
  position.term = group.start.ballot;
  return shard_.store_->condemn(range, position, installed.error());
}

// The log decides which replicas exist and what they hold; the manifest is brought in line before any tablet is used.
Result<void> Ranges::recover(storage::LogRecovery& recovery) {
  const std::string& snap_dir = shard_.paths_.snapshots;
  for (auto& [id, group] : recovery.groups) {
    if (group.tombstone.value != 0) tombstones_[id] = group.tombstone;
    if (group.descriptor.empty()) continue;
    const auto descriptor = sharding::decode_range_descriptor(group.descriptor);
    if (!descriptor) {
      return Error{ErrorCode::kCorruption, fmt::format("the create record of range {} is malformed", id.value)};
    }
    storage::Tablet* tablet = shard_.store_->find(id);
    if (group.snapshot_id != 0 && (tablet == nullptr || tablet->flushed().index < group.start.index)) {
      CAIRN_TRY_VOID(install_again(id, group));
    }
    CAIRN_TRY(tablet, shard_.store_->create(id));
    if (tablet->flushed().index < group.start.index) {
      storage::AppliedPosition position;
      position.index = group.start.index;
      position.term = group.start.ballot;
      const Error lost{ErrorCode::kCorruption, "the manifest that named the files of its rows is lost"};
      CAIRN_TRY_VOID(shard_.store_->condemn(id, position, lost));
    }
    consensus::RecoveredState state;
    state.hard_state = {group.hard_state.term, group.hard_state.voted_for, group.hard_state.voted_incarnation,
                        group.hard_state.commit};
    state.start_index = group.start.index;
    state.start_term = group.start.ballot;
    if (!group.start.configuration.empty()) {
      const auto configuration = consensus::Configuration::decode(group.start.configuration);
      if (!configuration) {
        return Error{ErrorCode::kCorruption, fmt::format("the configuration of range {} is malformed", id.value)};
      }
      state.start_configuration = *configuration;
    } else {
      for (const auto& [node, replica] : descriptor->members)
        state.start_configuration.voters.push_back({node, replica});
    }
    for (storage::LogEntry& entry : group.entries) {
      state.entries.push_back({entry.index, entry.ballot, static_cast<consensus::EntryType>(entry.type), entry.time_ms,
                               std::move(entry.payload)});
    }
    state.applied = tablet->flushed().index;
    state.time_ms = tablet->flushed().time_ms;
    const LogIndex last = state.entries.empty() ? state.start_index : state.entries.back().index;
    // Made while a damaged log was being mended, which may have known more of it.
    const bool forgotten = recovery.set_aside && group.hard_state.term.value == 0;
    state.suspect = group.suspect || forgotten;
    if (state.applied > last) {
      if (!recovery.suspect) {
        shard_.note(LogLevel::kError, fmt::format("range {}: the log ends at {}, before what the tablet has, {}",
                                                  id.value, last.value, state.applied.value));
      }
      begin_suspect(*shard_.log_, id, tablet->flushed(), state);
    }
    add(*descriptor, group.replica, std::move(state), *tablet);
  }
  for (RangeId id : shard_.store_->tablets()) {
    // Its create record never became durable, unless that was lost with a damaged log.
    if (replicas_.find(id) == replicas_.end() && !recovery.set_aside) CAIRN_TRY_VOID(shard_.store_->drop(id));
  }
  CAIRN_TRY(const auto leftovers, shard_.env_.fs->list(snap_dir));
  for (const std::string& name : leftovers)
    CAIRN_TRY_VOID(storage::remove_tree(*shard_.env_.fs, join_path(snap_dir, name)));
  CAIRN_TRY_VOID(shard_.repairs_.find_leftovers());
  return shard_.repairs_.keeps_files() ? Result<void>{} : shard_.store_->collect_garbage();
}

std::unique_ptr<consensus::ReplicatedLog> Ranges::make_core(const sharding::RangeDescriptor& range, ReplicaId id,
                                                            consensus::RecoveredState state) {
  consensus::RaftOptions raft = node_.options.raft;
  // Promises of the last life may still hold; a directory that never had one owes nothing.
  raft.boot_silence = node_.first_life ? 0 : node_.options.link.promise;
  raft.first_candidate = range.id.value;
  switch (node_.directory.protocol(range.keyspace_id)) {
    case consensus::Protocol::kRaft:
      return consensus::make_raft(node_.identity.node, id, node_.identity.incarnation, raft, node_, *shard_.env_.random,
                                  shard_.now(), std::move(state));
  }
  return nullptr;
}

Replica& Ranges::add(const sharding::RangeDescriptor& range, ReplicaId id, consensus::RecoveredState state,
                     storage::Tablet& tablet) {
  state.damaged = tablet.stats().corrupt;
  auto core = make_core(range, id, std::move(state));
  Replica::Options options = node_.options.replica;
  // Ranges, nodes and the slot map change together: a FLUSHALL must not find half of the ranges.
  if (range.id == kSystemRange) options.applied_whole_max = ~uint64_t{0};
  auto replica = std::make_unique<Replica>(static_cast<ReplicaHost&>(shard_), range.id, id, encoded(range),
                                           std::move(core), tablet, options);
  Replica& added = *(replicas_[range.id] = std::move(replica));
  shard_.host_.replica_added(added);
  added.step(consensus::TimeReached{});
  return added;
}

Result<Replica*> Ranges::begin(const sharding::RangeDescriptor& range, ReplicaId id) {
  shard_.log_->create_group(range.id, id, encoded(range));
  consensus::RecoveredState state;
  for (const auto& [node, replica] : range.members) state.start_configuration.voters.push_back({node, replica});
  CAIRN_TRY(storage::Tablet * tablet, shard_.store_->create(range.id));
  // A damaged log may have held this replica: an empty one in its place would vote again and know nothing.
  if (shard_.repairs_.log_damaged) begin_suspect(*shard_.log_, range.id, tablet->flushed(), state);
  return &add(range, id, std::move(state), *tablet);
}

// Only by what group 0 has applied, idempotently, and never where the log knows a record or tombstone of the range.
Result<void> Ranges::create(const sharding::RangeDescriptor& range) {
  const auto self = std::find_if(range.members.begin(), range.members.end(),
                                 [&](const auto& member) { return member.first == node_.identity.node; });
  if (self == range.members.end() || replicas_.find(range.id) != replicas_.end()) return {};
  if (const auto grave = tombstones_.find(range.id); grave != tombstones_.end() && grave->second >= self->second)
    return {};
  CAIRN_TRY(Replica * replica, begin(range, self->second));
  shard_.touch(*replica);
  shard_.note(LogLevel::kInfo,
              fmt::format("range {}: replica created, slots {}-{}", range.id.value, range.first_slot, range.last_slot));
  return {};
}

void Ranges::reconcile() {
  if (!node_.directory_loaded) return;
  for (const auto& [id, range] : node_.directory.ranges()) {
    if (shard_.host_.shard_number(id) != shard_.number()) continue;
    const bool existed = replicas_.find(id) != replicas_.end();
    if (const auto created = create(range); !created) {
      if (created.error().code == ErrorCode::kNoSpace) continue;  // tried again at the next change or start
      shard_.env_.fatal(with_context(created.error(), fmt::format("creating the replica of range {}", id.value)));
      return;
    }
    // The advertised owner stands first: no election among equals at the start.
    Replica* replica = find(id);
    if (!existed && replica != nullptr && node_.directory.owner(id) == node_.identity.node) {
      shard_.run_after(20 * kMillisecond, [this, id = id] {
        Replica* replica = find(id);
        if (replica != nullptr && replica->core().leader().value == 0) replica->step(consensus::Campaign{});
      });
    }
  }
  const sharding::RangeMap& map = node_.directory.range_map();
  std::set<KeyspaceId> keyspaces;
  for (const auto& [id, range] : node_.directory.ranges()) keyspaces.insert(range.keyspace_id);
  by_place_.clear();
  for (const KeyspaceId keyspace : keyspaces) {
    by_place_.emplace_back(keyspace, SlotReplicas{}).second.assign([&](uint16_t slot) {
      const RangeId id = map.find({keyspace, slot});
      return id.value == 0 ? nullptr : find(id);
    });
  }
  shard_.router_.ranges_changed();
}

Result<void> Ranges::begin_system() {
  if (find(kSystemRange) != nullptr) return {};
  sharding::RangeDescriptor system;
  system.id = kSystemRange;
  system.keyspace = "system";
  if (node_.identity.node.value == 1)
    system.members = {{node_.identity.node, ReplicaId{1}}};  // the bootstrapped node is group 0
  const ReplicaId replica{node_.identity.node.value};  // nodes are never reused, and a node has one life in group 0
  CAIRN_TRY_VOID(begin(system, replica));
  return {};
}

}  // namespace cairn::server
