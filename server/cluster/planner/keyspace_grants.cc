#include "server/cluster/planner/keyspace_grants.h"

#include <fmt/format.h>

#include <algorithm>
#include <tuple>

#include "server/cluster/backups/backup_catalog.h"
#include "server/cluster/planner/feed_grants.h"
#include "server/cluster/planner/index_grants.h"
#include "server/cluster/planner/leader_zones.h"
#include "server/cluster/planner/planner_facts.h"
#include "server/cluster/planner/range_change_orders.h"
#include "server/cluster/state/key_move.h"
#include "server/cluster/state/replication_rules.h"
#include "server/cluster/state/retention_rules.h"
#include "server/cluster/wire/requests.h"
#include "server/commands/databases.h"
#include "server/commands/dump/load_marks.h"
#include "server/commands/fence.h"
#include "server/commands/import.h"
#include "server/commands/rows/level.h"
#include "sharding/crowding.h"
#include "sharding/placement.h"
#include "sharding/ring_order.h"

namespace cairn::server {
namespace {
constexpr size_t kNameBytesMax = 64;
constexpr uint32_t kKeyspaceNumberMax = 65535;
// The limit of concurrent orders that update the prefix rules, indexes or feed of a range.
constexpr size_t kFenceOrdersMax = 64;
// The ring gives each range to random nodes, so it needs more ranges than the planner to spread a keyspace evenly.
constexpr uint32_t kUsualRingRanges = 64;
constexpr std::string_view kCursorsName = "cursors";

template <class... Args>
Error keyspace_request_error(fmt::format_string<Args...> format, Args&&... args) {
  return {ErrorCode::kInvalidArgument, fmt::format(format, std::forward<Args>(args)...)};
}

uint32_t keyspace_id_flag_for_sharding(Sharding sharding) {
  switch (sharding) {
    case Sharding::kHash: break;
    case Sharding::kWhole: return kWholeKeyspace;
    case Sharding::kRange: return kOrderedKeyspace;
    case Sharding::kCompound: return kCompoundKeyspace;
  }
  return 0;
}

Result<void> check_rebalancing_suits_sharding(Sharding kind, std::optional<sharding::Rebalancing> policy) {
  using sharding::Rebalancing;
  if (kind == Sharding::kWhole && policy.value_or(Rebalancing::kFixed) != Rebalancing::kFixed)
    return keyspace_request_error("a keyspace with the sharding whole has one range");
  if (kind == Sharding::kRange && policy == Rebalancing::kProportional)
    return keyspace_request_error("the ring of proportional places slots, and an ordered keyspace has none");
  return {};
}

// Gives new ranges to the nodes that have the fewest of their keyspace, and then the fewest of all.
class NewPlaces {
 public:
  explicit NewPlaces(const PlannerFacts& facts) {
    for (const auto& [id, record] : facts.directory->nodes()) {
      if (record.leaves()) continue;
      nodes_[id] = {record.zone, record.machine, !facts.reaches(id),
                    record.membership != Membership::kUp || !facts.node(id).has_room};
    }
    for (const auto& [id, row] : facts.directory->ranges()) {
      for (auto& [node, share] : nodes_) {
        share.all += row.replica_on(node).value != 0 ? 1 : 0;
        share.all_led += row.preferred == node ? 1 : 0;
      }
    }
  }
  size_t nodes() const { return nodes_.size(); }
  size_t reached() const {
    return static_cast<size_t>(std::ranges::count_if(nodes_, [](const auto& node) { return !node.second.silent; }));
  }

