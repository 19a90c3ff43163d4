// The start of a key move, and the changes that it excludes. key_move_stages.cc has its later steps.
#include "server/cluster/planner/key_move_grants.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <ranges>

#include "server/cluster/backups/backup_catalog.h"
#include "server/cluster/planner/feed_grants.h"
#include "server/cluster/planner/index_grants.h"
#include "server/cluster/planner/prefix_handover.h"
#include "server/cluster/state/key_move.h"
#include "server/cluster/zones/two_zones.h"
#include "server/commands/rows/feed.h"
#include "server/commands/rows/level.h"

namespace cairn::server {
namespace {

template <class... Args>
Error key_move_refusal(fmt::format_string<Args...> format, Args&&... args) {
  return {ErrorCode::kInvalidArgument, fmt::format(format, std::forward<Args>(args)...)};
}

bool has_pending_rule(const KeyspaceRecord& record) { return !std::ranges::all_of(record.rules, &PrefixRule::active); }

bool shards_by_slot(Sharding sharding) { return sharding == Sharding::kHash || sharding == Sharding::kCompound; }

// The settings stay, except those that the new sharding or protocol cannot have.
KeyspaceRecord settings_after_conversion(KeyspaceRecord record, const KeyspaceRecord& wanted) {
  using sharding::Rebalancing;
  if (record.replication.protocol != wanted.replication.protocol || wanted.replication.write_quorum != 0)
    record.replication.write_quorum = wanted.replication.write_quorum;
  record.replication.protocol = wanted.replication.protocol;
  if (wanted.sharding != record.sharding) {
    const bool keeps_policy = record.sharding != Sharding::kWhole && wanted.sharding != Sharding::kWhole &&
                              (shards_by_slot(wanted.sharding) || record.rebalancing != Rebalancing::kProportional);
    if (!keeps_policy) record.rebalancing.reset();
    if (!shards_by_slot(wanted.sharding) || !shards_by_slot(record.sharding)) record.ranges = record.ranges_min = 0;
    record.sharding = wanted.sharding;
  }
  if (wanted.ranges != 0) {
    record.ranges = wanted.ranges;
    record.ranges_min = 0;
  }
  if (wanted.rebalancing) record.rebalancing = wanted.rebalancing;
  return record;
}

class KeyMoveStart {
 public:
  KeyMoveStart(const PlannerFacts& facts, const KeyMoveOrder& order)
      : facts_(facts), directory_(*facts.directory), moves_(directory_.key_moves()) {
    move_.serial = ++moves_.last_serial;
    move_.max_pause_ms = order.max_pause_ms;
    move_.lost_nodes = directory_.cluster()->given_up.size();
    if (facts.group0 != nullptr) move_.term = facts.group0->term;
  }

  Result<DirectoryChange> begin(const KeyspaceRecord& wanted, bool converts) {
    CAIRN_TRY_VOID(check_cluster());
    if (consensus::is_convergent(wanted.replication.protocol)) {
      return key_move_refusal(
          "keys can only move into a keyspace with one leader: raft, multipaxos or zab. For {}, create the keyspace "
          "without its keys, and let your application copy them",
          to_string(wanted.replication.protocol));
    }
    CAIRN_TRY_VOID(converts ? plan_conversion(wanted) : plan_prefix_move(wanted));
    return finish();
  }

