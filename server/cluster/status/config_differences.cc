#include "server/cluster/status/config_differences.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <cstdint>
#include <set>
#include <string>

#include "server/commands/rows/level.h"

namespace cairn::server {
namespace {

constexpr std::string_view kSetOnOneNode = "runtime";

void report_open_ports(const std::map<NodeId, ConfigFacts>& nodes, uint32_t level, ConfigDifferences& out) {
  std::vector<uint64_t> open_to_clients, open_to_peers;
  for (const auto& [id, facts] : nodes) {
    if (!facts.clients_need_login) open_to_clients.push_back(id.value);
    if (facts.clients_need_login && !facts.peers_need_secret) open_to_peers.push_back(id.value);
  }
  if (!open_to_clients.empty() && open_to_clients.size() < nodes.size()) {
    out.warnings.push_back({"password_differs",
                            fmt::format("node {} serves all keys without the password that other nodes require",
                                        fmt::join(open_to_clients, ", ")),
                            "CONFIG SET requirepass sets one password for all nodes."});
  }
  // The upgrade itself is the remedy, and each of its steps waits for a healthy cluster.
  if (!open_to_peers.empty() && level < kGeneratedSecretLevel) {
    out.notes.push_back({"peer_port_open",
                         "the nodes admit other nodes without a secret, although clients need a login",
                         "The peer port closes when the upgrade is finished."});
  } else if (!open_to_peers.empty()) {
    out.warnings.push_back(
        {"peer_port_open",
         fmt::format("node {} still admits other nodes without a secret, although clients need a login",
                     fmt::join(open_to_peers, ", ")),
         "The port closes once every member has the generated secret. Start or remove the nodes "
         "that are down, or set peer.secret."});
  }
}

void report_setting(const std::map<NodeId, ConfigFacts>& nodes, const std::string& key, const StoredSettings& stored,
                    ConfigDifferences& out) {
  const auto stored_value = stored.values.find(key);
  const bool is_stored = stored_value != stored.values.end();
  std::map<std::string, std::vector<uint64_t>> in_effect, overruled;
  for (const auto& [id, facts] : nodes) {
    const auto own = std::ranges::find(facts.own_settings, key, &OwnSetting::key);
    if (own != facts.own_settings.end() && (own->origin == kSetOnOneNode || !is_stored)) {
      in_effect[own->value].push_back(id.value);
      if (own->origin != kSetOnOneNode) continue;
      out.notes.push_back(
          {"setting_not_stored",
           fmt::format("{} is {} on node {} only until it restarts or reloads", key, own->value, id.value),
           fmt::format("Store it with `cairnd config set`, or end it with `cairnd config unset {} --node {}`.", key,
                       id.value)});
      continue;
    }
    in_effect[is_stored ? stored_value->second : "the default"].push_back(id.value);
    if (own != facts.own_settings.end()) overruled[own->origin + " says " + own->value].push_back(id.value);
  }
  const auto listed = [](const auto& groups) {
    std::vector<std::string> parts;
    for (const auto& [what, ids] : groups) parts.push_back(fmt::format("{} on node {}", what, fmt::join(ids, ", ")));
    return fmt::format("{}", fmt::join(parts, "; "));
  };
  if (in_effect.size() > 1) {
    out.notes.push_back({"setting_differs", fmt::format("{} is {}", key, listed(in_effect)),
                         fmt::format("`cairnd config set {}=VALUE` gives all nodes one value.", key)});
  }
  if (!overruled.empty()) {
    out.notes.push_back(
        {"setting_overruled", fmt::format("{} is stored as {}, but {}", key, stored_value->second, listed(overruled)),
         fmt::format("The stored value applies. Remove the other one, or run `cairnd config unset {}`.", key)});
  }
}

}  // namespace

ConfigDifferences compare_configs(const std::map<NodeId, ConfigFacts>& nodes, const StoredSettings& stored,
                                  uint32_t level) {
  ConfigDifferences out;
  report_open_ports(nodes, level, out);
  std::set<std::string> keys;
  for (const auto& [id, facts] : nodes) {
    for (const OwnSetting& own : facts.own_settings) keys.insert(own.key);
  }
  for (const std::string& key : keys) report_setting(nodes, key, stored, out);
  return out;
}

}  // namespace cairn::server