  void place(sharding::RangeDescriptor& range, size_t copies, const sharding::ZoneQuotas& quotas, bool by_ring) {
    std::vector<NodeId> chosen;
    const auto rank = [&](const auto& node) {
      sharding::Crowding crowding;
      for (const NodeId id : chosen) crowding.add(node.second, nodes_.at(id));
      if (quotas.applies()) crowding.zone_mates = quotas.cost(node.second.zone, crowding.zone_mates);
      return std::tuple(std::ranges::count(chosen, node.first), node.second.silent, node.second.spared, crowding,
                        by_ring ? ring_.distance(range.first_slot, node.first) : node.second.own, node.second.all);
    };
    while (chosen.size() < copies) chosen.push_back(std::ranges::min_element(nodes_, {}, rank)->first);
    std::ranges::sort(chosen);
    range.preferred = std::ranges::min(chosen, {}, [&](NodeId id) {
      const bool is_standby = quotas.applies() && nodes_[id].zone != quotas.primary;
      return std::tuple(nodes_[id].silent, nodes_[id].spared, is_standby, nodes_[id].own_led, nodes_[id].all_led);
    });
    ++nodes_[range.preferred].own_led;
    for (const NodeId id : chosen) {
      ++nodes_[id].own;
      range.members.emplace_back(id, ReplicaId{range.members.size() + 1});
    }
  }

 private:
  struct Share {
    std::string zone, machine;
    // With either flag, the node gets a replica only if there are too few other nodes.
    bool silent = false, spared = false;
    size_t own = 0, all = 0, own_led = 0, all_led = 0;
  };
  std::map<NodeId, Share> nodes_;
  sharding::RingOrder ring_;
};

class KeyspaceGrant {
 public:
  // If a restore makes the request, `restore` is the number of its RestoreFence. Otherwise it is 0.
  KeyspaceGrant(const PlannerFacts& facts, KeyspaceRecord wanted, uint64_t restore = 0)
      : facts_(facts),
        directory_(*facts.directory),
        wanted_(std::move(wanted)),
        restore_(restore),
        edits_(facts, true) {}

  Result<DirectoryChange> create() {
    if (const auto mistake = check_name_and_sharding(wanted_)) return keyspace_request_error("{}", mistake->text);
    if (directory_.keyspace_named(wanted_.name))
      return keyspace_request_error("a keyspace {} exists already", wanted_.name);
    if (directory_.keyspaces().size() > kKeyspacesMax)
      return keyspace_request_error("a cluster has at most {} keyspaces", kKeyspacesMax);
    ClusterRecord& cluster = edits_.change.cluster.emplace(*directory_.cluster());
    CAIRN_TRY_VOID(choose_number(cluster));
    const bool compound = wanted_.sharding == Sharding::kCompound, ordered = wanted_.sharding == Sharding::kRange;
    const bool hash = compound || wanted_.sharding == Sharding::kHash;
    const consensus::Protocol protocol = wanted_.replication.protocol;
    choose_default_ranges_and_policy(hash);
    if (protocol == consensus::Protocol::kSites && wanted_.replication_factor == 0) {
      wanted_.replication_factor = std::max(cluster.replication_factor, static_cast<uint32_t>(count_sites(directory_)));
    }
    if (cluster.last_keyspace + 1 >= kRetentionKeyspace)
      return keyspace_request_error("the cluster has used all ids of keyspaces");
    const KeyspaceId id{++cluster.last_keyspace | static_cast<uint32_t>(protocol) * kProtocolUnit |
                        (wanted_.retention_ms != 0 ? kRetentionKeyspace : 0) |
                        keyspace_id_flag_for_sharding(wanted_.sharding)};
    KeyspaceRecord record = wanted_;
    record.rules.clear();
    CAIRN_TRY_VOID(apply_settings(id, record));
    CAIRN_TRY_VOID(add(id, record));
    if ((ordered || compound) && !directory_.keyspaces().contains(kCursorKeyspace))
      CAIRN_TRY_VOID(
          add(kCursorKeyspace,
              {.strategy = {}, .name = std::string(kCursorsName), .sharding = Sharding::kWhole, .ranges = 1}));
    return done(fmt::format("keyspace {} is created with the number {}", record.name, record.number));
  }

  Result<DirectoryChange> change() {
    CAIRN_TRY(const KeyspaceId id, existing());
    KeyspaceRecord record = directory_.keyspace(id);
    CAIRN_TRY_VOID(apply_settings(id, record));
    remember_lower_write_quorum(id, record);
    edits_.change.keyspaces[id] = record;
    return done(fmt::format("keyspace {} is changed", record.name));
  }