  Result<DirectoryChange> begin_with_live_target(const KeyspaceRecord& wanted) {
    if (directory_.level() < kRuleUpkeepLevel)
      return key_move_refusal("{}", level_too_low("moving keys into an existing keyspace", kRuleUpkeepLevel));
    CAIRN_TRY_VOID(check_cluster());
    const std::optional<KeyspaceId> target = directory_.keyspace_named(wanted.name);
    if (!target) return Error{ErrorCode::kNotFound, "no keyspace of that name"};
    move_.target = *target;
    for (const PrefixRule& rule : wanted.rules) move_.prefixes.push_back(rule.prefix);
    std::ranges::sort(move_.prefixes);
    CAIRN_TRY(move_.source, source_of_handover(directory_, move_.prefixes, *target));
    const KeyspaceRecord& record = directory_.keyspace(*target);
    CAIRN_TRY_VOID(check_retention_is_no_longer(record.retention_ms));
    if (directory_.import_of(*target) != 0)
      return key_move_refusal("keyspace {} follows an import; wait for its end, or abort it", wanted.name);
    if (record.limit.max_bytes != 0 && !is_cache(record.limit) &&
        facts_.bytes_of(*target) + facts_.bytes_of(move_.source) > record.limit.max_bytes)
      return key_move_refusal("the keys may not fit into the size limit of keyspace {}; raise it first", wanted.name);
    describe_prefix_move(wanted.name);
    return finish();
  }

 private:
  Result<DirectoryChange> finish() {
    CAIRN_TRY_VOID(check_source());
    if (!move_.has_live_target()) close_target();
    change_.events = {move_.description};
    moves_.running = std::move(move_);
    change_.key_moves = moves_.encode();
    return std::move(change_);
  }

  std::string source_name() const {
    return is_default(move_.source) ? "default" : directory_.keyspace(move_.source).name;
  }
  KeyspaceRecord& target() { return *change_.keyspaces.at(move_.target); }

  Result<void> check_cluster() const {
    if (move_.max_pause_ms < KeyMove::kPauseMsMin || move_.max_pause_ms > KeyMove::kPauseMsMax)
      return key_move_refusal("the longest pause is {} to {} ms", KeyMove::kPauseMsMin, KeyMove::kPauseMsMax);
    if (moves_.running) return key_move_refusal("{}", moves_.running_job_text());
    if (const std::optional<BackupJob> job = BackupCatalog::of(directory_).job)
      return key_move_refusal("the job {} is running; wait for it with `cairnd job wait {}`", job->id(), job->id());
    for (const auto& [id, record] : directory_.keyspaces()) {
      if (has_pending_rule(record))
        return key_move_refusal("a prefix of keyspace {} is still pending; wait until it is active", record.name);
    }
    return {};
  }

  // The usual request checks the settings and the prefixes, and places the ranges.
  Result<void> create_target(const KeyspaceRecord& record) {
    CAIRN_TRY(change_,
              plan_keyspace_request({.kind = Request::Kind::kCreateKeyspace, .text = record.encode()}, facts_));
    for (const auto& [id, created] : change_.keyspaces) {
      if (id != kCursorKeyspace) move_.target = id;
    }
    return {};
  }

  Result<void> plan_prefix_move(KeyspaceRecord wanted) {
    if (wanted.rules.empty()) return key_move_refusal("name the keys that shall move, with at least one prefix");
    CAIRN_TRY_VOID(create_target(wanted));
    move_.source = target().rules.front().from;
    // Unless the request says otherwise, the keys survive the same failures as before. The first plan has only found
    // their present keyspace.
    const KeyspaceRecord& source = directory_.keyspace(move_.source);
    if (wanted.leader_zones.empty()) wanted.leader_zones = TwoZones(directory_).zones_to_copy_from(move_.source);
    if (wanted.replication_factor == 0) wanted.replication_factor = source.replication_factor;
    CAIRN_TRY_VOID(create_target(wanted));
    for (PrefixRule& rule : target().rules) {
      if (rule.from != move_.source)
        return key_move_refusal("the prefixes belong to different keyspaces; move those of each in a job of its own");
      rule.state = PrefixRule::State::kActive;
      move_.prefixes.push_back(rule.prefix);
    }
    std::ranges::sort(move_.prefixes);
    describe_prefix_move(wanted.name);
    move_.settings = target().encode();
    return check_retention_is_no_longer(wanted.retention_ms);
  }

  void describe_prefix_move(std::string_view target_name) {
    move_.description = fmt::format("the keys with the prefix {} move from keyspace {} to {}",
                                    fmt::join(move_.prefixes | std::views::transform(&sharding::quoted), " or "),
                                    source_name(), target_name);
  }

