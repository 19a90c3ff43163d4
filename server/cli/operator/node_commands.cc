// cairnd node ...
#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>

#include "server/cli/operator/operator_commands.h"
#include "server/cli/operator/waiting.h"

namespace cairn::server {
namespace {

using nlohmann::json;

constexpr uint64_t kDrainLimit = 60;  // s

std::string node_path(const OperatorCall& call, std::string_view action = {}) {
  return fmt::format("/v1/nodes/{}{}", call.number("node"), action);
}

// Every node also has the system range, and `cairnd status` and `cairnd range list` count it.
std::string copies_cell(const json& ranges_held) { return std::to_string(ranges_held.get<uint64_t>() + 1); }

Result<void> list_nodes(const OperatorCall& call) {
  return call.list("/v1/nodes", table_view({{"NODE", "/id"},
                                            {"STATE", "/state"},
                                            {"MEMBERSHIP", "/membership"},
                                            {"ZONE", "/zone"},
                                            {"VERSION", "/facts/version"},
                                            {"REPLICAS", "/ranges_held", copies_cell},
                                            {"DATA", "/bytes_held", size_cell},
                                            {"FREE", "/facts/disk_free_bytes", size_cell},
                                            {"CLIENTS", "/client_addr"},
                                            {"PEERS", "/peer_addr"},
                                            {"ADMIN", "/admin_addr"},
                                            {"NAME", "/name"}}));
}

Result<void> drain_node(const OperatorCall& call) {
  CAIRN_TRY(const json granted, call.order("POST", node_path(call, "/drain")));
  if (granted.is_null()) return {};
  const auto has_leader = [](const json& range) {  // a convergent one has only peers
    return std::ranges::any_of(range.at("replicas"),
                               [](const json& replica) { return replica.at("role") == "leader"; });
  };
  uint64_t most = 0;
  const auto look = [&]() -> Result<std::optional<WorkLeft>> {
    CAIRN_TRY(const json ranges, call.client.get_pages(fmt::format("/v1/ranges?leader={}", call.number("node"))));
    const auto led = static_cast<uint64_t>(std::ranges::count_if(ranges, has_leader));
    most = std::max(most, led);
    return led == 0 ? std::nullopt : std::optional(WorkLeft{most - led, most, "leaderships"});
  };
  return wait_for_work(call, "the drain", look, kDrainLimit);
}

Result<void> decommission_node(const OperatorCall& call) {
  const uint64_t node = call.number("node");
  CAIRN_TRY(const AdminClient watcher, other_than(call.client, node));
  CAIRN_TRY(const json granted, call.order("POST", node_path(call, "/decommission"), true));
  if (granted.is_null() || call.input.has("--no-wait")) return {};
  CAIRN_TRY_VOID(wait_for_decommission(call, watcher, node));
  call.tell(fmt::format("node {} has left the cluster", node));
  return {};
}

Result<void> node_log_level(const OperatorCall& call) {
  if (!call.input.has("level")) {
    if (call.input.has("--for")) return Error{ErrorCode::kInvalidArgument, "--for needs a level"};
    return call.ask_nodes("GET", "/v1/node/log-level", fields_view);
  }
  json body = {{"level", call.input.text("level")}};
  if (call.input.has("--for")) body["for_s"] = call.number("--for");
  return call.on_nodes([&](const AdminClient& node) { return node.call("PUT", "/v1/node/log-level", body); },
                       fields_view);
}

Result<void> node_profile(const OperatorCall& call) {
  const auto percent = [](const json& share) { return fmt::format("{:.1f} %", 100 * share.get<double>()); };
  const auto ms = [](const json& seconds) { return fmt::format("{:.3f} ms", 1000 * seconds.get<double>()); };
  const auto phases = [](const json& seconds) {
    std::vector<std::string> parts;
    for (const auto& phase : seconds.items())
      parts.push_back(fmt::format("{} {:.3f} s", phase.key(), phase.value().get<double>()));
    return value_cell(parts);
  };
  const JsonView loops = table_view({{"LOOP", "/loop"},
                                     {"BUSY", "/busy_share", percent},
                                     {"TURNS", "/turns"},
                                     {"P50", "/turn_s/p50", ms},
                                     {"P99", "/turn_s/p99", ms},
                                     {"PHASES", "/phases_s", phases}});
  return call.ask_nodes("GET", call.with_query("/v1/node/profile", {"--seconds"}),
                        [&](const json& profile) { return loops(profile.at("loops")); });
}

Result<void> node_slow_commands(const OperatorCall& call) {
  const auto words = [](const json& list) {
    return fmt::format("{}", fmt::join(list.get<std::vector<std::string>>(), " "));
  };
  return call.ask_nodes("GET", call.with_query("/v1/node/slow-commands", {"--limit"}),
                        table_view({{"TIME", "/at", seconds_cell},
                                    {"MICROSECONDS", "/duration_us"},
                                    {"CLIENT", "/client"},
                                    {"NAME", "/client_name"},
                                    {"COMMAND", "/arguments", words}}));
}

}  // namespace

void add_node_commands(CliTable& table) {
  const CliArgument node{"node", "NODE", "its number or name", true};
  table.insert(
      table.end(),
      {{.name = "node", .summary = "inspect nodes, drain them and remove them"},
       operator_command("node list", "list the nodes with their names, zones, versions and addresses", {}, list_nodes),
       operator_command("node show", "show the details of one node", {node},
                        [](const OperatorCall& call) { return call.list(node_path(call), fields_view); }),
       operator_command("node drain", "move all leaders off a node until it is resumed",
                        {node, kDryRunOption, kNoWaitOption, kTimeoutOption}, drain_node),
       operator_command("node resume", "end a drain, or cancel a decommission", {node, kDryRunOption},
                        [](const OperatorCall& call) -> Result<void> {
                          CAIRN_TRY_VOID(call.order("POST", node_path(call, "/resume")));
                          return {};
                        }),
       operator_command("node decommission", "move all replicas away from a node, and remove it permanently",
                        {node, kDryRunOption, kYesOption, kNoWaitOption, kTimeoutOption}, decommission_node),
       operator_command("node log-level", "show or change which log lines a node writes",
                        {{"level", "LEVEL", "the new one", false, false, {"debug", "info", "warn", "error"}},
                         {"--for", "SECONDS", "revert to the current level after this time"},
                         kNodesOption},
                        node_log_level),
       operator_command("node profile", "show where the time of a node's event loops goes",
                        {{"--seconds", "SECONDS", "how long to watch (1); 0: since the start"}, kNodesOption},
                        node_profile),
       operator_command("node slow-commands", "list recent slow commands of a node's clients",
                        {{"--limit", "N", "maximum number to show"}, kNodesOption}, node_slow_commands)});
}

}  // namespace cairn::server