  // The writes that a minority has acknowledged under the old setting may still be on those replicas alone.
  void remember_lower_write_quorum(KeyspaceId id, const KeyspaceRecord& changed) {
    const KeyspaceRecord& old = directory_.keyspace(id);
    ClusterRecord cluster = directory_.cluster().value_or(ClusterRecord());
    const uint32_t quorum = old.replication.write_quorum;
    const uint32_t replicas = old.replication_factor != 0 ? old.replication_factor : cluster.replication_factor;
    if (quorum == changed.replication.write_quorum || quorum == 0 || 2 * quorum > replicas) return;
    if (cluster.minority_writes.insert(id).second) edits_.change.cluster = std::move(cluster);
  }

  Result<DirectoryChange> remove() {
    CAIRN_TRY(const KeyspaceId id, existing());
    if (id == kCursorKeyspace) return keyspace_request_error("SCAN needs the keyspace {}", kCursorsName);
    CAIRN_TRY_VOID(drop(id));
    return done(fmt::format("keyspace {} is deleted with all its keys: {} ranges with about {} bytes", wanted_.name,
                            edits_.change.ranges.size(), facts_.bytes_of(id)));
  }

  // The ranges learn the number through propagate_keyspace_rules_to_ranges().
  Result<DirectoryChange> renumber() {
    CAIRN_TRY_VOID(check_level("renumbering a keyspace"));
    CAIRN_TRY(const KeyspaceId id, existing());
    KeyspaceRecord record = directory_.keyspace(id);
    if (record.number == 0) return keyspace_request_error("the keyspace {} holds no keys of clients", record.name);
    // Only for such a keyspace do the nodes check that they have not missed the change (needs_current_number()).
    if (record.number < kDatabases && record.rules.empty())
      return keyspace_request_error("keyspace {} has no prefix rule, so its number is how clients reach it",
                                    record.name);
    if (record.number >= kDatabases) {
      return keyspace_request_error("keyspace {} has the number {}, and only the numbers below {} can be given up",
                                    record.name, record.number, kDatabases);
    }
    if (wanted_.number != 0 && wanted_.number < kDatabases)
      return keyspace_request_error("the numbers below {} belong to applications", kDatabases);
    // That check does not help a node that has missed the rule too, and eventually consistent keyspaces skip it.
    for (const auto& [node, member] : directory_.nodes()) {
      if (member.membership != Membership::kGone && !facts_.reaches(node))
        return keyspace_request_error("node {} does not answer, and would keep using the old number", node.value);
    }
    CAIRN_TRY_VOID(check_no_job_uses_number(id));
    CAIRN_TRY_VOID(choose_number(edits_.change.cluster.emplace(*directory_.cluster())));
    const uint32_t old_number = std::exchange(record.number, wanted_.number);
    edits_.change.keyspaces[id] = record;
    // Connections resolve their SELECT again after a switch. Otherwise one that has selected the old number could
    // still flush this keyspace.
    KeyMoves moves = directory_.key_moves();
    ++moves.switches;
    edits_.change.key_moves = moves.encode();
    return done(fmt::format("keyspace {} gets the number {} instead of {}", record.name, record.number, old_number));
  }

  Result<DirectoryChange> confirm_prefixes() {
    CAIRN_TRY_VOID(check_level("confirming prefix rules"));
    CAIRN_TRY(const KeyspaceId id, existing());
    KeyspaceRecord record = directory_.keyspace(id);
    if (record.rules.empty()) return keyspace_request_error("keyspace {} has no prefix rules", record.name);
    for (PrefixRule& rule : record.rules) rule.is_confirmed = true;
    edits_.change.keyspaces[id] = record;
    return done(fmt::format("the prefix rules of keyspace {} are confirmed", record.name));
  }

 private:
  Result<void> check_level(std::string_view feature) const {
    if (directory_.level() >= kRuleUpkeepLevel) return {};
    return keyspace_request_error("{}", level_too_low(feature, kRuleUpkeepLevel));
  }

