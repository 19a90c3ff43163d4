#include "server/cluster/state/primary_zone.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <ranges>
#include <set>

#include "base/text.h"
#include "server/cluster/state/directory.h"
#include "server/cluster/state/replication_rules.h"

namespace cairn::server {
namespace {
// Commas separate the zones, unless the whole value is the name of one.
std::vector<std::string> parse_primary_zones(const Directory& directory, std::string_view value) {
  const auto has_it = [&](const auto& node) { return node.second.zone == value; };
  if (value.contains(',') && std::ranges::any_of(directory.all_nodes(), has_it)) return {std::string(value)};
  std::vector<std::string> zones;
  for (const auto& part : std::views::split(value, ',')) zones.emplace_back(trimmed(std::string_view(part)));
  return zones;
}
}  // namespace

std::vector<std::string> stored_primary_zones(const Directory& directory) {
  const auto stored = directory.settings().values.find(std::string(kPrimaryZoneKey));
  if (stored == directory.settings().values.end()) return {};
  return parse_primary_zones(directory, stored->second);
}

Result<void> check_primary_zone_value(const Directory& directory, std::string_view value) {
  const KeyspaceRecord record{.strategy = {}, .leader_zones = parse_primary_zones(directory, value)};
  std::string why = check_leader_zones_setting(record);
  if (why.empty()) why = check_zones_have_nodes(directory, record.leader_zones);
  if (why.empty()) return {};
  return Error{ErrorCode::kInvalidArgument, fmt::format("{}: {}", kPrimaryZoneKey, why)};
}

std::string check_zones_have_nodes(const Directory& directory, const std::vector<std::string>& zones) {
  std::set<std::string_view> known;
  for (const auto& [id, record] : directory.nodes()) {
    if (!record.leaves() && !record.zone.empty()) known.insert(record.zone);
  }
  for (const std::string& zone : zones) {
    if (known.contains(zone)) continue;
    return fmt::format("no node is in the zone {}; {}", sharding::quoted(zone),
                       known.empty() ? "set cluster.zone on the nodes first"
                                     : fmt::format("the nodes are in {}", fmt::join(known, ", ")));
  }
  return {};
}

}  // namespace cairn::server
