#include "server/cluster/planner/jobs.h"

#include <fmt/format.h>

#include <algorithm>
#include <array>

#include "server/cluster/planner/grants.h"
#include "server/cluster/planner/planner_facts.h"

namespace cairn::server {
namespace {

Job with_state(Job job) {
  if (!job.blocked_by.empty()) job.state = Job::State::kBlocked;
  return job;
}

Job job_of_order(const sharding::RangeDescriptor& row, const PlannerFacts& facts) {
  return with_state({.id = job_id(row.id, row.serial),
                     .kind = row.order.kind == sharding::RangeOrder::Kind::kSplit ? Job::Kind::kSplit
                             : row.order.other.value != 0                         ? Job::Kind::kMerge
                                                                                  : Job::Kind::kMove,
                     .text = row.decision.text,
                     .range = row.id,
                     .node = row.joining.empty() ? NodeId{} : row.joining.front().first,
                     .serial = row.serial,
                     .blocked_by = hindrances(row, facts)});
}

Job job_of_leaving(const NodeRecord& node, const PlannerFacts& facts) {
  const bool gone = node.membership == Membership::kGone;
  Job job{.id = fmt::format("decommission-{}", node.id.value),
          .kind = Job::Kind::kDecommission,
          .state = gone ? Job::State::kDone : Job::State::kRunning,
          .text = fmt::format("node {} {} the cluster", node.id.value, gone ? "has left" : "leaves"),
          .node = node.id,
          .done = node.leaves_with,
          .total = node.leaves_with};
  if (gone) return job;
  const auto held = static_cast<uint64_t>(std::ranges::count_if(
      facts.directory->ranges(), [&](const auto& range) { return range.second.replica_on(node.id).value != 0; }));
  job.total = std::max(held, node.leaves_with);
  job.done = job.total - held;
  job.blocked_by = hindrances(node.id, facts);
  return with_state(std::move(job));
}

Job job_of_index(KeyspaceId keyspace, const IndexRecord::Index& index, const Directory& directory) {
  const search::Definition& definition = index.definition;
  const std::string& name = directory.keyspace(keyspace).name;
  Job job{.id = fmt::format("index-{}-{}", serial_of(keyspace), definition.id),
          .kind = Job::Kind::kIndex,
          .text = fmt::format("keyspace {} builds the index {}", is_default(keyspace) ? "default" : name,
                              definition.of_labels() ? "of its labels" : sharding::quoted(definition.name)),
          .serial = definition.id,
          .done = index.percent,
          .total = IndexRecord::kBuilt,
          .keyspace = keyspace};
  if (!index.failure.empty()) job.blocked_by = {"two keys have the same unique value, and FT.INFO names them"};
  return with_state(std::move(job));
}

Job job_of_recovery(const PlannerFacts& facts) {
  Job job{.id = "recovery",
          .kind = Job::Kind::kRecovery,
          .text = "this node has given others up; the cluster goes on when every survivor has"};
  for (const auto& [id, record] : facts.directory->nodes()) {
    if (!facts.given_up->contains(id) && !facts.reaches(id))
      job.blocked_by.push_back(fmt::format("node {} does not answer", id.value));
  }
  return with_state(std::move(job));
}

}  // namespace

std::string_view to_string(Job::Kind kind) {
  constexpr std::array kNames{"recovery",      "decommission",     "move",  "split", "merge",
                              "snapshot_send", "snapshot_receive", "index", "backup"};
  return kNames.at(static_cast<size_t>(kind));
}

std::string_view to_string(Job::State state) {
  constexpr std::array kNames{"running", "queued", "blocked", "done"};
  return kNames.at(static_cast<size_t>(state));
}

std::string job_id(RangeId range, uint64_t serial) { return fmt::format("range-{}-{}", range.value, serial); }

std::string taken_back_mark(std::string_view job) { return fmt::format(" ({} is taken back)", job); }

std::vector<Job> cluster_jobs(const PlannerFacts& facts, bool recovers) {
  const Directory& directory = *facts.directory;
  std::vector<Job> jobs;
  if (recovers) jobs.push_back(job_of_recovery(facts));
  for (const auto& [id, record] : directory.all_nodes()) {
    if (record.leaves()) jobs.push_back(job_of_leaving(record, facts));
  }
  for (const RangeId range : directory.with_orders()) jobs.push_back(job_of_order(*directory.find_range(range), facts));
  for (const auto& [keyspace, known] : directory.all_indexes()) {
    for (const IndexRecord::Index& index : known.record.indexes) {
      if (index.percent < IndexRecord::kBuilt || !index.failure.empty())
        jobs.push_back(job_of_index(keyspace, index, directory));
    }
  }
  return jobs;
}

Result<Request> cancellation(const Job& job) {
  if (job.kind == Job::Kind::kRecovery) {
    return Error{ErrorCode::kInvalidArgument,
                 "it is too late: this node has given the lost nodes up for good, and its ranges may have gone on "
                 "without them. `cairnd recover` ends the recovery"};
  }
  if (job.state == Job::State::kDone) {
    return Error{ErrorCode::kInvalidArgument,
                 fmt::format("it is too late: node {} has left. Its machine can join again with an empty directory",
                             job.node.value)};
  }
  if (job.kind == Job::Kind::kIndex)
    return Request{.kind = Request::Kind::kDropIndex, .slot = job.keyspace.value, .serial = job.serial};
  if (job.kind == Job::Kind::kDecommission) return Request{.kind = Request::Kind::kResume, .node = job.node};
  return Request{.kind = Request::Kind::kMove, .range = job.range, .serial = job.serial};
}

}  // namespace cairn::server
