#include "server/cli/status.h"

#include <fmt/format.h>

#include "server/cli/operator/waiting.h"
#include "server/cli/parts/terminal_text.h"
#include "server/cli/status_page.h"
#include "server/daemon/daemon.h"

namespace cairn::server {
namespace {

using nlohmann::json;

constexpr int kStatusTimeout = 2;  // in seconds
constexpr int kRangesTimeout = 5;  // In seconds. A range without a leader takes three to report that.

int run_health_probe_command(const CliInput& input) {
  const auto client = AdminClient::from_cli_options({}, input, false);
  if (!client) return print_error_and_get_exit_code(client.error());
  const HttpAnswer answer = http_call({client->address, "GET", input.has("--live") ? "/livez" : "/readyz"});
  if (answer.status == 200) return kExitClean;
  const std::string body = answer.body.substr(0, answer.body.find_last_not_of('\n') + 1);
  fmt::print("{}: {}\n", client->address, answer.status == 0 ? "no answer" : terminal_text(body));
  return kExitRunTime;
}

// Asks the other nodes too, because a surviving node may not know that another one has begun a recovery.
void add_recovery_message_from_peers(const AdminClient& client, ClusterAnswers& answers) {
  json& messages = answers.cluster.at("messages");
  const auto is_of_recovery = [](const json& message) { return message.value("name", "") == "recovery_unfinished"; };
  const json& nodes = answers.cluster.at("nodes");
  const bool misses_none = answers.cluster.at("status") != "failing" && nodes.at("reachable") == nodes.at("total");
  if (misses_none || std::ranges::any_of(messages, is_of_recovery)) return;
  for (const ClusterMember& member : fetch_cluster_members(client).value_or(std::vector<ClusterMember>())) {
    const Result<json> there = member.client ? member.client->get("/v1/cluster") : member.client.error();
    if (!there) continue;
    for (json message : there->at("messages")) {
      if (!is_of_recovery(message)) continue;
      message["text"] = fmt::format("node {} says: {}", member.id, message.at("text").get<std::string>());
      return messages.push_back(std::move(message));
    }
  }
}

// Listing the ranges waits for elections, so a cluster status fetched before the list may contradict it.
Result<ClusterAnswers> fetch_cluster_status(const AdminClient& client) {
  ClusterAnswers answers;
  CAIRN_TRY(answers.nodes, client.get("/v1/nodes"));
  AdminClient patient = client;
  patient.timeout_s = kRangesTimeout;
  answers.ranges = patient.get_pages("/v1/ranges").value_or(json());
  CAIRN_TRY(answers.cluster, client.get("/v1/cluster"));
  answers.jobs = client.get("/v1/jobs").value_or(json());
  add_recovery_message_from_peers(client, answers);
  return answers;
}

// Returns the answers that have ended the wait, because later ones may meet the next change. None: the cluster was not
// well in time, or nobody has asked to wait.
std::optional<ClusterAnswers> wait_until_healthy(const OperatorCall& call) {
  std::optional<ClusterAnswers> well;
  const auto look = [&]() -> Result<std::optional<WorkLeft>> {
    const Result<json> cluster = call.client.get("/v1/cluster");
    if (!cluster && cluster.error().code != ErrorCode::kUnavailable) return cluster.error();
    if (!cluster) return std::optional(WorkLeft{0, 1, "nodes"});
    const json& copies = cluster->at("copies");
    const auto ranges = copies.at("ranges").get<uint64_t>(), lacking = copies.at("short_of_copies").get<uint64_t>();
    if (cluster->at("status") == "ok" && lacking == 0) {
      if (Result<ClusterAnswers> all = fetch_cluster_status(call.client); all && cluster_status_is_ok(*all))
        well = std::move(*all);
      if (well) return std::optional<WorkLeft>();
    }
    return std::optional(WorkLeft{ranges - lacking, ranges, "ranges are whole"});
  };
  if (call.number("--wait") != 0) (void)wait_for_work(call, "waiting", look, call.number("--wait"));
  return well;
}

Result<bool> print_status_and_check_health(const CliInput& input) {
  CAIRN_TRY(AdminClient client, AdminClient::from_cli_options(input.text("node", input.text("--address")), input));
  client.timeout_s = kStatusTimeout;
  const OperatorCall call{input, client};
  try {
    std::optional<ClusterAnswers> well = wait_until_healthy(call);
    CAIRN_TRY(const ClusterAnswers answers,
              well ? Result<ClusterAnswers>(std::move(*well)) : fetch_cluster_status(client));
    call.print_response({{"cluster", answers.cluster}, {"nodes", answers.nodes}, {"jobs", answers.jobs}},
                        [&](const json&) { return status_page(answers); });
    return cluster_status_is_ok(answers);
  } catch (const json::exception&) {
    return Error{ErrorCode::kUnsupported, client.address + ": it does not answer as a node does"};
  }
}

int run_status(const std::vector<CliArgument>& arguments, const CliInput& input) {
  if (const auto checked = check_numeric_arguments(arguments, input); !checked)
    return print_error_and_get_exit_code(checked.error());
  const Result<bool> well = print_status_and_check_health(input);
  if (well) return *well ? kExitClean : kExitRunTime;
  if (well.error().code == ErrorCode::kInvalidArgument || input.has("--json"))
    return print_error_and_get_exit_code(well.error());
  fmt::print("{}\n", terminal_text(well.error().message));
  return kExitRunTime;
}

}  // namespace

void add_status_commands(CliTable& table) {
  std::vector<CliArgument> arguments{{"node", "ADDRESS", "the same as --address"},
                                     {"--wait", "SECONDS", "maximum time to wait until the cluster is healthy"}};
  std::ranges::copy(connection_options(), std::back_inserter(arguments));
  table.push_back({.name = "status",
                   .summary = "show the cluster, what is wrong and what to do; exit code 0 if it is healthy",
                   .arguments = arguments,
                   .takes_settings = true,
                   .run = [arguments](const CliInput& input) { return run_status(arguments, input); }});
  table.push_back(
      {.name = "health",
       .summary = "ask the running node of a configuration whether it is ready; needs no token",
       .arguments = {{"--config", "FILE", "YAML file", true}, {"--live", "", "only whether its process answers"}},
       .takes_settings = true,
       .run = run_health_probe_command});
}

}  // namespace cairn::server
