// cairnd recover. Every surviving node must accept a dry run before any of them starts the recovery.
#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <map>
#include <set>

#include "server/admin/jobs/recovery_effect.h"
#include "server/cli/operator/operator_commands.h"
#include "server/cli/operator/waiting.h"
#include "server/cli/parts/terminal_text.h"

namespace cairn::server {
namespace {

using nlohmann::json;

// Says which machines the numbers of the lost nodes mean.
std::string lost_nodes_text(const json& plan) {
  return fmt::format("{}", fmt::join(plan.value("lost", std::vector<std::string>()), "; "));
}

std::string named_nodes_text(const OperatorCall& call) {
  std::vector<std::string> parts;
  if (call.input.has("--lost")) parts.emplace_back(call.input.text("--lost"));
  if (call.input.has("--lost-zone")) parts.push_back(fmt::format("of zone {}", call.input.text("--lost-zone")));
  return fmt::format("{}", fmt::join(parts, " and those "));
}

std::string recovery_view(const json& plan) {
  const auto survivors = [](const json& range) -> std::string {
    const json& nodes = range.at("survivors");
    if (nodes.empty()) return "none: it begins empty";
    if (nodes != range.value("outdated", json())) return value_cell(nodes);
    return fmt::format("{} (outdated copy of {})", value_cell(nodes),
                       unix_ms_to_utc_cell(range.at("outdated_until_ms")));
  };
  const JsonView ranges = table_view({{"RANGE", "/range"},
                                      {"KEYSPACE", "/keyspace"},
                                      {"BOUNDS", "/bounds"},
                                      {"SURVIVORS", "", survivors},
                                      {"NEWEST WRITE HERE", "/applied_here_until_ms",
                                       [](const json& ms) { return ms == 0 ? "-" : unix_ms_to_utc_cell(ms); }}});
  const std::string lost = lost_nodes_text(plan);
  return ranges(plan.at("ranges")) + "\n" + (lost.empty() ? "" : terminal_text("lost: " + lost) + "\n") +
         terminal_text(plan.at("effect").get<std::string>()) + "\n";
}

// Only a node itself knows whether its replicas hold data, so its own plan decides where it counts as a survivor.
void correct_plan_for_node(json& plan, uint64_t node, const json& plan_of_node) {
  std::map<uint64_t, const json*> own;
  for (const json& range : plan_of_node.at("ranges")) own[range.at("range").get<uint64_t>()] = &range;
  for (json& range : plan.at("ranges")) {
    const auto known = own.find(range.at("range").get<uint64_t>());
    if (known == own.end()) continue;
    for (const char* list : {"survivors", "outdated"}) {
      auto nodes = range.value(list, std::set<uint64_t>());
      nodes.erase(node);
      if (known->second->value(list, std::set<uint64_t>()).contains(node)) nodes.insert(node);
      range[list] = nodes;
    }
    if (const std::string load = known->second->value("load", "none");
        load == "complete" || range.value("load", "none") == "none")
      range["load"] = load;
    const auto copy_ms = [](const json& loss) { return loss.value("outdated_until_ms", uint64_t{0}); };
    range["outdated_until_ms"] = std::max(copy_ms(range), copy_ms(*known->second));
  }
  plan["effect"] = RecoveryEffect(plan.at("ranges")).text();
}

std::string confirmation_text(const OperatorCall& call, const json& plan) {
  std::string text = fmt::format("the nodes {} are abandoned permanently, and acknowledged writes may be lost",
                                 named_nodes_text(call));
  const RecoveryEffect effect(plan.at("ranges"));
  if (const size_t empty = effect.empty; empty != 0)
    text += fmt::format("; {} all keys", empty == 1 ? "1 range loses" : fmt::format("{} ranges lose", empty));
  if (const size_t old = effect.outdated; old != 0)
    text += fmt::format("; {} back to an outdated copy", old == 1 ? "1 range goes" : fmt::format("{} ranges go", old));
  text += effect.partial_text();
  const std::string lost = lost_nodes_text(plan);
  return lost.empty() ? text : text + "; " + lost;
}

// Returns the surviving nodes, after each has accepted a dry run and has corrected `plan`. Nodes that have started the
// recovery in an earlier run are included, because repeating it is harmless.
Result<std::vector<ClusterMember>> dry_run_recovery_on_survivors(const OperatorCall& call, json& plan,
                                                                 const std::string& path) {
  CAIRN_TRY(const json cluster, call.client.get("/v1/cluster"));
  std::vector<ClusterMember> survivors{ClusterMember{cluster.at("node").get<uint64_t>(), call.client}};
  if (call.input.has("--only-here")) return survivors;
  const auto unreached = [](const std::string& why) {
    return Error{
        ErrorCode::kUnavailable,
        why + ". Nothing was changed. Where no machine reaches all survivors, run this on each with --only-here"};
  };
  for (size_t i = 0; i < plan.at("repeat_at").size(); ++i) {
    const auto address = plan.at("repeat_at").at(i).get<std::string>();
    AdminClient other = call.client.through(plan.at("repeat_on").at(i).get<uint64_t>(), address);
    Result<json> there = other.get("/v1/cluster");
    // A node that has restarted without a leader may know a survivor only from log entries that it has not applied.
    if (!there && there.error().code == ErrorCode::kNotFound) {
      other = call.client.at(address);
      there = other.get("/v1/cluster");
    }
    if (!there) return unreached(there.error().message);
    const auto id = there->at("node").get<uint64_t>();
    if (there->at("id") != cluster.at("id") || std::ranges::count(survivors, id, &ClusterMember::id) > 0)
      return unreached(fmt::format("the admin address {} of a survivor leads to another node from here", address));
    const Result<json> agreed = other.call("POST", path);
    if (!agreed) return Error{agreed.error().code, fmt::format("node {}: {}", id, agreed.error().message)};
    correct_plan_for_node(plan, id, *agreed);
    survivors.push_back({id, other});
  }
  return survivors;
}

Result<void> recover_cluster(const OperatorCall& call) {
  if (!call.input.has("--lost") && !call.input.has("--lost-zone"))
    return Error{ErrorCode::kInvalidArgument, "--lost or --lost-zone is required"};
  const std::string path = call.with_query("/v1/recovery", {"--lost", "--lost-zone"});
  CAIRN_TRY(json plan, call.client.call("POST", path));
  CAIRN_TRY(const std::vector<ClusterMember> survivors, dry_run_recovery_on_survivors(call, plan, path));
  const bool dry_run = call.input.has("--dry-run");
  if (dry_run || !call.input.has("--json")) call.print_response(plan, recovery_view);
  if (dry_run) return {};
  CAIRN_TRY_VOID(call.confirm(confirmation_text(call, plan)));
  for (const ClusterMember& survivor : survivors) {
    if (const Result<json> told = survivor.client->call("POST", path + "&apply=true"); !told) {
      return Error{told.error().code, fmt::format("the recovery is half done: run this command again. Node {}: {}",
                                                  survivor.id, told.error().message)};
    }
    call.tell(fmt::format("node {} has abandoned them", survivor.id));
  }
  plan["dry_run"] = false;
  if (call.input.has("--json")) call.print_response(plan, {});
  if (call.input.has("--only-here") || call.input.has("--no-wait")) return {};
  for (const ClusterMember& survivor : survivors) {
    CAIRN_TRY_VOID(wait_for_jobs(call, *survivor.client, "the recovery",
                                 [](const json& job) { return job.at("kind") == "recovery"; }));
  }
  call.tell(
      "the cluster is available again. Add nodes with empty directories, so that the ranges get their replicas back");
  return {};
}

}  // namespace

void add_recover_command(CliTable& table) {
  table.push_back(
      operator_command("recover", "recover from the permanent loss of a majority; may lose writes",
                       {{"--lost", "NODES", "numbers or names of the nodes that never come back, as in 2,3"},
                        {"--lost-zone", "ZONE", "a zone whose nodes never come back"},
                        {"--only-here", "", "tell only the asked node; every survivor then needs the command"},
                        kDryRunOption,
                        kYesOption,
                        kNoWaitOption,
                        kTimeoutOption},
                       recover_cluster));
}

}  // namespace cairn::server
