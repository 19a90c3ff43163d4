// What is under way: nodes that leave, orders of ranges, and the snapshots of this node.
#include <algorithm>

#include "server/admin/admin_api.h"
#include "server/cluster/planner/jobs.h"
#include "server/node/node_admin.h"

namespace cairn::server {
namespace {

using nlohmann::json;

json job_json(const Job& job) {
  return {{"id", job.id},
          {"kind", to_string(job.kind)},
          {"state", to_string(job.state)},
          {"range", job.range.value},
          {"node", job.node.value},
          {"progress", {{"done", job.done}, {"total", job.total}, {"unit", job.counts_bytes() ? "bytes" : "ranges"}}},
          {"text", job.text},
          {"blocked_by", job.blocked_by}};
}

AdminReply list_jobs(const NodeAdmin& node) {
  json list = json::array();
  for (const Job& job : node.jobs()) {
    if (job.state != Job::State::kDone) list.push_back(job_json(job));
  }
  return json_reply(list);
}

std::optional<Job> named_job(const NodeAdmin& node, const RouteCall& call) {
  const std::vector<Job> jobs = node.jobs();
  const auto found = std::ranges::find(jobs, *call.text("id"), &Job::id);
  return found == jobs.end() ? std::nullopt : std::optional(*found);
}

AdminReply no_job() {
  return Problem{.status = 404,
                 .detail = "no such job runs on this node",
                 .hint = "A job that has ended is gone, but for a decommission.",
                 .field = "id"}
      .reply();
}

void cancel_job(NodeAdmin& node, const RouteCall& call, const AdminDone& done) {
  const std::optional<Job> job = named_job(node, call);
  if (!job) return done(no_job());
  const bool dry_run = is_dry_run(call);
  node.cancel(*job, dry_run, [done, dry_run](const std::string& reply) { done(grant_of(reply, dry_run, "/v1/jobs")); });
}

}  // namespace

void add_job_routes(RouteTable& table, const AdminSources& sources) {
  table.push_back(
      {.method = "GET",
       .path = "/v1/jobs",
       .id = "listJobs",
       .summary = "What is under way: decommissions, moves, splits and merges, and the snapshots of this node",
       .access = Access::kViewer,
       .runs_on = RunsOn::kRangeLoop,
       .parameters = {},
       .body = {},
       .answers = {{200, kJson, R"({"type": "array", "items": {"$ref": "#/components/schemas/Job"}})",
                    "Running and queued ones"}},
       .run = [&sources](const CallPointer&, const AdminDone& done) { done(list_jobs(*sources.node)); }});
  table.push_back(
      {.method = "GET",
       .path = "/v1/jobs/{id}",
       .id = "getJob",
       .summary = "One job",
       .access = Access::kViewer,
       .runs_on = RunsOn::kRangeLoop,
       .parameters = {{.name = "id", .help = "id of the job", .example = "snapshot-out-1"}},
       .body = {},
       .answers = {{200, kJson, "Job", "The job"}, {404, kProblemJson, "Problem", "It has ended, or never was"}},
       .run = [&sources](const CallPointer& call, const AdminDone& done) {
         const std::optional<Job> job = named_job(*sources.node, *call);
         done(job ? json_reply(job_json(*job)) : no_job());
       }});
  table.push_back(
      {.method = "DELETE",
       .path = "/v1/jobs/{id}",
       .id = "cancelJob",
       .summary = "Takes a job back, or says why it is too late",
       .access = Access::kOperator,
       .parameters = {{.name = "id", .help = "id of the job", .example = "range-1-1"}, dry_run_parameter()},
       .body = {},
       .answers = {{200, kJson, "Grant", "What would happen"},
                   {202, kJson, "Grant", "What happens now; the way back may be a job too"},
                   {404, kProblemJson, "Problem", "It has ended, or never was"},
                   {409, kProblemJson, "Problem", "It cannot be taken back, and why"}},
       .run = [&sources](const CallPointer& call, const AdminDone& done) { cancel_job(*sources.node, *call, done); }});
}

}  // namespace cairn::server