  // The source has dropped older samples without telling its series, which a longer retention would expect to find.
  Result<void> check_retention_is_no_longer(uint64_t wanted_ms) const {
    const uint64_t retention_ms = directory_.keyspace(move_.source).retention_ms;
    if (retention_ms == 0 || (wanted_ms != 0 && wanted_ms <= retention_ms)) return {};
    return key_move_refusal("keyspace {} has a retention; choose the same or a shorter one, and raise it afterwards",
                            source_name());
  }

  Result<void> plan_conversion(const KeyspaceRecord& wanted) {
    const std::optional<KeyspaceId> source = directory_.keyspace_named(wanted.name);
    if (!source) return Error{ErrorCode::kNotFound, "no keyspace of that name"};
    move_.source = *source;
    move_.prefixes = {""};
    CAIRN_TRY_VOID(check_source_can_be_converted());
    const KeyspaceRecord& old = directory_.keyspace(move_.source);
    const KeyspaceRecord record = settings_after_conversion(old, wanted);
    if (record.sharding == old.sharding && record.replication == old.replication && wanted.ranges == 0)
      return key_move_refusal("keyspace {} has this sharding and this consensus already", old.name);
    move_.description = fmt::format("keyspace {} is converted to the sharding {} and the consensus {}", old.name,
                                    to_string(record.sharding), to_string(record.replication.protocol));
    return plan_replacement(record);
  }

  // Creates the target that takes the place of the source, and then has these settings and rules.
  Result<void> plan_replacement(KeyspaceRecord record) {
    const KeyspaceRecord& old = directory_.keyspace(move_.source);
    std::vector<PrefixRule> rules = std::exchange(record.rules, {});
    record.number = 0;
    record.name = fmt::format("converting-{}", move_.serial);
    while (directory_.keyspace_named(record.name)) record.name += '_';
    CAIRN_TRY_VOID(create_target(record));
    // The ranges have the name, the number and the fences of the source from the start, so the switch changes no range.
    change_.cluster->last_number = directory_.cluster()->last_number;
    target().number = old.number;
    for (auto& [id, row] : change_.ranges) {
      if (row->keyspace_id != move_.target) continue;
      row->keyspace = old.name;
      row->number = old.number;
      row->fenced = fenced_prefixes_of(directory_, move_.source);
    }
    KeyspaceRecord settings = target();
    settings.name = old.name;
    settings.rules = std::move(rules);
    move_.settings = settings.encode();
    return check_room_for_second_copy();
  }

  Result<void> check_source_can_be_converted() const {
    if (is_default(move_.source)) {
      return key_move_refusal(
          "the keyspace default cannot be converted. Move its prefixes instead, with `cairnd keyspace create NAME "
          "--prefix PREFIX --move-keys`");
    }
    if (move_.source == kCursorKeyspace) return key_move_refusal("the keyspace cursors holds no keys of clients");
    if (consensus::is_convergent(move_.source)) {
      return key_move_refusal(
          "keyspace {} has no leader, so its writes cannot be paused. Create another keyspace, and copy the keys with "
          "`cairnd export` and `cairnd import`",
          source_name());
    }
    if (const std::string why = check_feeds_allow_deletion(directory_, move_.source); !why.empty())
      return key_move_refusal("keyspace {} cannot be converted: {}", source_name(), why);
    if (const search::Definition* index = index_conflicting_with_prefix(directory_, move_.source, {})) {
      return key_move_refusal("keyspace {} has the index {}. Drop it with FT.DROPINDEX, and create it again afterwards",
                              source_name(), sharding::quoted(index->name));
    }
    return {};
  }

  Result<void> check_room_for_second_copy() const {
    uint64_t room = 0;
    for (const auto& [id, record] : directory_.nodes()) {
      if (facts_.node(id).room_bytes == UINT64_MAX) return {};
      room += facts_.node(id).room_bytes;
    }
    const uint64_t replicas =
        std::min<uint64_t>(directory_.replication_factor(move_.source), directory_.nodes().size());
    const uint64_t needed = facts_.bytes_of(move_.source) * replicas;
    if (needed <= room) return {};
    return key_move_refusal("a second copy of keyspace {} needs {} bytes on all nodes together, and they have {} free",
                            source_name(), needed, room);
  }

