#include "server/cluster/planner/leader_zones.h"

#include <fmt/format.h>

#include <algorithm>
#include <optional>

#include "server/cluster/planner/planner_facts.h"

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
                      "takes other zones, or `default` for none.",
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
                                                       const KeyspaceRecord& record) {
  const Directory& directory = *facts.directory;
  const std::string name = is_default(id) ? "default" : record.name;
  for (const std::string& zone : record.leader_zones) {
    const auto has_it = [&](const auto& node) { return node.second.zone == zone; };
    if (std::ranges::none_of(directory.nodes(), has_it)) return unknown_leader_zone_message(name, zone);
  }
  const std::string& zone = record.leader_zones.front();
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
}  // namespace

std::vector<HealthMessage> unmet_leader_zone_messages(const PlannerFacts& facts) {
  std::vector<HealthMessage> notes;
  for (const auto& [id, record] : facts.directory->keyspaces()) {
    if (record.leader_zones.empty()) continue;
    if (auto note = unmet_leader_zone_message(facts, id, record)) notes.push_back(std::move(*note));
  }
  return notes;
}

}  // namespace cairn::server
