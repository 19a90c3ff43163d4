// The jobs that the replicated directory does not show, such as a scrub or a drain. The node that has accepted such a
// job watches it and keeps its result in memory. The id ends with "@NODE", so that other nodes know where to ask.
#pragma once

#include <deque>
#include <expected>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "server/admin/admin_api.h"
#include "server/cluster/planner/jobs.h"

namespace cairn::server {

// Thread safety: on the range loop.
class LocalJobs {
 public:
  static constexpr size_t kRunningMax = 256, kEndedKept = 500;

  explicit LocalJobs(const AdminSources& sources) : s_(sources) {}

  // Returns an error if too many jobs are running. Handlers check this before they start work that may become a job.
  std::optional<Problem> refusal() const;
  std::string begin(Job job);           // Returns the job's new id, which no other process of the cluster gives out.
  Job* running(const std::string& id);  // For updates of the progress. Null: the job has ended.
  void end(const std::string& id, Job::State state, std::string reason = {});  // The first result of a job stays.
  std::string record_completed_job(Job job);  // Like begin(), for a change that is complete as soon as it is granted.

  std::optional<Job> find(std::string_view id) const;
  std::vector<Job> ended_and_running_jobs() const;

 private:
  const AdminSources& s_;
  std::map<std::string, Job, std::less<>> running_;
  std::deque<Job> ended_;  // The oldest comes first.
  uint64_t serial_ = 0;
};

// Builds every 202 response of the API. It sets the Location header, and the field `job` unless the body has one.
AdminReply accepted_reply(nlohmann::json body, const std::string& job);

// Returns the query parameter `wait` in nanoseconds, or `default_wait` if it is absent.
std::expected<Duration, Problem> requested_wait(const RouteCall& call, Duration default_wait, Duration longest);

}  // namespace cairn::server
