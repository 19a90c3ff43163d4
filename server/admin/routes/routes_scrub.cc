// Checking the SSTables of this node while it serves.
#include <fmt/format.h>

#include "server/admin/admin_api.h"
#include "server/admin/local_jobs.h"
#include "server/admin/replica_calls.h"
#include "server/node/duties/scrub_scheduler.h"
#include "server/node/node_admin.h"

namespace cairn::server {
namespace {

using nlohmann::json;

json scrub_json(const storage::ScrubStatus& status) {
  json findings = json::array();
  for (const storage::ScrubFinding& finding : status.findings) {
    findings.push_back({{"range", finding.range.value}, {"damage", finding.damage}});
  }
  const auto seconds = [](uint64_t ms) { return ms == 0 ? json(nullptr) : json(ms / 1000); };
  return {{"state", storage::to_string(status.state)},
          {"started_at", seconds(status.started_ms)},
          {"ended_at", seconds(status.ended_ms)},
          {"files", status.files},
          {"files_done", status.files_done},
          {"bytes", status.bytes},
          {"bytes_done", status.bytes_done},
          {"errors", status.errors},
          {"findings", std::move(findings)}};
}

// Copies the state of the node's scrub into its job. Returns whether the job still runs. If a scheduled scrub has
// followed at once, the job goes on with that one, because it reads the same files.
bool update_scrub_job(const AdminSources& s, const std::string& id) {
  using State = storage::ScrubStatus::State;
  Job* job = s.jobs->running(id);
  if (job == nullptr) return false;
  const storage::ScrubStatus status = s.node->scrubs().status();
  job->done = status.bytes_done;
  job->total = status.bytes;
  if (status.state == State::kRunning) return true;
  if (status.state == State::kCancelled) {
    s.jobs->end(id, Job::State::kCancelled, std::string(kCancelledReason));
  } else if (status.errors != 0) {
    const std::string first = status.findings.empty() ? "" : "; the first: " + status.findings.front().damage;
    s.jobs->end(id, Job::State::kFailed, fmt::format("{} SSTables are corrupt or unreadable{}", status.errors, first));
  } else {
    s.jobs->end(id, Job::State::kDone);
  }
  return false;
}

void watch_scrub_job(const AdminSources& s, const std::string& id) {
  constexpr Duration kPause = 50 * kMillisecond;
  if (update_scrub_job(s, id)) s.range_executor->run_after(kPause, [&s, id] { watch_scrub_job(s, id); });
}

// `job` is the id of the newest scrub's job, which must get its result before the next scrub replaces the status.
void start(const AdminSources& s, std::string& job, const std::vector<RangeId>& ranges, const AdminDone& done) {
  update_scrub_job(s, job);
  if (!s.node->scrubs().try_start_scrub(ranges)) {
    return done(Problem{.status = 409,
                        .detail = "a scrub is under way on this node",
                        .hint = "GET /v1/storage/scrub shows how far it is; DELETE ends it."}
                    .reply());
  }
  job = s.jobs->begin({.id = {},
                       .kind = Job::Kind::kScrub,
                       .text = fmt::format("a scrub of {} ranges", ranges.size()),
                       .node = s.node->identity().node});
  watch_scrub_job(s, job);
  done(accepted_reply(scrub_json(s.node->scrubs().status()), job));
}

void cancel(const AdminSources& s, const AdminDone& done) {
  if (!s.node->scrubs().cancel()) {
    return done(Problem{.status = 409,
                        .detail = "no scrub is under way on this node",
                        .hint = "GET /v1/storage/scrub shows the newest one."}
                    .reply());
  }
  done(json_reply(scrub_json(s.node->scrubs().status())));
}

}  // namespace

void add_scrub_routes(RouteTable& table, const AdminSources& s) {
  table.push_back(
      {.method = "POST",
       .path = "/v1/storage/scrub",
       .id = "startScrub",
       .summary = "Reads every SSTable of this node's replicas from the device and checks it, at a bounded rate",
       .access = Access::kOperator,
       .runs_on = RunsOn::kRangeLoop,
       .parameters = replica_parameters(),
       .body = {},
       .answers = {{202, kJson, "Scrub", "It has begun"},
                   {404, kProblemJson, "Problem", "No replica of that range is here, or no such keyspace"},
                   {409, kProblemJson, "Problem", "One is under way"}},
       .run = about_replicas(
           s, [job = std::make_shared<std::string>()](const AdminSources& sources, const auto& ranges,
                                                      const auto& done) { start(sources, *job, ranges, done); })});
  table.push_back({.method = "GET",
                   .path = "/v1/storage/scrub",
                   .id = "getScrub",
                   .summary = "Progress and findings of this node's latest scrub",
                   .access = Access::kViewer,
                   .runs_on = RunsOn::kRangeLoop,
                   .parameters = {},
                   .body = {},
                   .answers = {{200, kJson, "Scrub", "The newest one"}},
                   .run = [&s](const CallPointer&, const AdminDone& done) {
                     done(json_reply(scrub_json(s.node->scrubs().status())));
                   }});
  table.push_back(
      {.method = "DELETE",
       .path = "/v1/storage/scrub",
       .id = "cancelScrub",
       .summary = "Cancels the scrub that is running on this node",
       .access = Access::kOperator,
       .runs_on = RunsOn::kRangeLoop,
       .parameters = {},
       .body = {},
       .answers = {{200, kJson, "Scrub", "It has ended"}, {409, kProblemJson, "Problem", "None is under way"}},
       .run = [&s](const CallPointer&, const AdminDone& done) { cancel(s, done); }});
}

}  // namespace cairn::server
