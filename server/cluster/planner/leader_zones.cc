#include "server/cluster/planner/leader_zones.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <map>
#include <optional>
#include <span>

#include "server/cluster/planner/advice.h"
#include "server/cluster/planner/key_move_grants.h"
#include "server/cluster/planner/planner_facts.h"
#include "server/cluster/state/primary_zone.h"
#include "server/cluster/zones/standby_marks.h"
#include "sharding/range_orders.h"

namespace cairn::server {
namespace {
constexpr const char* kUnmetName = "leader_zones_unmet";

bool is_in_zone(const PlannerFacts& facts, NodeId node, std::string_view zone) {
  const auto record = facts.directory->nodes().find(node);
  return record != facts.directory->nodes().end() && record->second.zone == zone;
}

HealthMessage unknown_leader_zone_message(std::string_view keyspace, std::string_view zone) {
  return {kUnmetName, false,
          fmt::format("keyspace {} wants leaders in the zone {}, which no node has", keyspace, sharding::quoted(zone)),
          fmt::format("Compare it with cluster.zone in `cairnd node list`. `cairnd keyspace set {} --leader-zones` "
                      "takes other zones, and `cairnd config set` another cluster.primary_zone.",
                      keyspace)};
}

// Returns the cause and the remedy for a range that is led outside of the zone.
std::pair<std::string_view, std::string_view> why_leader_is_outside_zone(const PlannerFacts& facts,
                                                                         const sharding::RangeDescriptor& row,
                                                                         std::string_view zone) {
  const auto can_lead_there = [&](const auto& entry) {
    return is_in_zone(facts, entry.first, zone) && facts.can_lead(entry.first);
  };
  if (std::ranges::none_of(facts.directory->nodes(), can_lead_there))
    return {"no node there can lead", "The leaders return when a node of that zone is healthy and not drained."};
  if (std::ranges::none_of(row.members, can_lead_there)) {
    return {"no node there that can lead has a replica",
            "A replica moves there while all replicas are healthy, if that node has free space and no operator has "
            "placed the range within cluster.settle_time. `cairnd range move` does it manually."};
  }
  return {"the replica there has not taken over yet",
          "It does so when its node has been healthy for a few seconds, and the replica has caught up."};
}

std::optional<HealthMessage> unmet_leader_zone_message(const PlannerFacts& facts, KeyspaceId id,
                                                       const std::vector<std::string>& zones) {
  const Directory& directory = *facts.directory;
  const std::string name = is_default(id) ? "default" : directory.keyspace(id).name;
  for (const std::string& zone : zones) {
    const auto has_it = [&](const auto& node) { return node.second.zone == zone; };
    // A recovery lists the lost zone behind the promoted one, which is no typing mistake.
    const bool may_be_lost = zone != zones.front();
    if (std::ranges::none_of(may_be_lost ? directory.all_nodes() : directory.nodes(), has_it))
      return unknown_leader_zone_message(name, zone);
  }
  const std::string& zone = zones.front();
  const auto spans = directory.range_map().spans(id);
  const sharding::RangeDescriptor* example = nullptr;
  size_t elsewhere = 0;
  for (const sharding::RangeMap::Span& span : spans) {
    const sharding::RangeDescriptor& row = *directory.find_range(span.range);
    const RangeFacts* led = facts.led(row);
    if (led == nullptr || is_in_zone(facts, led->leader, zone)) continue;
    if (elsewhere++ == 0) example = &row;
  }
  if (example == nullptr) return std::nullopt;
  const auto [cause, remedy] = why_leader_is_outside_zone(facts, *example, zone);
  return HealthMessage{
      kUnmetName, false,
      fmt::format("keyspace {} wants leaders in the zone {}, and has {} of {} elsewhere; for range {}, {}", name,
                  sharding::quoted(zone), elsewhere, spans.size(), example->id.value, cause),
      std::string(remedy)};
}

template <class Name>
std::string abridged_list(std::string_view noun, const std::vector<Name>& names) {
  constexpr size_t kListedMax = 8;
  const size_t listed = std::min(names.size(), kListedMax);
  return fmt::format("{}{} {}{}", noun, names.size() == 1 ? "" : "s", fmt::join(std::span(names).first(listed), ", "),
                     listed < names.size() ? fmt::format(" and {} more", names.size() - listed) : "");
}

// Collects the ranges that lack replicas in one of their zones, by the name and the text of their warning.
class ZoneShortages {
 public:
  explicit ZoneShortages(const TwoZones& zones) : zones_(zones) {}

