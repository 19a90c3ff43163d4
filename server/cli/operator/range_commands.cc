// cairnd range ...
#include <fmt/format.h>

#include <algorithm>

#include "server/cli/operator/operator_commands.h"
#include "server/cli/operator/waiting.h"

namespace cairn::server {
namespace {

using nlohmann::json;

constexpr uint64_t kTransferLimit = 60;  // in seconds
constexpr int kOrderRetries = 50;

std::string range_api_path(const OperatorCall& call, std::string_view action = {}) {
  return fmt::format("/v1/ranges/{}{}", call.number("range"), action);
}

std::string bounds_cell(const json& range) {
  const bool by_slot = !range.at("slots").is_null();
  const json bounds = by_slot ? range.at("slots") : range.value("keys", json());
  if (bounds.is_null()) return "-";
  if (by_slot) return value_cell(bounds.at(0)) + "-" + value_cell(bounds.at(1));
  const auto end = [&](size_t i) { return bounds.at(i).is_null() ? "" : percent_decoded_cell(bounds.at(i)); };
  return fmt::format("[{}, {})", end(0), end(1));
}

std::string range_view(json range) {
  if (!range.value("keys", json()).is_null()) range["keys"] = bounds_cell(range);
  return fields_view(range);
}

std::string replica_nodes_cell(const json& replicas) {
  std::vector<std::string> nodes;
  for (const json& replica : replicas) {
    nodes.push_back(value_cell(replica.at("node")) + (replica.at("role") == "learner"        ? " (comes)"
                                                      : !replica.at("reachable").get<bool>() ? " (silent)"
                                                                                             : ""));
  }
  return value_cell(nodes);
}

Result<void> list_ranges(const OperatorCall& call) {
  CAIRN_TRY(const json ranges, call.client.get_pages(call.with_query(
                                   "/v1/ranges", {"--key", "--keyspace", "--node", "--leader", "--state"})));
  call.print_response(ranges, table_view({{"RANGE", "/id"},
                                          {"KEYSPACE", "/keyspace"},
                                          {"BOUNDS", "", bounds_cell},
                                          {"STATE", "/state"},
                                          {"LEADER", "/leader/node"},
                                          {"NODES", "/replicas", replica_nodes_cell},
                                          {"SIZE", "/size_bytes", size_cell},
                                          {"COMMANDS/S", "/commands_per_s"},
                                          {"LEADER-NAME", "/leader/name"}}));
  return {};
}

// Retries temporary refusals. Just after an earlier change, the system range may have no report of the range yet.
Result<json> post_with_retries(const OperatorCall& call, const std::string& path) {
  return OperatorCall{call.input, call.client.with_retries(kOrderRetries)}.order("POST", path);
}

Result<void> change_range_and_wait(const OperatorCall& call, const std::string& path) {
  CAIRN_TRY(const json granted, post_with_retries(call, path));
  if (granted.is_null() || call.input.has("--no-wait")) return {};
  CAIRN_TRY_VOID(wait_for_job_result(call, call.client, granted.at("job").get<std::string>()));
  call.tell("done");
  return {};
}

Result<void> split_range(const OperatorCall& call) {
  return change_range_and_wait(call, call.with_query(range_api_path(call, "/split"), {"--slot", "--key"}));
}

Result<void> merge_range(const OperatorCall& call) {
  return change_range_and_wait(call, range_api_path(call, "/merge"));
}

Result<void> move_range(const OperatorCall& call) {
  return change_range_and_wait(call, call.with_query(range_api_path(call, "/move"), {"--from", "--to"}));
}

Result<void> transfer_range_leadership(const OperatorCall& call) {
  CAIRN_TRY(const json granted, post_with_retries(call, call.with_query(range_api_path(call, "/transfer"), {"--to"})));
  if (granted.is_null()) return {};
  const auto leads = [&](const json& replica) {
    return replica.at("node") == call.number("--to") && replica.at("role") == "leader";
  };
  const auto look = [&]() -> Result<std::optional<WorkLeft>> {
    CAIRN_TRY(const json range, call.client.get(range_api_path(call)));
    return std::ranges::any_of(range.at("replicas"), leads) ? std::nullopt
                                                            : std::optional(WorkLeft{0, 1, "leaderships"});
  };
  return wait_for_work(call, "the transfer", look, kTransferLimit);
}

Result<void> list_balancer_decisions(const OperatorCall& call) {
  return call.list(
      "/v1/balancer/decisions",
      table_view({{"TIME", "/at_ms", unix_ms_to_utc_cell}, {"RANGE", "/range"}, {"BY", "/by"}, {"DECISION", "/text"}}));
}

}  // namespace

void add_range_commands(CliTable& table) {
  const CliArgument range{"range", "RANGE", "its id", true};
  const auto order = [&](std::vector<CliArgument> own) {
    own.insert(own.begin(), range);
    own.insert(own.end(), {kDryRunOption, kNoWaitOption, kTimeoutOption});
    return own;
  };
  table.insert(
      table.end(),
      {{.name = "range", .summary = "inspect ranges, and split, merge and move them"},
       operator_command(
           "range list", "list the ranges with their leaders and replicas",
           {{"--key", "KEY", "only the one that holds this key"},
            {"--keyspace", "NAME", "only those of this keyspace"},
            {"--node", "NODE", "only those with a replica there"},
            {"--leader", "NODE", "only those that it leads"},
            {"--state", "STATE", "only such ones", false, false, {"healthy", "degraded", "leaderless", "damaged"}}},
           list_ranges),
       operator_command("range show", "show the details of one range", {range},
                        [](const OperatorCall& call) { return call.list(range_api_path(call), range_view); }),
       operator_command("range events", "show the state of a range's replicas and their recent protocol events",
                        {range},
                        [](const OperatorCall& call) {
                          return call.list(range_api_path(call, "/events?replicas=all"), events_view);
                        }),
       operator_command("range split", "split a range in two, by default in its middle",
                        order({{"--slot", "N", "first slot of the new range"},
                               {"--key", "KEY", "first key of the new range, in an ordered keyspace"}}),
                        split_range),
       operator_command("range merge", "merge this range with its right neighbour", order({}), merge_range),
       operator_command("range move", "move one replica of a range to another node",
                        order({{"--from", "NODE", "loses its replica", true}, {"--to", "NODE", "gets it", true}}),
                        move_range),
       operator_command("range transfer", "transfer a range's leadership to another node",
                        order({{"--to", "NODE", "the new leader", true}}), transfer_range_leadership),
       operator_command("range decisions", "list recent decisions about ranges, with their reasons", {},
                        list_balancer_decisions)});
}

}  // namespace cairn::server
