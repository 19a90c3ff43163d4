// cairnd job ...
#include <fmt/format.h>

#include <charconv>
#include <set>

#include "server/cli/operator/operator_commands.h"
#include "server/cli/operator/waiting.h"

namespace cairn::server {
namespace {

using nlohmann::json;

std::string job_api_path(const OperatorCall& call) { return "/v1/jobs/" + url_text(call.input.text("job")); }

// Returns the node to ask about the job. Only the sender and the receiver of a snapshot know its job.
Result<AdminClient> admin_client_for_job(const OperatorCall& call) {
  if (call.number("--node") == 0) return call.client;
  CAIRN_TRY(const std::vector<ClusterMember> members, fetch_cluster_members(call.client, call.number("--node")));
  return members.front().client;
}

Result<void> show_job(const OperatorCall& call) {
  CAIRN_TRY(const AdminClient node, admin_client_for_job(call));
  return OperatorCall{call.input, node}.list(job_api_path(call), fields_view);
}

// A snapshot leaves no result.
bool job_keeps_its_result(const AdminClient& node, const std::string& id) {
  return !id.starts_with("snapshot-") && node.get("/v1/jobs/" + url_text(id)).value_or(json()).contains("reason");
}

Result<void> await_job_without_result(const OperatorCall& call, const AdminClient& node, const std::string& id) {
  bool was_seen = false;
  CAIRN_TRY_VOID(wait_for_jobs(call, node, id, [&](const json& job) {
    was_seen = was_seen || job.at("id") == id;
    return job.at("id") == id;
  }));
  if (!was_seen) {
    return Error{ErrorCode::kUnavailable,
                 fmt::format("no job '{}' is under way: it has ended before, or there was none", id)};
  }
  // The node has learned of the change of a range only after the first look.
  return id.starts_with("range-") ? wait_for_job_result(call, node, id) : Result<void>();
}

Result<void> await_job(const OperatorCall& call) {
  constexpr std::string_view kLeaving = "decommission-";
  const std::string id = call.input.text("job");
  uint64_t leaving = 0;
  if (id.starts_with(kLeaving)) std::from_chars(id.data() + kLeaving.size(), id.data() + id.size(), leaving);
  CAIRN_TRY(const AdminClient node, admin_client_for_job(call));
  if (id.starts_with("backup-")) return wait_for_backup_job(call, node, id);
  if (id == fmt::format("{}{}", kLeaving, leaving)) {
    CAIRN_TRY(const AdminClient watcher, other_than(node, leaving));
    CAIRN_TRY_VOID(wait_for_decommission(call, watcher, leaving));
  } else if (!call.input.has("job")) {
    CAIRN_TRY_VOID(wait_for_jobs(call, node, "a job", [](const json&) { return true; }));
  } else if (id.contains('@') || id.starts_with("index-") || job_keeps_its_result(node, id)) {
    CAIRN_TRY_VOID(wait_for_job_result(call, node, id));
  } else if (id == "recovery" || id.starts_with("range-") || id.starts_with("snapshot-")) {
    CAIRN_TRY_VOID(await_job_without_result(call, node, id));
  } else {
    return Error{ErrorCode::kInvalidArgument, fmt::format("'{}' is no id of a job. `cairnd job list` lists them", id)};
  }
  // A node keeps no record of how a snapshot has ended.
  call.print_response({{"done", true}},
                      [&](const json&) { return id.starts_with("snapshot-") ? "it has ended\n" : "done\n"; });
  return {};
}

Result<void> request_job_cancellation(const OperatorCall& call) {
  CAIRN_TRY(const AdminClient node, admin_client_for_job(call));
  const OperatorCall there{call.input, node};
  CAIRN_TRY_VOID(there.order("DELETE", job_api_path(call) + (call.input.has("--skip-undo") ? "?skip_undo=true" : "")));
  return {};
}

}  // namespace

void add_job_commands(CliTable& table) {
  const CliArgument job{"job", "JOB", "its id", true};
  const CliArgument node{"--node", "NODE", "for a snapshot job, the node that lists it"};
  table.insert(
      table.end(),
      {{.name = "job", .summary = "list, wait for and cancel jobs"},
       operator_command("job list", "list the jobs of the cluster, and the snapshots of a node",
                        {{"--all", "", "also the node's own jobs, and those that have ended"}, kNodesOption},
                        [](const OperatorCall& call) {
                          return call.ask_nodes("GET", call.with_query("/v1/jobs", {"--all"}), jobs_view);
                        }),
       operator_command("job show", "show the details of one job", {job, node}, show_job),
       operator_command("job wait", "wait until a job has ended, or all have",
                        {{"job", "JOB", "its id; default: all"}, node, kTimeoutOption}, await_job),
       operator_command("job cancel", "cancel a job, or show why it is too late",
                        {job,
                         node,
                         {"--skip-undo", "", "end a restore at once, although clients then get its partial data"},
                         kDryRunOption},
                        request_job_cancellation)});
}

}  // namespace cairn::server
