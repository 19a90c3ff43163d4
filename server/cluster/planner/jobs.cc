#include "server/cluster/planner/jobs.h"
#include "server/cluster/planner/index_grants.h"

#include <fmt/format.h>

#include <algorithm>
#include <array>

#include "base/assert.h"
#include "server/cluster/backups/backup_catalog.h"
#include "server/cluster/planner/grants.h"
#include "server/cluster/planner/planner_facts.h"
#include "server/cluster/state/key_move.h"

namespace cairn::server {
namespace {

Job with_blocked_state(Job job) {
  if (!job.blocked_by.empty()) job.state = Job::State::kBlocked;
  return job;
}

Job decommission_job_with_progress(const NodeRecord& node, const PlannerFacts& facts) {
  Job job = describe_decommission_job(node);
  if (job.has_ended()) return job;
  const auto held = static_cast<uint64_t>(std::ranges::count_if(
      facts.directory->ranges(), [&](const auto& range) { return range.second.replica_on(node.id).value != 0; }));
  job.total = std::max(held, node.leaves_with);
  job.done = job.total - held;
  job.blocked_by = decommission_blocking_reasons(node.id, facts);
  return with_blocked_state(std::move(job));
}

Job describe_index_build_job(KeyspaceId keyspace, const IndexRecord::Index& index, const Directory& directory) {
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
  if (!index.failure.empty())
    job.blocked_by = {fmt::format("{}, and FT.INFO has the details", cause_of_index_failure(index.failure))};
  return with_blocked_state(std::move(job));
}

Job describe_recovery_job(const PlannerFacts& facts) {
  Job job{.id = "recovery",
          .kind = Job::Kind::kRecovery,
          .text = "this node has abandoned others; the cluster continues when every survivor has done so"};
  for (const auto& [id, record] : facts.directory->nodes()) {
    if (!facts.given_up->contains(id) && !facts.reaches(id))
      job.blocked_by.push_back(fmt::format("node {} does not answer", id.value));
  }
  return with_blocked_state(std::move(job));
}

Job describe_ended_backup_job(const BackupCatalog::Ended& ended) {
  BackupJob described;
  described.serial = ended.serial;
  described.order = ended.order;
  Job job{.id = described.id(),
          .kind = Job::Kind::kBackup,
          .text = ended.good ? ended.text : described.description(),
          .serial = ended.serial,
          .done = ended.bytes,
          .total = ended.bytes};
  ended.good ? job.mark_ended(Job::State::kDone)
             : job.mark_ended(ended.was_cancelled ? Job::State::kCancelled : Job::State::kFailed, ended.text);
  return job;
}

Job describe_key_move_job(const KeyMove& move, const PlannerFacts& facts) {
  constexpr std::array kStageTexts{
      "preparing", "copying",  "comparing the copy", "catching up",           "pausing",
      "pausing",   "resuming", "switching",          "deleting the old rows", "deleting the copy"};
  Job job{.id = key_move_job_id(move.serial),
          .kind = Job::Kind::kKeyMove,
          .text = fmt::format("{}: {}", move.description, kStageTexts.at(static_cast<size_t>(move.stage))),
          .serial = move.serial,
          .done = move.progress.percent,
          .total = KeyMove::kAllPercent};
  for (const KeyspaceId keyspace : {move.source, move.target}) {
    if (job.blocked_by.empty()) job.blocked_by = ranges_without_quorum(keyspace, facts);
  }
  if (job.blocked_by.empty() && !move.progress.waits_for.empty()) job.blocked_by = {move.progress.waits_for};
  if (job.blocked_by.empty() && move.stage == KeyMove::Stage::kCatchingUp && move.pauses != 0)
    job.blocked_by = {"the last try has ended without a switch, because " + move.reason};
  return with_blocked_state(std::move(job));
}

Job describe_ended_key_move_job(const KeyMoves::Ended& ended) {
  Job job{.id = key_move_job_id(ended.serial),
          .kind = Job::Kind::kKeyMove,
          .text = ended.description,
          .serial = ended.serial,
          .total = KeyMove::kAllPercent};
  job.mark_ended(ended.outcome == KeyMove::Outcome::kDone        ? Job::State::kDone
                 : ended.outcome == KeyMove::Outcome::kCancelled ? Job::State::kCancelled
                                                                 : Job::State::kFailed,
                 ended.reason);
  return job;
}

}  // namespace

void Job::mark_ended(State result, std::string why) {
  state = result;
  CAIRN_ASSERT(has_ended());
  reason = std::move(why);
  blocked_by.clear();
  if (result == State::kDone) done = total;
}

Job describe_range_change_job(const sharding::RangeDescriptor& row) {
  return {.id = job_id(row.id, row.serial),
          .kind = row.order.kind == sharding::RangeOrder::Kind::kSplit ? Job::Kind::kSplit
                  : row.order.other.value != 0                         ? Job::Kind::kMerge
                                                                       : Job::Kind::kMove,
          .text = row.decision.text,
          .range = row.id,
          .node = row.joining.empty() ? NodeId{} : row.joining.front().first,
          .serial = row.serial};
}

Job describe_decommission_job(const NodeRecord& node) {
  const bool gone = node.membership == Membership::kGone;
  return {.id = decommission_job_id(node.id),
          .kind = Job::Kind::kDecommission,
          .state = gone ? Job::State::kDone : Job::State::kRunning,
          .text = fmt::format("node {}{} {} the cluster", node.id.value,
                              node.name.empty() ? "" : " (" + node.name + ")", gone ? "has left" : "leaves"),
          .node = node.id,
          .done = gone ? node.leaves_with : 0,
          .total = node.leaves_with};
}

std::string_view to_string(Job::Kind kind) {
  constexpr std::array kNames{
      "recovery",         "decommission", "move",   "split",    "merge",      "snapshot_send",
      "snapshot_receive", "index",        "backup", "key_move", "transfer",   "drain",
      "resume",           "cancellation", "scrub",  "flush",    "compaction", "keyspace_deletion"};
  return kNames.at(static_cast<size_t>(kind));
}

std::string_view to_string(Job::State state) {
  constexpr std::array kNames{"running", "queued", "blocked", "done", "failed", "cancelled"};
  return kNames.at(static_cast<size_t>(state));
}

std::string job_id(RangeId range, uint64_t serial) { return fmt::format("range-{}-{}", range.value, serial); }

std::string decommission_job_id(NodeId node) { return fmt::format("decommission-{}", node.value); }

std::string cancelled_job_suffix(std::string_view job) { return fmt::format(" ({} is taken back)", job); }

std::vector<Job> cluster_jobs(const PlannerFacts& facts, bool is_recovering) {
  const Directory& directory = *facts.directory;
  std::vector<Job> jobs;
  if (is_recovering) jobs.push_back(describe_recovery_job(facts));
  for (const auto& [id, record] : directory.all_nodes()) {
    if (record.leaves()) jobs.push_back(decommission_job_with_progress(record, facts));
  }
  for (const RangeId range : directory.with_orders()) {
    const sharding::RangeDescriptor& row = *directory.find_range(range);
    Job job = describe_range_change_job(row);
    job.blocked_by = range_change_blocking_reasons(row, facts);
    jobs.push_back(with_blocked_state(std::move(job)));
  }
  for (const auto& [keyspace, known] : directory.all_indexes()) {
    for (const IndexRecord::Index& index : known.record.indexes) {
      if (index.percent >= IndexRecord::kBuilt && index.failure.empty()) continue;
      Job job = describe_index_build_job(keyspace, index, directory);
      if (job.blocked_by.empty()) job.blocked_by = ranges_without_quorum(keyspace, facts);
      jobs.push_back(with_blocked_state(std::move(job)));
    }
  }
  if (const std::optional<KeyMove>& move = directory.key_moves().running)
    jobs.push_back(describe_key_move_job(*move, facts));
  return jobs;
}

std::vector<Job> ended_jobs_in_directory(const Directory& directory, const std::set<NodeId>& given_up) {
  std::vector<Job> jobs;
  for (const auto& [keyspace, known] : directory.all_indexes()) {
    for (const IndexRecord::Index& index : known.record.indexes) {
      if (index.percent < IndexRecord::kBuilt || !index.failure.empty()) continue;
      jobs.emplace_back(describe_index_build_job(keyspace, index, directory)).mark_ended(Job::State::kDone);
    }
  }
  if (!given_up.empty() && directory.cluster() && std::ranges::includes(directory.cluster()->given_up, given_up)) {
    jobs.push_back(
        {.id = "recovery", .kind = Job::Kind::kRecovery, .text = "the cluster continues without the lost nodes"});
    jobs.back().mark_ended(Job::State::kDone);
  }
  const BackupCatalog catalog = BackupCatalog::of(directory);
  for (const BackupCatalog::Ended& ended : catalog.ended) jobs.push_back(describe_ended_backup_job(ended));
  for (const KeyMoves::Ended& ended : directory.key_moves().ended) jobs.push_back(describe_ended_key_move_job(ended));
  return jobs;
}

Result<Request> cancellation_request_for(const Job& job) {
  const auto refuse = [](std::string why) { return Error{ErrorCode::kInvalidArgument, std::move(why)}; };
  if (job.kind == Job::Kind::kDecommission && job.state == Job::State::kDone) {
    return refuse(fmt::format("it is too late: node {} has left. Its machine can join again with an empty directory",
                              job.node.value));
  }
  if (job.has_ended()) return refuse("it is too late: that job has ended");
  switch (job.kind) {
    case Job::Kind::kRecovery:
      return refuse(
          "it is too late: this node has permanently abandoned the lost nodes, and its ranges may have continued "
          "without them. `cairnd recover` ends the recovery");
    case Job::Kind::kIndex: return make_index_cancellation(job.keyspace, job.serial);
    case Job::Kind::kKeyMove: return Request{.kind = Request::Kind::kCancelKeyMove, .serial = job.serial};
    case Job::Kind::kDecommission:
    case Job::Kind::kDrain: return Request{.kind = Request::Kind::kResume, .node = job.node};
    case Job::Kind::kMove:
    case Job::Kind::kSplit:
    case Job::Kind::kMerge:
      if (job.serial == 0) return refuse("this node has not seen the order yet; repeat the request");
      return Request{.kind = Request::Kind::kMove, .range = job.range, .serial = job.serial};
    case Job::Kind::kTransfer: return refuse("a transfer cannot be cancelled; transfer the range back instead");
    case Job::Kind::kKeyspaceDeletion:
      return refuse(fmt::format("the deletion waits for the job backup-{}; cancel that job instead", job.serial));
    default: return refuse(fmt::format("a job of the kind {} cannot be cancelled", to_string(job.kind)));
  }
}

}  // namespace cairn::server