  // Backups, restores and imports name keyspaces by their numbers, and a conversion has copied that of its source.
  Result<void> check_no_job_uses_number(KeyspaceId id) const {
    if (directory_.key_moves().running) return keyspace_request_error("{}", directory_.key_moves().running_job_text());
    if (const std::optional<BackupJob> job = BackupCatalog::of(directory_).job)
      return keyspace_request_error("the job {0} is running; wait for it with `cairnd job wait {0}`", job->id());
    if (directory_.import_of(id) == 0) return {};
    return keyspace_request_error("keyspace {} follows an import; wait for its end, or abort it", wanted_.name);
  }

  DirectoryChange done(std::string event) {
    edits_.change.events.push_back(std::move(event));
    return std::move(edits_.change);
  }

  void choose_default_ranges_and_policy(bool has_slots) {
    const consensus::Protocol protocol = wanted_.replication.protocol;
    const bool is_raft = protocol == consensus::Protocol::kRaft;
    const bool can_split = !is_convergent(protocol);
    if (can_split && !is_raft && !wanted_.rebalancing) wanted_.rebalancing = default_rebalancing(wanted_);
    if (wanted_.ranges != 0) return;
    // The initial number of ranges limits merges only if the user has chosen it.
    if (has_slots && can_split && wanted_.ranges_min == 0) wanted_.ranges_min = 1;
    wanted_.ranges = !has_slots ? 1 : is_placed_by_ring_only(wanted_) ? kUsualRingRanges : kUsualRanges;
  }

  bool is_closed(KeyspaceId id) const {
    return !import_fence_error(directory_.import_of(id), {FencedWriter::Kind::kWriter, restore_}).empty();
  }

  Result<void> drop(KeyspaceId id) {
    if (const std::string why = check_feeds_allow_deletion(directory_, id); !why.empty())
      return keyspace_request_error("{}", why);
    if (directory_.key_moves().is_unfinished(id))
      return keyspace_request_error("{}", directory_.key_moves().running_job_text());
    if (directory_.import_of(id) == import_number(kPartialLoadId))
      return keyspace_request_error(
          "a recovery has left it partial; open it first with `cairnd import --accept-partial`");
    if (is_closed(id))
      return keyspace_request_error(
          "it follows an import or a restore; `cairnd import --abort` or `cairnd job cancel` ends that");
    for (const auto& [other, record] : directory_.keyspaces()) {
      const auto inner = std::ranges::find(record.rules, id, &PrefixRule::from);
      if (inner != record.rules.end()) {
        return keyspace_request_error("keyspace {} has its prefix {} from this one; delete that keyspace first",
                                      record.name, sharding::quoted(inner->prefix));
      }
    }
    remove_keyspace_and_ranges(directory_, id, edits_);
    return {};
  }

  Result<KeyspaceId> existing() const {
    const auto id = directory_.keyspace_named(wanted_.name);
    if (!id) return Error{ErrorCode::kNotFound, "no keyspace of that name"};
    if (is_default(*id)) return keyspace_request_error("the keyspace default has no prefix rules, and it stays");
    return *id;
  }

  Result<void> choose_number(ClusterRecord& cluster) {
    if (wanted_.number == 0) {
      // Applications select the lower numbers without asking anybody, and would write to this keyspace or flush it.
      constexpr uint32_t kLowest = kDatabases;
      // Once the highest number was given out, those of deleted keyspaces are used again.
      wanted_.number = cluster.last_number < kKeyspaceNumberMax ? std::max(kLowest, cluster.last_number + 1) : kLowest;
      const auto number = [](const auto& keyspace) { return keyspace.second.number; };
      while (std::ranges::count(directory_.keyspaces(), wanted_.number, number) != 0) ++wanted_.number;
    }
    if (directory_.whole() && wanted_.number < kDatabases)
      return keyspace_request_error("the numbers below {} are the databases of default", kDatabases);
    for (const auto& [id, record] : directory_.keyspaces()) {
      if (record.number != wanted_.number) continue;
      if (restore_ == 0) return keyspace_request_error("keyspace {} has the number {}", record.name, record.number);
      // The automatically created keyspace with this number is replaced in one atomic change. Otherwise a client could
      // create it again in between.
      CAIRN_TRY_VOID(drop(id));
      edits_.change.events.push_back(fmt::format("keyspace {} gives way to {}", record.name, wanted_.name));
    }
    cluster.last_number = std::max(cluster.last_number, wanted_.number);
    return {};
  }