  void check(RangeId range, const std::vector<NodeId>& voters, const sharding::ZoneQuotas& quotas) {
    if (!quotas.applies()) return;
    const auto add = [&](const char* name, std::string text) {
      ranges_[{name, std::move(text)}].push_back(range.value);
    };
    const size_t in_primary = zones_.count_in(voters, quotas.primary);
    if (zones_.count_in(voters, quotas.standby) == 0) {
      add("standby_lags", fmt::format("standby zone {} has no voting replica of", quotas.standby));
    } else if (in_primary < quotas.in_primary) {
      add("primary_zone_unmet", fmt::format("primary zone {} has too few replicas of", quotas.primary));
    } else if (quotas.is_synchronous && in_primary > quotas.in_primary) {
      add("primary_zone_unmet",
          fmt::format("standby zone {} has too few replicas to confirm every write of", quotas.standby));
    }
  }

  void add_warnings(Advice& advice) const {
    for (const auto& [warning, ranges] : ranges_) {
      advice.warnings.push_back(
          {warning.first, false, warning.second + " " + abridged_list("range", ranges),
           "Replicas move there automatically. If `cairnd job list` shows no moves that advance, that zone "
           "needs more healthy nodes or disk space. An outdated copy there takes space until its new replica has "
           "arrived."});
    }
  }

