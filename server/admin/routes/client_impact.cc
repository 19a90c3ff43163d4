#include "server/admin/routes/client_impact.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <nlohmann/json.hpp>

#include "server/cluster/planner/cluster_health.h"
#include "server/cluster/status/write_blocks.h"
#include "server/node/node_admin.h"

namespace cairn::server {
namespace {

// Returns an empty text if only the system range has stopped.
std::string stopped_keyspaces_text(const NodeAdmin& node) {
  constexpr size_t kNamesMax = 5;
  std::vector<std::string> names;
  for (const WriteBlock& block : node.write_blocks()) {
    if (block.reason != WriteBlock::Reason::kRanges) continue;
    for (const KeyspaceId id : block.keyspaces)
      names.push_back(is_default(id) ? "default" : node.directory().keyspace(id).name);
  }
  if (names.empty()) return {};
  const size_t all = names.size();
  names.resize(std::min(all, kNamesMax));
  return fmt::format("The outage affects the keyspace{} {}{}. ", all == 1 ? "" : "s", fmt::join(names, ", "),
                     all > kNamesMax ? fmt::format(" and {} more", all - kNamesMax) : "");
}

}  // namespace

bool serves_all_keys(const NodeAdmin& node) {
  const HealthSummary& health = node.health();
  const auto concerns_clients = [](const HealthMessage& message) {
    return message.name == "clients_paused" || message.name == "commands_fail" || message.name == "forwards_wait";
  };
  std::string why;
  return node.cluster_ready(&why) && !health.failing() && node.write_blocks().empty() &&
         std::ranges::none_of(health.messages, concerns_clients);
}

void add_client_impact(nlohmann::json& messages, const NodeAdmin& node) {
  const auto begin_hint = [](nlohmann::json& message, const std::string& text) {
    message["hint"] = text + message.at("hint").get<std::string>();
  };
  if (messages.empty()) return;  // The health may have changed since they were listed.
  if (node.health().failing()) return begin_hint(messages.front(), stopped_keyspaces_text(node));
  for (nlohmann::json& message : messages) {
    if (message.at("name") == "node_unreachable" && serves_all_keys(node))
      return begin_hint(message, "All keys are still served. ");
  }
}

}  // namespace cairn::server