  // Validates and applies the settings that can be changed after a keyspace is created.
  Result<void> apply_settings(KeyspaceId id, KeyspaceRecord& record) const {
    CAIRN_TRY_VOID(check_rebalancing_suits_sharding(record.sharding, wanted_.rebalancing));
    record.strategy = wanted_.strategy;
    record.compression = wanted_.compression;
    record.rebalancing = wanted_.rebalancing;
    record.replication_factor = wanted_.replication_factor;
    record.replication.gate = wanted_.replication.gate;
    record.replication.read_quorum = wanted_.replication.read_quorum;
    if (!consensus::is_convergent(id) && record.replication.write_quorum != wanted_.replication.write_quorum)
      return keyspace_request_error("the write_quorum of a keyspace with one leader changes only in a conversion");
    record.replication.write_quorum = wanted_.replication.write_quorum;
    if (const std::string why = check_keyspace_replication(record, directory_); !why.empty())
      return keyspace_request_error("{}", why);
    record.ranges_min = wanted_.ranges_min;
    const bool whole = record.sharding == Sharding::kWhole;
    if (const std::string why = check_ranges_min_setting(record, whole); !why.empty())
      return keyspace_request_error("{}", why);
    record.leader_zones = wanted_.leader_zones;
    if (const std::string why = check_leader_zones_setting(record); !why.empty())
      return keyspace_request_error("{}", why);
    record.window_ms = wanted_.window_ms;
    record.retention_ms = wanted_.retention_ms;
    if (const std::string why = check_retention_setting(record, has_retention(id)); !why.empty())
      return keyspace_request_error("{}", why);
    record.limit = wanted_.limit;
    if (id == kCursorKeyspace && record.limit != SizeLimit())
      return keyspace_request_error("the keyspace {} holds no keys of clients", kCursorsName);
    if (const std::string why = check_size_limit_setting(record); !why.empty())
      return keyspace_request_error("{}", why);
    if (const std::string why = check_feeds_allow_size_limit(directory_, id, record.limit); !why.empty())
      return keyspace_request_error("{}", why);
    for (const PrefixRule& rule : wanted_.rules) {
      if (std::ranges::find(record.rules, rule.prefix, &PrefixRule::prefix) != record.rules.end()) continue;
      CAIRN_TRY(const KeyspaceId from, previous_owner_of(id, record, rule.prefix));
      if (is_closed(from))
        return keyspace_request_error(
            "the keyspace that has these keys follows an import; `cairnd import --abort` ends that");
      // A restore sends the rule as it was saved, so active. It must not confirm one that the operator has not.
      const bool is_confirmed = directory_.level() >= kRuleUpkeepLevel && (!rule.active() || rule.is_confirmed);
      record.rules.push_back({rule.prefix, from, PrefixRule::State::kAsked, is_confirmed});
    }
    return {};
  }

  // Returns the keyspace that has owned the keys with `prefix` so far. The prefix may extend an active rule of another
  // keyspace; any other overlap is an error.
  Result<KeyspaceId> previous_owner_of(KeyspaceId id, const KeyspaceRecord& own, const std::string& prefix) const {
    CAIRN_TRY_VOID(check_prefix_length(prefix));
    if (id == kCursorKeyspace) return keyspace_request_error("the keyspace {} holds no keys of clients", kCursorsName);
    for (const std::string& former : own.former_prefixes) {
      if (prefix.starts_with(former) && prefix != former)
        return keyspace_request_error("keyspace {} has given up the prefix {}, and can only take all of it again",
                                      own.name, sharding::quoted(former));
    }
    std::map<KeyspaceId, KeyspaceRecord> all = directory_.keyspaces();
    all[id] = own;
    KeyspaceId giver;
    size_t longest = 0, count = 0;
    for (const auto& [other, record] : all) {
      for (const PrefixRule& rule : record.rules) {
        ++count;
        const bool refines = prefix.starts_with(rule.prefix);
        if (rule.prefix.starts_with(prefix) || (refines && (other == id || !rule.active()))) {
          return keyspace_request_error("the prefix {} overlaps with the prefix {} of keyspace {}",
                                        sharding::quoted(prefix), sharding::quoted(rule.prefix), record.name);
        }
        if (!refines || rule.prefix.size() < longest) continue;
        longest = rule.prefix.size();
        giver = other;
      }
    }
    if (count >= kPrefixRulesMax)
      return keyspace_request_error("a cluster has at most {} prefix rules", kPrefixRulesMax);
    if (consensus::is_convergent(giver))
      return keyspace_request_error("keyspace {} has no leader that could stop taking these keys", all.at(giver).name);
    if (const search::Definition* index = index_conflicting_with_prefix(directory_, giver, prefix))
      return keyspace_request_error("the prefix {} would take keys from the index {}", sharding::quoted(prefix),
                                    sharding::quoted(index->name));
    if (const std::string why = check_feeds_allow_prefix_rule(directory_, giver, prefix); !why.empty())
      return keyspace_request_error("{}", why);
    return giver;
  }