  Result<void> check_source() const {
    if (Feed::decode(directory_.feed(move_.source)).is_on()) {
      return key_move_refusal(
          "keyspace {0} has a feed, which would lose the changes of these keys. End it with `cairnd keyspace set {0} "
          "--feed off`",
          source_name());
    }
    if (directory_.import_of(move_.source) != 0)
      return key_move_refusal("keyspace {} follows an import; wait for its end, or abort it", source_name());
    return {};
  }

  // Until the switch, the target has no rule, evicts nothing, and acknowledges only durable writes.
  void close_target() {
    target().rules.clear();
    target().limit = {};
    target().replication.gate.reset();
    // A restarted node may lead a range of the target before it has applied this change again. It must not take the
    // range for an ordinary one, and delete expired keys or the chunks of values that have arrived only in part.
    for (auto& [id, row] : change_.ranges) {
      if (row->keyspace_id == move_.target && facts_.group0 != nullptr)
        row->fence_index = directory_.fence_index_at(facts_.group0->last_index.next());
    }
  }

  const PlannerFacts& facts_;
  const Directory& directory_;
  KeyMoves moves_;
  KeyMove move_;
  DirectoryChange change_;
};

bool disturbs_key_move(const DirectoryChange& change, const Directory& directory, const KeyMove& move) {
  const KeyMoves& moves = directory.key_moves();
  for (const auto& [id, record] : change.keyspaces) {
    const bool is_fixed = moves.is_unfinished(id) || (id == move.source && move.is_conversion());
    if (record ? is_fixed || has_pending_rule(*record) : id == move.source || id == move.target) return true;
    if (record && moves.holds_ranges_of(id) && record->retention_ms != directory.keyspace(id).retention_ms) return true;
  }
  for (const auto& [id, row] : change.ranges) {
    if (!row || !moves.holds_ranges_of(row->keyspace_id)) continue;
    const bool reshapes = row->order.other.value != 0;
    const sharding::RangeDescriptor* known = directory.find_range(id);
    if ((known == nullptr || known->serial != row->serial) && (reshapes || move.holds_clients())) return true;
  }
  for (const auto& [id, record] : change.indexes) {
    for (const IndexRecord::Index& index : record.indexes) {
      const auto overlaps = [&](const std::string& prefix) { return index_overlaps_prefix(index.definition, prefix); };
      if (moves.holds_ranges_of(id) && std::ranges::any_of(move.prefixes, overlaps)) return true;
    }
  }
  return std::ranges::any_of(change.feeds, [](const auto& feed) { return Feed::decode(feed.second).is_on(); });
}

}  // namespace

Result<DirectoryChange> plan_key_move_start(const Request& request, const PlannerFacts& facts) {
  const std::optional<KeyMoveOrder> order = KeyMoveOrder::decode(request.text);
  const std::optional<KeyspaceRecord> wanted = order ? KeyspaceRecord::decode(order->keyspace) : std::nullopt;
  if (!wanted) return key_move_refusal("the leader of the system range cannot read this request");
  KeyMoveStart start(facts, *order);
  CAIRN_TRY(DirectoryChange change, request.kind == Request::Kind::kMovePrefixes
                                        ? start.begin_with_live_target(*wanted)
                                        : start.begin(*wanted, order->converts));
  // The sender names the job in its reply, so it must have known the last one.
  if (request.serial != facts.directory->key_moves().last_serial + 1)
    return key_move_refusal("another job has moved keys just now; repeat the request");
  return change;
}

Result<void> check_change_beside_key_move(const DirectoryChange& change, const Directory& directory) {
  const KeyMoves& moves = directory.key_moves();
  if (!moves.running || !disturbs_key_move(change, directory, *moves.running)) return {};
  return key_move_refusal("{}", moves.running_job_text());
}

}  // namespace cairn::server
