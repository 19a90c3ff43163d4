// Creates and removes this node's replicas as the system range directs.
#include "server/ranges/ranges.h"

#include <fmt/format.h>

#include <algorithm>

#include "base/assert.h"
#include "base/plant.h"
#include "server/cluster/state/node_state.h"
#include "server/ranges/convergent/convergent_ranges.h"
#include "server/ranges/replica_repairs.h"
#include "server/ranges/retained_copies.h"
#include "server/ranges/splits_and_merges.h"
#include "server/replica/commit/move_steps.h"
#include "server/replica/replica.h"
#include "storage/log/shared_log.h"
#include "storage/tablet/tablet.h"
#include "storage/tablet/tablet_store.h"

namespace cairn::server {
namespace {
// A campaign is repeated after this time, because the other replicas of a new range may not exist yet.
constexpr Duration kCampaignPause = 2 * kMillisecond;
constexpr Duration kNewbornFor = 2 * kSecond;
// The time limit for creating replicas in one go. Each new tablet waits for the disk.
constexpr Duration kCreatingAtOnce = 10 * kMillisecond;
constexpr size_t kReplicasATurn = 64;  // The most replicas that one manifest edit creates or drops.
constexpr size_t kIdleATick = 32;
constexpr size_t kIdleAQuietTick = 4;

std::string encoded_range_descriptor(const sharding::RangeDescriptor& range) {
  std::string out;
  sharding::encode(out, range);
  return out;
}

// A new range may get an order before one of its founders has seen it. A blank replica could neither campaign nor take
// entries, and the range cannot commit anything to make a snapshot from if it needs that founder for its quorum. So the
// founder begins with the first descriptor, and the order reaches it through the log. That descriptor can be derived as
// long as no move has replaced a member: the founders have the first ids, and only orders add prefix rules, indexes and
// a feed. Returns nothing if the replica on `node` is no such founder.
std::optional<sharding::RangeDescriptor> descriptor_for_late_founder(const sharding::RangeDescriptor& row,
                                                                     NodeId node) {
  if (row.generation > 1 || row.order.kind == sharding::RangeOrder::Kind::kNone ||
      consensus::is_convergent(row.keyspace_id))
    return std::nullopt;
  const auto is_founder = [&](const auto& member) { return member.second.value <= row.members.size(); };
  if (row.last_replica.value != row.members.size() + row.joining.size() ||
      !std::ranges::all_of(row.members, is_founder) ||
      std::ranges::count(row.members, node, &sharding::Members::value_type::first) == 0)
    return std::nullopt;
  sharding::RangeDescriptor first = row;
  first.serial = first.index_version = 0;
  first.order = {};
  first.joining.clear();
  first.last_replica = {};
  first.fenced.clear();
  first.indexes.clear();
  first.feed.clear();
  return first;
}

bool has_sites_keyspace(const Directory& directory) {
  return std::ranges::any_of(directory.keyspaces(), [](const auto& keyspace) {
    return consensus::protocol_of(keyspace.first) == consensus::Protocol::kSites;
  });
}

// Whether the message is a reply. Replies count only from the configured replica, whereas other messages may come from
// a newer replica on the same node.
bool is_consensus_reply(const consensus::Message& message) {
  return std::holds_alternative<consensus::AppendReply>(message) ||
         std::holds_alternative<consensus::VoteReply>(message) ||
         std::holds_alternative<consensus::SuspectReply>(message) ||
         std::holds_alternative<consensus::Readmitted>(message) ||
         std::holds_alternative<consensus::PromiseReply>(message) ||
         std::holds_alternative<consensus::AcceptedAhead>(message) ||
         std::holds_alternative<consensus::AckEpoch>(message) || std::holds_alternative<consensus::History>(message) ||
         std::holds_alternative<consensus::InMemory>(message);
}
}  // namespace

Ranges::Ranges(const DataPlanePart& part, NodeStorage& storage, ReplicaHost& host, RangeObserver& events,
               ConvergentRanges& convergent, ReplicaRepairs& repairs, SplitsAndMerges& splits_and_merges)
    : DataPlanePart(part),
      storage_(storage),
      host_(host),
      events_(events),
      convergent_(convergent),
      repairs_(repairs),
      splits_and_merges_(splits_and_merges),
      retained_copies_(std::make_unique<RetainedCopies>(part, storage, *this)) {}
Ranges::~Ranges() = default;

Replica* Ranges::find(RangeId range) const {
  const auto found = by_id_.find(range.value);
  return found == by_id_.end() ? nullptr : found->second;
}

Replica* Ranges::find_replica_for_key(KeyPlace place, std::string_view key) const {
  if (!is_ordered(place.keyspace)) return at(place);
  const std::optional<RangeId> range = map_.locate(place, key);
  Replica* replica = range ? find(*range) : nullptr;
  return replica != nullptr && !replica->blank() ? replica : nullptr;
}

bool Ranges::is_replica_established(const Replica& replica) const {
  const RangeId range = replica.range();
  return range == kSystemRange || (!replica.blank() && !newborn_.contains(range) && !is_replaced_by_merge(replica));
}

// ---- periodic work ----

void Ranges::mark_for_ticks(const Replica& replica) { attended_.try_emplace(replica.range(), true); }

// Even an idle leader needs ticks if it has to return the leadership to the range's preferred node.
bool Ranges::needs_ticks(const Replica& replica) const {
  if (!replica.idle()) return true;
  const RangeId range = replica.range();
  return range != kSystemRange && replica.leads() && node_.directory.owner(range) != node_.identity.node;
}

std::vector<Replica*> Ranges::replicas_to_tick(RangeId after) const {
  std::vector<Replica*> replicas;
  replicas.reserve(attended_.size());
  for (const auto& [range, worked] : attended_) replicas.push_back(find(range));
  std::ranges::rotate(replicas, std::ranges::upper_bound(replicas, after, {}, &Replica::range));
  return replicas;
}

void Ranges::reconcile_and_refresh_tick_set() {
  if (reconciled_ == 0) reconcile_with_directory();
  drop_removed_replicas_tablets();
  if (replicas_.size() <= kIdleATick && attended_.size() == replicas_.size()) return;
  for (auto at = attended_.begin(); at != attended_.end();) {
    Replica& replica = *find(at->first);
    const bool rests = !std::exchange(at->second, false) && !needs_ticks(replica);
    if (rests) replica.log_driver().release_idle_buffers();
    at = rests ? attended_.erase(at) : std::next(at);
  }
  auto next = replicas_.upper_bound(visited_);
  const size_t turns = hurried_ > 0 || replicas_.size() <= kIdleATick ? kIdleATick : kIdleAQuietTick;
  hurried_ -= std::min(hurried_, turns);
  for (size_t left = std::min(turns, replicas_.size()); left > 0; --left, ++next) {
    if (next == replicas_.end()) next = replicas_.begin();
    attended_.try_emplace(visited_ = next->first, false);
  }
}

// ---- messages ----

ReplicaId Ranges::destination_replica_id(RangeId range, NodeId node, const consensus::Message& message) const {
  const Replica* replica = find(range);
  const consensus::Member* member = replica != nullptr ? replica->core().configuration().find(node) : nullptr;
  if (member != nullptr && !is_consensus_reply(message)) return member->replica;
  const auto heard = heard_.find({range, node});
  return std::max(member != nullptr ? member->replica : ReplicaId{},
                  heard != heard_.end() ? heard->second : ReplicaId{});
}

Replica* Ranges::find_message_recipient(NodeId from, const ConsensusFrame& frame, const consensus::Message& message) {
  Replica* replica = find(frame.range);
  if (replica == nullptr || replica->id() != frame.to) return nullptr;
  const sharding::RangeDescriptor* row = node_.directory.find_range(frame.range);
  if (row != nullptr && row->has_removed(from, frame.from)) return nullptr;
  const consensus::Member* member = replica->core().configuration().find(from);
  if (member != nullptr && member->replica == frame.from) return replica;
  if (member != nullptr && (frame.from < member->replica || is_consensus_reply(message))) return nullptr;
  ReplicaId& heard = heard_[{frame.range, from}];
  heard = std::max(heard, frame.from);
  return heard == frame.from ? replica : nullptr;
}

// Tells the replica which members were removed. It may lag so far that it still follows one of them.
void Ranges::report_removed_members_to_core(Replica& replica) {
  const sharding::RangeDescriptor* row = node_.directory.find_range(replica.range());
  if (row == nullptr || row->serial == 0 || replica.convergent()) return;
  std::map<NodeId, ReplicaId> newest;
  for (const auto& [node, id] : replica.core().configuration().members()) newest[node] = id;
  for (auto at = heard_.lower_bound({row->id, {}}); at != heard_.end() && at->first.first == row->id; ++at) {
    newest[at->first.second] = std::max(newest[at->first.second], at->second);
  }
  for (const auto& [node, id] : newest) {
    if (!row->has_removed(node, id)) continue;
    heard_.erase({row->id, node});
    replica.step(consensus::Removed{node});
  }
}

// ---- replicas that come ----

std::unique_ptr<consensus::ReplicatedLog> Ranges::make_consensus_core(const sharding::RangeDescriptor& range,
                                                                      ReplicaId id, consensus::RecoveredState state) {
  consensus::RaftOptions raft = node_.options.raft;
  // After a restart, lease promises of the previous process may still be valid, so the replica waits before it votes. A
  // new data directory has made none.
  const Instant free_at = node_.first_life ? 0 : started_at_ + node_.options.link.promise;
  raft.boot_silence = free_at - std::min(free_at, loop_.now());
  raft.first_candidate = range.id.value;
  raft.transfer_lag_max += kEntriesUnderWayMax;  // Those who ask for a transfer apply the narrower limit.
  raft.accept_quorum = range.accept_quorum;
  return consensus::make_core(consensus::protocol_of(range.keyspace_id), node_.identity.node, id,
                              node_.identity.incarnation, raft, node_, *storage_.env().random, loop_.now(),
                              std::move(state));
}

Replica& Ranges::construct_and_register_replica(const sharding::RangeDescriptor& range, ReplicaId id,
                                                consensus::RecoveredState state, storage::Tablet& tablet) {
  state.damaged = tablet.stats().corrupt;
  state.uncertain = repairs_.log_uncertain;
  if (consensus::is_convergent(range.keyspace_id)) state.start_configuration = voters_only({{node_.identity.node, id}});
  auto core = make_consensus_core(range, id, std::move(state));
  Replica::Options options = node_.options.replica;
  // The system range applies each entry at once and whole. Otherwise a FLUSHALL could see only half of the ranges.
  if (range.id == kSystemRange) options.applied_at_once_max = options.applied_whole_max = ~uint64_t{0};
  // An eventually consistent replica applies at once too. It has no appends to send first, and a consistent snapshot
  // needs a moment when all is applied.
  if (consensus::is_convergent(range.keyspace_id)) options.applied_at_once_max = ~uint64_t{0};
  auto replica =
      std::make_unique<Replica>(host_, range.id, id, encoded_range_descriptor(range), std::move(core), tablet, options);
  Replica& added = *(replicas_[range.id] = std::move(replica));
  by_id_[range.id.value] = &added;
  events_.on_replica_added(added);
  if (added.convergent())
    convergent_.add_local_replica(added, range.is_first() && id == range.replica_on(node_.identity.node));
  added.step(consensus::TimeReached{});
  return added;
}

// Starts a replica whose log has lost acknowledged entries. It resumes at the tablet's position, and its leader decides
// when it counts for quorums again.
void Ranges::reset_state_after_log_loss(RangeId range, const storage::Tablet& tablet,
                                        consensus::RecoveredState& state) {
  const storage::AppliedPosition& position = tablet.flushed();
  state.suspect = true;
  state.entries.clear();
  state.slots.clear();
  state.hard_state = {};
  storage_.log().suspect(range);
  if (position.index <= state.start_index) return;
  state.start_index = state.applied = position.index;
  state.start_term = position.term;
  state.time_ms = position.time_ms;
  storage_.log().compact_to(range, {position.index, position.term, state.start_configuration.encode()});
}

Result<Replica*> Ranges::start_new_replica(const sharding::RangeDescriptor& range, ReplicaId id) {
  storage_.log().create_group(range.id, id, encoded_range_descriptor(range));
  consensus::RecoveredState state;
  if (range.is_first() || CAIRN_PLANTED("blank-is-voter")) state.start_configuration = voters_only(range.members);
  const bool outlived_its_log = prepared_.erase(range.id) == 0 && storage_.store().find(range.id) != nullptr;
  CAIRN_TRY(storage::Tablet * tablet, storage_.store().create(range.id));
  // A corrupt log may have held this replica's votes and entries. It starts as suspect, so that it cannot vote twice.
  const bool convergent = consensus::is_convergent(range.keyspace_id);
  if ((repairs_.log_damaged && !convergent) || outlived_its_log) reset_state_after_log_loss(range.id, *tablet, state);
  return &construct_and_register_replica(range, id, std::move(state), *tablet);
}

bool Ranges::may_create_replica(const sharding::RangeDescriptor& range) const {
  const auto grave = CAIRN_PLANTED("tombstone-forgotten") ? tombstones_.end() : tombstones_.find(range.id);
  // An eventually consistent replica that was corrupt is recreated for the same descriptor, and counts for no quorum
  // until it is filled. One that has moved away is not, because of flush_metadata_before_removal().
  const bool free = grave == tombstones_.end() || consensus::is_convergent(range.keyspace_id);
  const ReplicaId last = free ? ReplicaId{} : grave->second;
  return range.replica_on(node_.identity.node) > last && !replicas_.contains(range.id) && !dropping_.contains(range.id);
}

void Ranges::record_descriptor_in_log(const sharding::RangeDescriptor& range) {
  storage_.log().create_group(range.id, range.replica_on(node_.identity.node), encoded_range_descriptor(range));
}

void Ranges::add_from_split_or_merge(const sharding::RangeDescriptor& range, Birth initial_role) {
  storage::Tablet& tablet = *storage_.store().find(range.id);
  consensus::RecoveredState state;
  state.start_index = state.applied = range.begins_at;
  state.start_term = range.begins_term;
  state.start_configuration = voters_only(range.members);
  state.time_ms = tablet.flushed().time_ms;
  storage_.log().compact_to(range.id, {range.begins_at, range.begins_term, state.start_configuration.encode()});
  if (repairs_.log_damaged) reset_state_after_log_loss(range.id, tablet, state);
  Replica& born =
      construct_and_register_replica(range, range.replica_on(node_.identity.node), std::move(state), tablet);
  if (initial_role == Birth::kInherits) born.step(consensus::Inherit{});
  newborn_.insert(range.id);
  loop_.run_after(kNewbornFor, [this, id = range.id] { newborn_.erase(id); });
  if (initial_role != Birth::kFollows)
    campaign_until_leader_known(range.id, loop_.now() + node_.options.raft.election_timeout);
}

// Repeats until all replicas know their leader, because messages to a replica that does not exist yet are lost.
void Ranges::campaign_until_leader_known(RangeId range, Instant until) {
  Replica* replica = find(range);
  if (replica == nullptr || loop_.now() >= until) return;
  const consensus::Status status = replica->core().status();
  if (status.role == consensus::Role::kLeader) {
    if (std::ranges::none_of(status.peers, &consensus::PeerStatus::probing)) return;
    replica->step(consensus::Campaign{});
  } else if (status.leader.value != 0) {
    return;
  } else if (status.term == replica->shape().begins_term) {
    replica->step(consensus::Campaign{});
  }
  loop_.run_after(kCampaignPause, [this, range, until] { campaign_until_leader_known(range, until); });
}

// Creates the local replica for a descriptor that the system range has applied. Does nothing if the log already has a
// record or a tombstone of that replica.
Result<void> Ranges::create_replica_if_needed(const sharding::RangeDescriptor& row) {
  if (!may_create_replica(row)) return {};
  if (retained_copies_->is_source_of(row)) return retained_copies_->create_replica(row);
  if (splits_and_merges_.try_create_by_local_merge(row)) return {};
  // If the parent range is here, its split will create this replica without a snapshot.
  const auto is_parent = [&](const auto& entry) {
    const Replica& other = *entry.second;
    return other.range() != kSystemRange && !other.blank() && other.shape().generation < row.generation &&
           other.shape().overlaps(row) && !is_replaced_by_merge(other);
  };
  if (row.generation > 1 && std::ranges::any_of(replicas_, is_parent)) return {};
  ReplicaId id = row.replica_on(node_.identity.node);
  // A convergent replica that may have had a predecessor here gets another id, which only this log knows.
  const auto grave = tombstones_.find(row.id);
  if (consensus::is_convergent(row.keyspace_id) && (grave != tombstones_.end() || repairs_.log_damaged))
    id = std::max(id, grave != tombstones_.end() ? grave->second : id).next();
  // With a corrupt log, the replica may have been here before, and an empty one must not pass for its rows.
  const auto first = repairs_.log_damaged ? std::nullopt : descriptor_for_late_founder(row, node_.identity.node);
  CAIRN_TRY(const Replica* replica, start_new_replica(first ? *first : row, id));
  loop_.note(LogLevel::kInfo, row.id,
             fmt::format("{}replica created, {}", replica->blank() ? "blank " : "", sharding::bounds_text(row)));
  // The preferred leader campaigns first, which avoids split votes in a new range.
  if ((first || row.is_first()) && !replica->convergent() && node_.directory.owner(row.id) == node_.identity.node) {
    loop_.run_after(20 * kMillisecond, [this, id = row.id] {
      Replica* owner = find(id);
      if (owner != nullptr && owner->core().leader().value == 0) owner->step(consensus::Campaign{});
    });
  }
  return {};
}

// The first ranges of a keyspace may be thousands. One edit of the manifest makes the tablets of many.
Result<bool> Ranges::create_initial_tablet_batch() {
  std::vector<RangeId> ranges;
  for (const auto& [id, row] : node_.directory.ranges()) {
    if (!row.is_first() || !may_create_replica(row)) continue;
    if (storage_.store().find(id) == nullptr) ranges.push_back(id);
    if (ranges.size() == kReplicasATurn) break;
  }
  CAIRN_TRY_VOID(storage_.store().create_all(ranges));
  prepared_.insert(ranges.begin(), ranges.end());
  return ranges.size() == kReplicasATurn;
}

Result<void> Ranges::begin_system() {
  if (find(kSystemRange) != nullptr) return {};
  sharding::RangeDescriptor system;
  system.id = kSystemRange;
  system.keyspace = "system";
  if (node_.identity.node.value == 1)
    system.members = {{node_.identity.node, ReplicaId{1}}};  // The first node is its only member.
  // The node id serves as the replica id, because node ids are never reused and a node joins the system range only
  // once.
  const ReplicaId replica{node_.identity.node.value};
  CAIRN_TRY_VOID(start_new_replica(system, replica));
  return {};
}

// ---- replicas that go ----

// Whether the replica's range has been merged into a new one.
bool Ranges::is_replaced_by_merge(const Replica& replica) const {
  const sharding::RangeDescriptor& shape = replica.shape();
  if (node_.directory.find_range(shape.id) != nullptr) return false;
  const auto* now = node_.directory.range_map().span_at_start(shape);
  return now != nullptr && now->generation > shape.generation;
}

bool Ranges::is_listed_in_descriptor(const Replica& replica, const sharding::RangeDescriptor& row) const {
  return row.replica_on(node_.identity.node) == replica.shape().replica_on(node_.identity.node);
}

// Whether the replica can be removed. The directory lists a replica until the range has committed a configuration
// without it.
bool Ranges::is_obsolete(const Replica& replica) const {
  if (replica.range() == kSystemRange) return false;
  const auto& cluster = node_.directory.cluster();
  if (node_.directory.deleted(replica.keyspace()) || (cluster && cluster->dropped.contains(replica.range())))
    return true;
  if (const sharding::RangeDescriptor* row = node_.directory.find_range(replica.range())) {
    if (replica.convergent())
      return !is_listed_in_descriptor(replica, *row) && row->serial >= replica.shape().serial &&
             !convergent_.must_keep_for_handover(row->id);
    if (CAIRN_PLANTED("destroyed-when-ordered") && !row->order.members.empty()) {
      return !voters_only(row->order.members).is_voter(node_.identity.node);
    }
    return row->has_removed(node_.identity.node, replica.id());
  }
  // The data of a merged range is kept until the local replica of the new range has its own.
  const auto waits = [&](const auto& entry) {
    const sharding::RangeDescriptor& row = entry.second;
    if (!row.overlaps(replica.shape()) || row.replica_on(node_.identity.node).value == 0) return false;
    return !retained_copies_->is_source_of(row) && (find(row.id) == nullptr || find(row.id)->blank());
  };
  return is_replaced_by_merge(replica) && std::ranges::none_of(node_.directory.ranges(), waits);
}

// After a restart, a node may know only the flushed metadata. If those still listed an eventually consistent replica
// that has moved away, the node would create it again. The empty replica would count as filled once it had asked the
// former members, which may be as empty. False: the flush has not ended.
bool Ranges::flush_metadata_before_removal(const Replica& replica) {
  if (!replica.convergent() || node_.directory.deleted(replica.keyspace()) ||
      CAIRN_PLANTED("removal-overtakes-metadata"))
    return true;
  storage::Tablet& metadata = find(kSystemRange)->tablet();
  const auto [removal, is_new] = unflushed_removals_.try_emplace(replica.range(), metadata.applied().index);
  if (is_new) metadata.flush();
  return metadata.flushed().index >= removal->second;
}

void Ranges::destroy_replicas(std::span<const RangeId> ranges) {
  std::vector<std::unique_ptr<Replica>> leaving;
  for (const RangeId range : ranges) {
    CAIRN_ASSERT_MSG(by_id_.contains(range.value), "a replica is destroyed once");
    by_id_.erase(range.value);
    leaving.push_back(std::move(replicas_.extract(range).mapped()));
    attended_.erase(range);
    unflushed_removals_.erase(range);
    heard_.erase(heard_.lower_bound({range, {}}), heard_.lower_bound({range.next(), {}}));
  }
  rebuild_range_map();
  for (const auto& replica : leaving) {
    const RangeId range = replica->range();
    replica->abandon();
    events_.on_replica_removed(*replica);
    storage_.log().tombstone_group(range, replica->id());
    tombstones_[range] = replica->id();
    dropping_[range] = storage_.log().end();
    loop_.note(LogLevel::kInfo, range, "replica removed");
  }
  storage_.when_log_durable(loop_.unless_stopped([this] { drop_removed_replicas_tablets(); }));
}

// Drops tablets in batches, with one manifest edit for each batch.
void Ranges::drop_removed_replicas_tablets() {
  std::vector<RangeId> ranges;
  for (const auto& [range, position] : dropping_) {
    if (position <= storage_.log().durable() && ranges.size() < kReplicasATurn) ranges.push_back(range);
  }
  if (ranges.empty()) return;
  if (const auto dropped = storage_.store().drop_all(ranges); !dropped) {
    if (dropped.error().code == ErrorCode::kNoSpace) return;
    return storage_.env().fatal(
        with_context(dropped.error(), fmt::format("removing the replica of range {}", ranges.front().value)));
  }
  for (const RangeId range : ranges) dropping_.erase(range);
  reconciled_ = 0;
  if (ranges.size() == kReplicasATurn) loop_.run_later([this] { drop_removed_replicas_tablets(); });
}

// ---- the whole ----

void Ranges::reconcile_with_directory() {
  if (!node_.directory_loaded || reconciled_ == node_.directory.ranges_version()) return;
  reconciled_ = node_.directory.ranges_version();
  // A node that restarts in an isolated site has only the flushed rows, and they must say where the replicas are now.
  if (Replica* system = find(kSystemRange); system != nullptr && has_sites_keyspace(node_.directory))
    system->tablet().flush();
  std::vector<RangeId> needless;
  for (const auto& [id, replica] : replicas_) {
    if (!is_obsolete(*replica)) {
      report_removed_members_to_core(*replica);
    } else if (replica->applier().changes_tablet() || !flush_metadata_before_removal(*replica) ||
               !retained_copies_->prepare_to_discard(*replica)) {
      reconciled_ = 0;
    } else {
      needless.push_back(id);
    }
  }
  if (!needless.empty()) destroy_replicas(std::span(needless).first(std::min(needless.size(), kReplicasATurn)));
  if (needless.size() > kReplicasATurn) return rebuild_map_and_reconcile_later();
  if (!retained_copies_->drop_needless_copies()) reconciled_ = 0;
  const auto prepared = create_initial_tablet_batch();
  if (!prepared && prepared.error().code != ErrorCode::kNoSpace) {
    return storage_.env().fatal(with_context(prepared.error(), "creating replicas"));
  }
  const Instant until = loop_.now() + kCreatingAtOnce;
  const size_t had = replicas_.size();
  const bool more = prepared && *prepared;
  for (const auto& [id, row] : node_.directory.ranges()) {
    const bool late = prepared_.empty() && (more || loop_.now() > until) && replicas_.size() > had;
    if (late && may_create_replica(row)) return rebuild_map_and_reconcile_later();
    const auto created = create_replica_if_needed(row);
    if (created) continue;
    reconciled_ = 0;
    if (created.error().code == ErrorCode::kNoSpace) break;
    return storage_.env().fatal(
        with_context(created.error(), fmt::format("creating the replica of range {}", id.value)));
  }
  rebuild_range_map();
}

void Ranges::rebuild_map_and_reconcile_later() {
  rebuild_range_map();
  reconciled_ = 0;
  loop_.run_later([this] { reconcile_with_directory(); });
}

void Ranges::rebuild_range_map() {
  std::vector<const sharding::RangeDescriptor*> shapes;
  for (const auto& [id, replica] : replicas_) {
    if (!replica->blank() && replica->shape().generation > 1) shapes.push_back(&replica->shape());
  }
  sharding::RangeMap map(node_.directory.ranges(), shapes);
  const std::vector<RangeId> changed = map.changed_since(map_);
  std::set<KeyspaceId> keyspaces{KeyspaceId{}};
  for (const auto& [id, record] : node_.directory.keyspaces()) {
    if (!is_ordered(id)) keyspaces.insert(id);
  }
  by_place_.clear();
  for (const KeyspaceId keyspace : keyspaces) {
    by_place_.emplace_back(keyspace, LocalReplicaBySlot(map.spans(keyspace), [&](RangeId id) {
                             Replica* replica = find(id);
                             return replica != nullptr && !replica->blank() ? replica : nullptr;
                           }));
  }
  map_ = std::move(map);
  for (const RangeId id : changed) {
    // A local leader of a replaced range may not know yet that it is deposed. New commands must not overtake those that
    // wait in it.
    Replica* replica = find(id);
    if (replica == nullptr || replica->core().role() != consensus::Role::kLeader) continue;
    const sharding::RangeDescriptor& shape = replica->shape();
    const auto* now = map_.span_at_start(shape);
    if (now != nullptr && now->generation > shape.generation) replica->give_up_pending();
  }
  events_.ranges_changed(changed);
}

}  // namespace cairn::server
