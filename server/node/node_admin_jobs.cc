// The part of NodeAdmin that lists and cancels jobs, and gives advice to the operator.
#include <fmt/format.h>

#include <algorithm>

#include "base/version.h"
#include "server/cluster/backups/backup_catalog.h"
#include "server/cluster/backups/retention.h"
#include "server/cluster/planner/advice.h"
#include "server/cluster/planner/gathered_leaders.h"
#include "server/cluster/planner/grants.h"
#include "server/cluster/planner/jobs.h"
#include "server/cluster/planner/leader_zones.h"
#include "server/cluster/planner/level_upgrade.h"
#include "server/cluster/status/write_blocks.h"
#include "server/coordination/cache/size_limits.h"
#include "server/node/node.h"
#include "server/node/node_admin.h"
#include "server/replica/replica.h"
#include "server/resp/messages.h"
#include "sharding/range_orders.h"

namespace cairn::server {
namespace {

Job job_of_snapshot(const SnapshotTransfer& transfer) {
  return {.id = fmt::format("snapshot-{}-{}", transfer.outgoing ? "out" : "in", transfer.id),
          .kind = transfer.outgoing ? Job::Kind::kSnapshotSend : Job::Kind::kSnapshotReceive,
          .state = transfer.started ? Job::State::kRunning : Job::State::kQueued,
          .text = fmt::format("a snapshot of range {} {} node {}", transfer.range.value,
                              transfer.outgoing ? "goes to" : "comes from", transfer.peer.value),
          .range = transfer.range,
          .node = transfer.peer,
          .serial = transfer.id,
          .done = transfer.done_bytes,
          .total = transfer.total_bytes};
}

std::string cancel_snapshot_transfer(Snapshots& snapshots, const Job& job, const Directory& directory, bool dry_run) {
  const auto goes_on = [&](const SnapshotTransfer& one) { return one.id == job.serial && !one.ends; };
  if (std::ranges::none_of(snapshots.transfers(), goes_on) || !(dry_run || snapshots.cancel(job.serial)))
    return plan_result_to_resp_reply(
        Error{ErrorCode::kInvalidArgument, "it is too late: the snapshot transfer is complete"});
  const sharding::RangeDescriptor* row = directory.find_range(job.range);
  const bool moves = row != nullptr && !row->joining.empty();
  return fmt::format("+the snapshot of range {} ends, and another one follows if the replica still needs one{}\r\n",
                     job.range.value,
                     moves ? fmt::format("; the job range-{}-{} is its move", row->id.value, row->serial) : "");
}

void cancel_backup(ClusterWideValues& shared, const Job& job, bool dry_run, bool skips_undo, uint64_t now_ms,
                   std::function<void(std::string)> done) {
  const auto change = [serial = job.serial, skips_undo, now_ms](std::string_view present) -> Result<std::string> {
    BackupCatalog catalog = BackupCatalog::decode(present);
    if (catalog.queued && serial == catalog.last_serial + 1) {
      // Consume the serial number, so that a waiting flush does not mistake a later job for its backup.
      const BackupOrder order{.store = catalog.queued->store};
      catalog.ended.push_back({++catalog.last_serial, order, now_ms, false, std::string(kBackupCancelled)});
      forget_old_jobs(catalog, now_ms);
      catalog.queued.reset();
      return catalog.encode();
    }
    if (!catalog.job || catalog.job->serial != serial ||
        !(catalog.job->can_be_cancelled() || (skips_undo && catalog.job->restored.is_hidden)))
      return Error{ErrorCode::kInvalidArgument,
                   std::string(kCannotBe.substr(1)) + "it is too late: the job is at its end"};
    const std::string text(kBackupCancelled);
    if (skips_undo && catalog.job->restored.has_written) {
      catalog.finish_job_and_start_next(Error{ErrorCode::kInUse, text + ". The restore is incomplete"}, now_ms);
    } else if (!catalog.job->is_being_undone()) {
      catalog.fail_or_undo_job({ErrorCode::kInUse, text}, now_ms);
    }
    return catalog.encode();
  };
  const std::optional<BackupJob> running = BackupCatalog::decode(shared.value(ClusterWideValues::Name::kBackups)).job;
  const bool undoes = !skips_undo && running && running->serial == job.serial && running->restored.can_be_undone;
  const std::string granted =
      fmt::format("+the job {} ends{}\r\n", job.id,
                  undoes ? " as soon as the keyspaces have their old data" : "; what it has written stays");
  if (dry_run) {
    const Result<std::string> next = change(shared.value(ClusterWideValues::Name::kBackups));
    return done(next ? granted : error_reply(next.error().message));
  }
  shared.change(ClusterWideValues::Name::kBackups, change, [granted, done = std::move(done)](std::string_view reply) {
    done(reply.starts_with('+') ? granted : std::string(reply));
  });
}

std::vector<Job> all_jobs_of(const NodeAdmin& node, const PlannerFacts& facts, bool is_recovery_pending) {
  std::vector<Job> all = cluster_jobs(facts, is_recovery_pending);
  for (const SnapshotTransfer& transfer : node.snapshot_transfers()) all.push_back(job_of_snapshot(transfer));
  const BackupCatalog backups = BackupCatalog::of(node.directory());
  if (const std::optional<BackupJob>& job = backups.job) {
    const auto [moved, bytes] = job->moved_and_total_bytes();
    const std::vector<std::string> reasons = job->blocking_reasons();
    all.push_back({.id = job->id(),
                   .kind = Job::Kind::kBackup,
                   .state = reasons.empty() ? Job::State::kRunning : Job::State::kBlocked,
                   .text = job->description(),
                   .serial = job->serial,
                   .done = moved,
                   .total = bytes,
                   .blocked_by = reasons});
  }
  if (backups.queued) {
    all.push_back({.id = fmt::format("backup-{}", backups.last_serial + 1),
                   .kind = Job::Kind::kBackup,
                   .state = Job::State::kQueued,
                   .text = "a backup before " + backups.queued->before,
                   .serial = backups.last_serial + 1,
                   .total = 0});
  }
  return all;
}

}  // namespace

std::vector<Job> NodeAdmin::jobs() const {
  return all_jobs_of(*this, planner_.build_planner_input(), recovery_.is_recovery_pending());
}

void NodeAdmin::cancel_job(const Job& job, bool dry_run, std::function<void(std::string)> done, bool skips_undo) {
  if (job.is_snapshot()) return done(cancel_snapshot_transfer(data_plane_.snapshots(), job, directory(), dry_run));
  if (job.kind == Job::Kind::kBackup && !job.has_ended())
    return cancel_backup(data_plane_.system_rows(), job, dry_run, skips_undo, wall_ms(), std::move(done));
  const Result<Request> asked = cancellation_request_for(job);
  if (!asked) return done(plan_result_to_resp_reply(asked.error()));
  submit_operator_request(*asked, dry_run, std::move(done));
}

std::vector<WriteBlock> NodeAdmin::write_blocks() const {
  const SizeLimits& limits = data_plane_.size_limits();
  std::vector<FullKeyspace> full;
  for (const auto& [id, record] : directory().keyspaces()) {
    if (limits.cache_state_of(id).full) full.push_back({id, limits.size_of(id).value_or(0)});
  }
  return find_write_blocks(directory(), health(), full);
}

Advice NodeAdmin::advice() const {
  AdviceFacts facts;
  bool located = false;  // Some node names its zone or machine.
  for (const auto& [id, record] : directory().nodes()) {
    facts.nodes.push_back({id, record.zone, !record.leaves()});
    facts.nodes.back().machine = record.machine;
    located = located || !record.zone.empty() || !record.machine.empty();
    if (const NodeFacts* told = health_.last_reported_stats(id); told != nullptr || id == identity().node) {
      facts.nodes.back().version = told != nullptr ? told->version : kVersion;
      facts.nodes.back().level = told != nullptr ? told->level : kBuildLevel;
      facts.nodes.back().stale_users = told != nullptr ? told->users.stale && state_.reaches(id)
                                                       : data_plane_.user_store().version_and_staleness().stale;
    }
    if (id != identity().node && !state_.reaches(id)) {
      const NodeFacts* told = health_.last_reported_stats(id);
      facts.nodes.back().unconfirmed_users =
          (told != nullptr ? told->users.version : 0) < data_plane_.user_store().version_and_staleness().version;
    }
    if (state_.reaches(id) && state_.has_room(id, now())) facts.nodes.back().disk = health_.disk_usage_of(id);
    if (id == identity().node) {
      facts.nodes.back().table_indexes = table_index_facts();
    } else if (const NodeFacts* told = health_.last_reported_stats(id); told != nullptr && state_.reaches(id)) {
      facts.nodes.back().table_indexes = told->table_indexes;
    }
  }
  const PlannerFacts planned = planner_.build_planner_input();
  if (const Replica* system = data_plane_.system_replica(); located && system != nullptr) {
    const TwoZones zones = two_zones_of(planned);
    facts.ranges.push_back({kSystemRange, {}, zones.quotas().applies()});
    for (const auto& voter : system->core().configuration().voters) facts.ranges.back().voters.push_back(voter.node);
    for (const auto& [id, row] : directory().ranges()) {
      if (consensus::protocol_of(row.keyspace_id) != consensus::Protocol::kSites)
        facts.ranges.push_back({id, sharding::nodes_of(row.members), zones.quotas(row.keyspace_id).applies()});
    }
  }
  facts.jobs = all_jobs_of(*this, planned, recovery_.is_recovery_pending());
  collect_keyspace_advice_inputs(planned, facts);
  facts.given_up = identity().given_up;
  node_.joining().add_peer_address_problems(facts);
  facts.backups = BackupCatalog::of(directory());
  facts.wall_ms = wall_ms();
  Advice advice = compute_tuning_advice(facts);
  for (WriteBlock& block : write_blocks()) {
    if (block.reason != WriteBlock::Reason::kRanges) advice.warnings.push_back(std::move(block.message));
  }
  std::ranges::move(prefix_rule_warnings(directory()), std::back_inserter(advice.warnings));
  if (!facts.ranges.empty()) add_primary_zone_advice(planned, facts.ranges.front().voters, advice);
  std::ranges::move(unmet_leader_zone_messages(planned), std::back_inserter(advice.notes));
  std::ranges::move(gathered_leader_messages(planned), std::back_inserter(advice.notes));
  if (const UpgradeStatus upgrade = upgrade_.status();
      upgrade.state != UpgradeStatus::State::kFinished && directory().is_loaded())
    advice.notes.push_back({"upgrade_unfinished", false, upgrade.text(), std::string(upgrade.next_step())});
  return advice;
}

}  // namespace cairn::server