 private:
  const TwoZones& zones_;
  std::map<std::pair<std::string, std::string>, std::vector<uint64_t>> ranges_;
};

// One forgotten setting would otherwise end the primary zone in silence.
void warn_of_node_without_zone(const PlannerFacts& facts, Advice& advice) {
  std::set<std::string_view> zones;
  std::vector<uint64_t> without_zone;
  for (const auto& [id, record] : facts.directory->nodes()) {
    if (record.leaves()) continue;
    record.zone.empty() ? without_zone.push_back(id.value) : void(zones.insert(record.zone));
  }
  const auto names_zones = [](const auto& keyspace) { return !keyspace.second.leader_zones.empty(); };
  if (zones.size() != 2 || without_zone.empty()) return;
  if (stored_primary_zones(*facts.directory).empty() && std::ranges::none_of(facts.directory->keyspaces(), names_zones))
    return;
  advice.warnings.push_back(
      {"primary_zone_unmet", false,
       "no keyspace has a primary zone, because cluster.zone is not set on " + abridged_list("node", without_zone),
       "Name one of the two zones there, or a third one if the node is meant to break ties."});
}

void note_keyspaces_with_other_primary(const Directory& directory, const TwoZones& zones, Advice& advice) {
  const std::string primary = zones.quotas().primary;
  std::vector<std::string_view> names;
  for (const auto& [id, record] : directory.keyspaces()) {
    if (consensus::is_convergent(id) || directory.replication_factor(id) < 2) continue;
    if (zones.quotas(id).primary != primary) names.emplace_back(record.name);
  }
  if (names.empty()) return;
  advice.notes.push_back(
      {"primary_zone_differs", false,
       fmt::format("the keyspace default and the system range have {}, unlike {}",
                   primary.empty() ? "no primary zone" : "the primary zone " + primary,
                   abridged_list("keyspace", names)),
       directory.level() < kPrimaryZoneLevel
           ? "Until the upgrade is finished, give all keyspaces the same `--leader-zones`."
           : "If one zone should serve everything alone, set cluster.primary_zone, and let each of them "
             "follow it with `cairnd keyspace set NAME --leader-zones default`."});
}

bool is_member_of_zone(const PlannerFacts& facts, NodeId node, const std::string& zone) {
  const auto record = facts.directory->nodes().find(node);
  return record != facts.directory->nodes().end() && !record->second.leaves() && record->second.zone == zone;
}

bool reaches_zone(const PlannerFacts& facts, NodeId from, const std::string& zone) {
  return facts.reaches(from) && std::ranges::any_of(facts.directory->nodes(), [&](const auto& entry) {
           const NodeId to = entry.first;
           if (!is_member_of_zone(facts, to, zone)) return false;
           return from == facts.self ? facts.reaches(to) : std::ranges::count(facts.node(from).hears, to) != 0;
         });
}

// A recovery continues with the log of a voter. But a zone may have only one, and the data must not stop while that is
// down. Then a learner counts, which brings the voter up to date before a recovery (SurvivorCatchUp).
LogIndex system_log_held_in(const PlannerFacts& facts, const std::string& zone) {
  if (is_member_of_zone(facts, facts.self, zone)) return facts.group0->applied;
  std::optional<LogIndex> on_voters;
  LogIndex on_learners;
  for (const consensus::PeerStatus& peer : facts.group0->peers) {
    const NodeId node = peer.member.node;
    if (!is_member_of_zone(facts, node, zone) || !facts.reaches(node) || peer.suspect ||
        facts.node(node).has_corrupt_metadata)
      continue;
    if (peer.voter) on_voters = std::max(on_voters.value_or(LogIndex()), peer.match);
    if (!peer.voter) on_learners = std::max(on_learners, peer.match);
  }
  return on_voters.value_or(on_learners);
}
}  // namespace

std::vector<HealthMessage> unmet_leader_zone_messages(const PlannerFacts& facts) {
  std::vector<HealthMessage> notes;
  const TwoZones zones = two_zones_of(facts);
  bool has_note_on_inherited_zones = false;
  for (const auto& [id, record] : facts.directory->keyspaces()) {
    const bool inherits = is_default(id) || record.leader_zones.empty();
    const std::vector<std::string> wanted = inherits ? zones.leader_zones(id) : record.leader_zones;
    if (wanted.empty() || (inherits && has_note_on_inherited_zones)) continue;
    std::optional<HealthMessage> note = unmet_leader_zone_message(facts, id, wanted);
    if (!note) continue;
    notes.push_back(std::move(*note));
    has_note_on_inherited_zones = has_note_on_inherited_zones || inherits;
  }
  return notes;
}

TwoZones two_zones_of(const PlannerFacts& facts) {
  const auto has_no_zone = [&](const auto& node) { return !node.second.leaves() && facts.node(node.first).zone == ""; };
  return TwoZones(*facts.directory, std::ranges::any_of(facts.directory->nodes(), has_no_zone));
}

std::string why_move_breaks_zone_quotas(const PlannerFacts& facts, RangeId range, const std::vector<NodeId>& nodes) {
  const sharding::RangeDescriptor& row = *facts.directory->find_range(range);
  const TwoZones zones = two_zones_of(facts);
  const sharding::ZoneQuotas quotas = zones.quotas(row.keyspace_id);
  std::vector<NodeId> working = sharding::nodes_of(row.members);
  // A standby replica that is merely cut off is still what a promotion would continue with.
  const auto has_failed = [&](NodeId node) {
    return zones.is_in(node, quotas.standby) ? facts.is_dead(node) : !facts.reaches(node);
  };
  std::erase_if(working, [&](NodeId node) { return has_failed(node) && std::ranges::count(nodes, node) == 0; });
  for (const std::string& zone : {quotas.standby, quotas.primary}) {
    if (zones.count_in(nodes, zone) >= std::min<size_t>(quotas.of(zone), zones.count_in(working, zone))) continue;
    return fmt::format(
        "range {} needs {} of its replicas in the {} zone {}; `cairnd keyspace set --leader-zones` changes that",
        range.value, quotas.of(zone), zone == quotas.primary ? "primary" : "standby", sharding::quoted(zone));
  }
  return {};
}

void add_primary_zone_advice(const PlannerFacts& facts, const std::vector<NodeId>& system_voters, Advice& advice) {
  const TwoZones zones = two_zones_of(facts);
  ZoneShortages shortages(zones);
  if (sharding::ZoneQuotas system = zones.quotas(); system.applies()) {
    // If the keys need both zones anyway, the primary may be too small for a majority.
    system.in_primary = system.is_synchronous ? 1 : static_cast<uint32_t>(system_voters.size() / 2 + 1);
    system.is_synchronous = false;
    shortages.check(kSystemRange, system_voters, system);
  }
  for (const auto& [id, row] : facts.directory->ranges())
    shortages.check(id, sharding::nodes_of(row.members), zones.quotas(row.keyspace_id));
  shortages.add_warnings(advice);
  warn_of_node_without_zone(facts, advice);
  note_keyspaces_with_other_primary(*facts.directory, zones, advice);
}

DirectoryChange plan_clearing_of_replaced_zones(const PlannerFacts& facts) {
  const Directory& directory = *facts.directory;
  const std::vector<std::string>& replaced = directory.keyspace().leader_zones;
  if (replaced.empty() || facts.has_unapplied_writes || stored_primary_zones(directory).empty()) return {};
  DirectoryChange change;
  for (const auto& [id, record] : directory.keyspaces()) {
    if (record.leader_zones != replaced) continue;
    change.keyspaces[id].emplace(record).leader_zones.clear();
    change.events.push_back(
        fmt::format("keyspace {} follows {}", is_default(id) ? "default" : record.name, kPrimaryZoneKey));
  }
  return check_change_beside_key_move(change, directory) ? change : DirectoryChange();
}

std::optional<std::string> zone_to_promote(const PlannerFacts& facts) {
  const Directory& directory = *facts.directory;
  const TwoZones zones(directory);
  // Any replication factor above one gives the two names.
  const sharding::ZoneQuotas quotas = zones.quotas(stored_primary_zones(directory), 3, 0);
  const auto survives = [&](const auto& node) {
    return zones.is_in(node.first, quotas.primary) && !facts.given_up->contains(node.first);
  };
  if (!quotas.applies() || std::ranges::any_of(directory.nodes(), survives)) return std::nullopt;
  return quotas.standby;
}

std::optional<std::string> plan_standby_marks(const PlannerFacts& facts) {
  return next_standby_marks(*facts.directory, facts.group0->last_index.next(),
                            [&](const std::string& zone) { return system_log_held_in(facts, zone); });
}

std::set<NodeId> nodes_closer_to_waiting_standby(const PlannerFacts& facts) {
  std::set<std::string> zones;
  for (const auto& [keyspace, zone] : unconfirmed_keyspaces(*facts.directory)) zones.insert(zone);
  std::set<NodeId> closer;
  for (const std::string& zone : zones) {
    if (reaches_zone(facts, facts.self, zone)) continue;
    for (const auto& [id, record] : facts.directory->nodes()) {
      if (reaches_zone(facts, id, zone)) closer.insert(id);
    }
  }
  return closer;
}

bool reachable_standby_awaits_metadata(const PlannerFacts& facts, KeyspaceId keyspace) {
  const ZoneByKeyspace unconfirmed = unconfirmed_keyspaces(*facts.directory);
  const auto standby = unconfirmed.find(keyspace);
  return standby != unconfirmed.end() && std::ranges::any_of(facts.directory->nodes(), [&](const auto& entry) {
           return reaches_zone(facts, entry.first, standby->second);
         });
}

}  // namespace cairn::server
