#include "server/admin/jobs/job_lookup.h"

#include <algorithm>
#include <iterator>

#include "base/text.h"
#include "server/admin/local_jobs.h"
#include "server/node/node_admin.h"

namespace cairn::server {
namespace {

std::vector<Job> jobs_of_directory(const NodeAdmin& node) {
  std::vector<Job> jobs = node.jobs();
  std::ranges::move(ended_jobs(node.directory(), node.identity().given_up), std::back_inserter(jobs));
  return jobs;
}

}  // namespace

std::vector<Job> known_jobs(const AdminSources& sources) {
  std::vector<Job> jobs = jobs_of_directory(*sources.node);
  std::ranges::move(sources.node->job_history().ended(), std::back_inserter(jobs));
  std::ranges::move(sources.jobs->all(), std::back_inserter(jobs));
  std::ranges::stable_partition(jobs, [](const Job& job) { return !job.has_ended(); });
  return jobs;
}

std::optional<Job> find_job(const AdminSources& sources, std::string_view id) {
  std::optional<Job> job = sources.jobs->find(id);
  if (job) return job;
  const std::optional<NodeId> owner = owner_of_job(id);
  if (owner && *owner != sources.node->identity().node) return std::nullopt;
  const std::string_view name = owner ? id.substr(0, id.rfind('@')) : id;
  const std::vector<Job> jobs = jobs_of_directory(*sources.node);
  const auto found = std::ranges::find(jobs, name, &Job::id);
  job = found != jobs.end() ? std::optional(*found) : sources.node->job_history().find(name);
  if (job) job->id = id;
  return job;
}

std::optional<NodeId> owner_of_job(std::string_view id) {
  const size_t mark = id.rfind('@');
  NodeId owner;
  if (mark == std::string_view::npos || !parse_whole_text(id.substr(mark + 1), owner.value)) return std::nullopt;
  return owner;
}

bool is_known_cluster_wide(std::string_view id) {
  return !id.contains('@') && (id.starts_with("range-") || id.starts_with("decommission-") ||
                               id.starts_with("backup-") || id.starts_with("index-"));
}

}  // namespace cairn::server