  Result<void> add(KeyspaceId id, const KeyspaceRecord& record) {
    NewPlaces places(facts_);
    const size_t asked =
        record.replication_factor != 0 ? record.replication_factor : directory_.cluster()->replication_factor;
    const size_t wanted = std::min(asked, places.nodes());
    if (2 * places.reached() <= wanted)
      return keyspace_request_error("too few nodes answer for {} replicas: only {}", wanted, places.reached());
    const TwoZones zones = two_zones_of(facts_);
    const sharding::ZoneQuotas quotas = id == kCursorKeyspace
                                            ? zones.quotas(id)
                                            : zones.quotas(zones.leader_zones_of(record), static_cast<uint32_t>(asked),
                                                           record.replication.write_quorum);
    for (const auto& [first, last] : sharding::equal_slot_ranges(record.ranges)) {
      sharding::RangeDescriptor range =
          is_ordered(id) ? sharding::make_ordered_range(edits_.allocate_range_id(), record.name, id, {})
                         : sharding::make_slot_range(edits_.allocate_range_id(), record.name, id, first, last, {});
      range.whole = record.sharding == Sharding::kWhole;
      range.number = record.number;
      if (!consensus::is_convergent(id)) range.accept_quorum = record.replication.write_quorum;
      places.place(range, wanted, quotas, is_placed_by_ring_only(record));
      edits_.put(std::move(range));
    }
    edits_.change.keyspaces[id] = record;
    return {};
  }

