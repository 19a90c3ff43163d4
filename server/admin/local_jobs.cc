#include "server/admin/local_jobs.h"

#include <fmt/format.h>

#include <algorithm>

#include "base/assert.h"
#include "base/units.h"
#include "server/node/node_admin.h"

namespace cairn::server {

std::optional<Problem> LocalJobs::refusal() const {
  if (running_.size() < kRunningMax) return std::nullopt;
  return Problem{.status = 503,
                 .detail = fmt::format("this node watches {} running jobs, which is its limit", running_.size()),
                 .hint = "Nothing was changed. Repeat the request when some of them have ended."};
}

std::string LocalJobs::begin(Job job) {
  const Identity& self = s_.node->identity();
  job.id = fmt::format("{}-{}-{}@{}", to_string(job.kind), self.incarnation.value, ++serial_, self.node.value);
  std::string id = job.id;
  running_.emplace(id, std::move(job));
  return id;
}

Job* LocalJobs::running(const std::string& id) {
  const auto found = running_.find(id);
  return found != running_.end() ? &found->second : nullptr;
}

void LocalJobs::end(const std::string& id, Job::State state, std::string reason) {
  auto entry = running_.extract(id);
  if (entry.empty()) return;
  entry.mapped().mark_ended(state, std::move(reason));
  ended_.push_back(std::move(entry.mapped()));
  if (ended_.size() > kEndedKept) ended_.pop_front();
}

std::string LocalJobs::record_completed_job(Job job) {
  std::string id = begin(std::move(job));
  end(id, Job::State::kDone);
  return id;
}

std::optional<Job> LocalJobs::find(std::string_view id) const {
  if (const auto found = running_.find(id); found != running_.end()) return found->second;
  const auto found = std::ranges::find(ended_, id, &Job::id);
  return found != ended_.end() ? std::optional(*found) : std::nullopt;
}

std::vector<Job> LocalJobs::ended_and_running_jobs() const {
  std::vector<Job> jobs(ended_.begin(), ended_.end());
  for (const auto& [id, job] : running_) jobs.push_back(job);
  return jobs;
}

AdminReply accepted_reply(nlohmann::json body, const std::string& job) {
  CAIRN_ASSERT_MSG(!job.empty(), "every accepted operation names a job");
  body.emplace("job", job);
  AdminReply reply = json_reply(body, 202);
  reply.headers.emplace_back("Location", "/v1/jobs/" + job);
  return reply;
}

std::expected<Duration, Problem> requested_wait(const RouteCall& call, Duration default_wait, Duration longest) {
  const std::string* text = call.text("wait");
  if (text == nullptr) return default_wait;
  const Result<uint64_t> ms = parse_duration_ms(*text);
  if (ms && *ms <= longest / kMillisecond) return *ms * kMillisecond;
  return std::unexpected(Problem{.status = 400,
                                 .detail = fmt::format("`wait` is not a duration from 0s to {}s", longest / kSecond),
                                 .hint = "Write a whole number and a unit, such as 5s or 500ms. To wait longer, repeat "
                                         "the request for the job.",
                                 .field = "wait"});
}

}  // namespace cairn::server
