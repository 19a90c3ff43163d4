#include "test/sim/modes.h"

#include <algorithm>
#include <array>

#include "server/replica/commit/ack_gate.h"
#include "test/sim/crossing/crossing.h"

namespace cairn::sim {
namespace {
constexpr auto kModeNames = std::to_array<std::string_view>(
    {"mix",          "network",    "process", "clock",      "disk",   "power",    "keyspaces",
     "addresses",    "multipaxos", "zab",     "durability", "quorum", "sites",    "series",
     "transactions", "one-slot",   "indexes", "cuts",       "feed",   "crossing", "directed",
     "traces",       "backups",    "stays",   "steady",     "zones",  "moves",    "links"});

bool is_one_of(std::string_view mode, std::initializer_list<std::string_view> modes) {
  return std::ranges::count(modes, mode) != 0;
}

Aim::Dimension yes_or_no(std::string_view name) { return {name, {"yes", "no"}}; }

std::vector<Aim::Dimension> dimensions_of_crossing() {
  std::vector<Aim::Dimension> all;
  for (uint8_t index = 0; index < crossing::kDimensions; ++index) {
    const crossing::Axis& axis = crossing::space().axis(crossing::Dimension{index});
    all.push_back({axis.name, {}});
    for (const crossing::Value& value : axis.values) all.back().values.push_back(value.name);
  }
  return all;
}

std::vector<Aim::Dimension> dimensions_with_nemesis(std::string_view mode) {
  std::vector<Aim::Dimension> all{dimensions::kNodes, dimensions::kOperator};
  for (const char* name : {"frequent-faults", "tiny-segments", "long-commands", "bulk", "cold-rows", "mixed-promises",
                           "chunks", "lease-reads"})
    all.push_back(yes_or_no(name));
  if (is_one_of(mode, {"durability", "series", "transactions", "one-slot", "indexes", "cuts", "feed"})) {
    all.push_back(dimensions::kLeaderProtocol);
  } else if (!is_one_of(mode, {"quorum", "sites"})) {
    all.insert(all.end(), {dimensions::kWorkload, yes_or_no("follower-reads"), yes_or_no("eager-clients")});
  }
  if (is_one_of(mode, {"durability", "feed"}))
    all.push_back({"durability", {server::kDurabilityNames.begin(), server::kDurabilityNames.end()}});
  if (is_one_of(mode, {"quorum", "sites"})) all.push_back(yes_or_no("ring"));
  if (mode == "moves") all.insert(all.end(), {dimensions::kMovedKeys, yes_or_no("small-change-logs")});
  if (mode == "transactions" || mode == "moves") all.push_back(yes_or_no("across-keyspaces"));
  if (mode == "quorum") all.push_back(dimensions::kQuorums);
  if (mode == "feed") all.insert(all.end(), {dimensions::kFeedEnding, yes_or_no("small-queues")});
  return all;
}
}  // namespace

std::span<const std::string_view> mode_names() { return kModeNames; }

bool has_nemesis(std::string_view mode) {
  return !is_one_of(mode, {"crossing", "directed", "traces", "backups", "stays", "steady", "zones", "links"});
}

std::vector<Aim::Dimension> dimensions_of(std::string_view mode) {
  if (has_nemesis(mode)) return dimensions_with_nemesis(mode);
  if (mode == "crossing") return dimensions_of_crossing();
  if (mode == "stays")
    return {dimensions::kOddNodes, dimensions::kAnyProtocol, dimensions::kScope,
            yes_or_no("idle"),     yes_or_no("gathers"),     yes_or_no("converts")};
  if (mode == "steady")
    return {dimensions::kSteadyClients, dimensions::kLeaderProtocol, yes_or_no("splits"), yes_or_no("workers"),
            yes_or_no("mostly-crossing")};
  if (mode == "zones")
    return {dimensions::kZoneSizes,       dimensions::kZoneReplicas,   dimensions::kLeaderProtocol,
            dimensions::kIncident,        yes_or_no("flexible"),       yes_or_no("reshapes"),
            yes_or_no("late-switchover"), yes_or_no("larger-primary"), yes_or_no("outdated-standby"),
            yes_or_no("key-move"),        dimensions::kLateChange,     yes_or_no("default-has-primary"),
            yes_or_no("primary-setting")};
  return {};
}

}  // namespace cairn::sim