  const PlannerFacts& facts_;
  const Directory& directory_;
  KeyspaceRecord wanted_;
  const uint64_t restore_;
  RangeChangeOrders edits_;
};

}  // namespace

Result<void> check_keyspace_name(std::string_view name) {
  constexpr std::string_view kLetters = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789_-";
  if (!name.empty() && name.size() <= kNameBytesMax && name.find_first_not_of(kLetters) == std::string_view::npos)
    return {};
  return keyspace_request_error("the name of a keyspace has 1 to {} letters, digits, hyphens and underscores",
                                kNameBytesMax);
}

Result<void> check_prefix_length(std::string_view prefix) {
  if (prefix.empty() || prefix.size() > kPrefixBytesMax)
    return keyspace_request_error("a prefix has 1 to {} bytes", kPrefixBytesMax);
  return {};
}

std::optional<KeyspaceMistake> check_name_and_sharding(const KeyspaceRecord& wanted) {
  if (const Result<void> good = check_keyspace_name(wanted.name); !good)
    return KeyspaceMistake{"name", good.error().message};
  if (wanted.name == "system" || wanted.name == kCursorsName)
    return KeyspaceMistake{"name", fmt::format("the name {} is reserved", wanted.name)};
  const bool has_slots = wanted.sharding == Sharding::kHash || wanted.sharding == Sharding::kCompound;
  if (const uint32_t most = has_slots ? kNewRangesMax : 1; wanted.ranges > most)
    return KeyspaceMistake{"ranges", fmt::format("it can begin with at most {} ranges", most)};
  if (const Result<void> good = check_rebalancing_suits_sharding(wanted.sharding, wanted.rebalancing); !good)
    return KeyspaceMistake{"rebalancing", good.error().message};
  return std::nullopt;
}

Result<DirectoryChange> plan_keyspace_request(const Request& request, const PlannerFacts& facts) {
  auto wanted = KeyspaceRecord::decode(request.text);
  if (!wanted) return keyspace_request_error("the leader of the system range cannot read this keyspace");
  KeyspaceGrant grant(facts, std::move(*wanted), request.serial);
  if (request.kind == Request::Kind::kCreateKeyspace) return grant.create();
  if (request.kind == Request::Kind::kRenumberKeyspace) return grant.renumber();
  if (request.kind == Request::Kind::kConfirmPrefixes) return grant.confirm_prefixes();
  return request.kind == Request::Kind::kChangeKeyspace ? grant.change() : grant.remove();
}

Result<DirectoryChange> plan_size_limit_change(const Request& request, const Directory& directory) {
  const KeyspaceId id{static_cast<uint32_t>(request.slot)};
  const auto wanted = SizeLimitChange::decode(request.text);
  if (!wanted) return keyspace_request_error("the leader of the system range cannot read this size limit");
  if (!directory.keyspaces().contains(id) || id == kCursorKeyspace)
    return Error{ErrorCode::kNotFound, "the keyspace was deleted"};
  KeyspaceRecord record = directory.keyspace(id);
  record.limit = wanted->applied_to(record.limit);
  if (const std::string why = check_size_limit_setting(record); !why.empty()) return keyspace_request_error("{}", why);
  if (const std::string why = check_feeds_allow_size_limit(directory, id, record.limit); !why.empty())
    return keyspace_request_error("{}", why);
  DirectoryChange change;
  change.events = {fmt::format("keyspace {} has maxmemory {} and the policy {}",
                               is_default(id) ? "default" : record.name, record.limit.max_bytes,
                               to_string(record.limit.policy))};
  change.keyspaces[id] = std::move(record);
  return change;
}

Result<DirectoryChange> plan_keyspace_for_database(uint64_t number, const PlannerFacts& facts) {
  const Directory& directory = *facts.directory;
  if (number == 0 || number >= kDatabases || !directory.cluster() || directory.whole())
    return keyspace_request_error("the number {} gets no keyspace automatically", number);
  for (const auto& [id, record] : directory.keyspaces()) {
    if (record.number != number) continue;
    // A conversion's target shares the number of its source, which has the lower serial but not always the lower id.
    if (const KeyMoves& moves = directory.key_moves(); moves.is_unfinished(id)) {
      if (moves.running && moves.running->is_conversion()) continue;
      return keyspace_request_error("{}", moves.running_job_text());
    }
    DirectoryChange nothing;
    nothing.events = {fmt::format("keyspace {} has the number {}", record.name, number)};
    return nothing;
  }
  KeyspaceRecord record = directory.keyspace();
  record.number = static_cast<uint32_t>(number);
  record.leader_zones = two_zones_of(facts).zones_to_copy_from({});
  record.limit = {};  // A cache in database 0 must not make another database lose keys.
  record.name = fmt::format("db{}", number);
  for (int next = 2; directory.keyspace_named(record.name); ++next) record.name = fmt::format("db{}-{}", number, next);
  // For `default`, these three settings may be stored in the ClusterRecord.
  record.ranges = std::min(directory.cluster()->ranges, kNewRangesMax);
  if (record.ranges_min == 0) record.ranges_min = directory.cluster()->ranges_min;
  record.rebalancing = directory.rebalancing();
  return KeyspaceGrant(facts, std::move(record)).create();
}

void remove_keyspace_and_ranges(const Directory& directory, KeyspaceId keyspace, RangeChangeOrders& edits) {
  if (!edits.change.cluster) edits.change.cluster = directory.cluster();
  if (edits.change.cluster) edits.change.cluster->last_range = edits.allocate_range_id();
  edits.change.keyspaces[keyspace] = std::nullopt;
  for (const auto& span : directory.range_map().spans(keyspace)) edits.change.ranges[span.range] = std::nullopt;
}

std::map<KeyspaceId, std::vector<std::string>> fenced_prefixes_by_keyspace(const Directory& directory) {
  std::map<KeyspaceId, std::vector<std::string>> fences;
  for (const auto& [id, record] : directory.keyspaces()) {
    for (const PrefixRule& rule : record.rules) {
      if (rule.state != PrefixRule::State::kAsked) fences[rule.from].push_back(rule.prefix);
    }
    if (!record.former_prefixes.empty()) fences[id].append_range(record.former_prefixes);
  }
  if (const std::optional<KeyMove>& move = directory.key_moves().running; move && !move->has_switched()) {
    if (move->is_conversion()) fences[move->target] = fences[move->source];
    if (move->has_live_target()) fences[move->target].append_range(move->prefixes);
    if (move->stage == KeyMove::Stage::kFencing) fences[move->source].append_range(move->prefixes);
  }
  for (auto& [id, prefixes] : fences) {
    std::ranges::sort(prefixes);
    prefixes.erase(std::ranges::unique(prefixes).begin(), prefixes.end());
  }
  return fences;
}

std::vector<std::string> fenced_prefixes_of(const Directory& directory, KeyspaceId keyspace) {
  return fenced_prefixes_by_keyspace(directory)[keyspace];
}

void propagate_keyspace_rules_to_ranges(const Directory& directory, RangeChangeOrders& edits) {
  auto fences = fenced_prefixes_by_keyspace(directory);
  auto under_way = static_cast<size_t>(std::ranges::count_if(
      directory.with_orders(), [&](RangeId id) { return directory.find_range(id)->order.fences; }));
  for (const auto& [id, row] : directory.ranges()) {
    const std::vector<std::string>& wanted = fences[row.keyspace_id];
    const bool follows = row.fenced == wanted && row.number == directory.keyspace(row.keyspace_id).number &&
                         row.index_version == directory.indexes(row.keyspace_id).record.version &&
                         row.feed == directory.feed(row.keyspace_id);
    if (follows || directory.with_orders().contains(id)) continue;
    if (under_way++ >= kFenceOrdersMax) return;
    edits.order_keyspace_rules_update(row, wanted);
  }
}

bool are_rules_applied_to_all_ranges(const Directory& directory, KeyspaceId keyspace) {
  const std::vector<std::string> wanted = fenced_prefixes_of(directory, keyspace);
  return std::ranges::all_of(directory.range_map().spans(keyspace), [&](const auto& span) {
    const sharding::RangeDescriptor& row = *directory.find_range(span.range);
    return row.fenced == wanted && row.feed == directory.feed(keyspace) &&
           row.number == directory.keyspace(keyspace).number && !row.order.fences;
  });
}

std::optional<std::pair<KeyspaceId, PrefixRule>> next_prefix_rule_to_check(const Directory& directory) {
  for (const auto& [id, record] : directory.keyspaces()) {
    for (const PrefixRule& rule : record.rules) {
      if (rule.state == PrefixRule::State::kAsked ||
          (!rule.active() && are_rules_applied_to_all_ranges(directory, rule.from)))
        return std::pair(id, rule);
    }
  }
  return std::nullopt;
}

DirectoryChange advance_or_drop_prefix_rule(const Directory& directory, KeyspaceId keyspace, const PrefixRule& rule,
                                            bool has_existing_key) {
  KeyspaceRecord record = directory.keyspace(keyspace);
  const auto known = std::ranges::find(record.rules, rule);
  if (known == record.rules.end()) return {};
  DirectoryChange change;
  known->state = rule.state == PrefixRule::State::kAsked ? PrefixRule::State::kFenced : PrefixRule::State::kActive;
  const std::string prefix = sharding::quoted(rule.prefix);
  if (has_existing_key) {
    record.rules.erase(known);
    change.events = {fmt::format("keyspace {} does not get the prefix {}: such a key exists", record.name, prefix)};
  } else if (known->active()) {
    std::erase_if(record.former_prefixes, [&](const std::string& former) { return former.starts_with(rule.prefix); });
    change.events = {fmt::format("keyspace {} has the prefix {}", record.name, prefix)};
  }
  change.keyspaces[keyspace] = std::move(record);
  return change;
}

}  // namespace cairn::server
