#include "server/backup/job/backup_service.h"

#include <fmt/format.h>

#include "server/cluster/state/key_move.h"
#include "server/commands/rows/level.h"
#include "server/coordination/clients/command_router.h"
#include "server/coordination/cut/consistent_cut_coordinator.h"
#include "server/coordination/shared/system_row_store.h"
#include "server/node/node_admin.h"
#include "server/observe/logging.h"
#include "server/resp/messages.h"
#include "server/runtime/background_pool.h"
#include "storage/io/real_file_system.h"

namespace cairn::server::backup {
namespace {

constexpr Duration kJobLook = 50 * kMillisecond, kScheduleLook = 500 * kMillisecond;
// A task's lease lasts this much longer than that of SystemRowStore.
constexpr Duration kBackupTaskLease = 500 * kMillisecond;
constexpr Duration kLostAfter = 3 * kSecond;  // Must exceed the sum of both leases.
constexpr Duration kTellEvery = kSecond, kKeepEvery = kCutLease / 6, kListLimit = 8 * kSecond;
constexpr uint64_t kUndoPauseMs = 5000;

// A backup copies the cluster's row. Right after the migration of an old data directory, that row still has the old
// level, and old builds would take the backup for one that they can read.
bool is_ready_for_backups(const Directory& directory) {
  return directory.cluster() && directory.cluster()->level >= kOldestLevel;
}

CatalogEdit run_backup_job_step(BackupTask& backup_task, BackupUploader& uploader, NodeId self) {
  const BackupJob& job = backup_task.job;
  using Kind = BackupOrder::Kind;
  Result<CatalogEdit> edit = job.order.kind == Kind::kCreate   ? run_backup_creation_step(backup_task, uploader)
                             : job.order.kind == Kind::kVerify ? run_backup_verification_step(backup_task)
                             : job.order.kind == Kind::kDelete ? run_backup_deletion_step(backup_task)
                                                               : run_restore_step(backup_task);
  if (edit) return std::move(*edit);
  Error error = job.is_shared() ? with_context(edit.error(), fmt::format("node {}", self.value)) : edit.error();
  if (job.is_shared() && error.code == ErrorCode::kUnavailable) {
    return [self, error, news = backup_task.news.make_catalog_edit()](BackupCatalog& catalog) {
      news(catalog);
      if (catalog.job) catalog.job->reassign_ranges_of_node(self, error.message);
    };
  }
  if (job.is_being_undone()) {
    // Giving up would show partial data, so the undo is tried for as long as it takes.
    backup_task.news.set_stall_reason("the old data cannot be put back yet: " + error.message);
    (void)sleep_unless_cancelled(kUndoPauseMs, [&] { return backup_task.go_on(); });
  } else if (job.order.kind == Kind::kRestore && !job.restored.has_written) {
    const bool is_untouched =
        job.restored.can_be_undone || (job.stage < BackupJob::Stage::kAdmit && !job.restored.admitted);
    error.message += is_untouched ? ". Nothing was written" : ". The restore is incomplete";
  }
  return [error, now_ms = backup_task.node.clock.wall_ms()](BackupCatalog& catalog) {
    catalog.fail_or_undo_job(error, now_ms);
  };
}

}  // namespace

BackupCatalog NodeParts::catalog() const { return BackupCatalog::of(admin.directory()); }

FlushGuard& BackupService::flush_guard() const { return node_.router.flush_guard(); }

BackupService::BackupService(NodeParts node) : node_(std::move(node)) {
  node_.shared.add_follower([this] { reload_catalog_if_changed(); });
}

BackupService::~BackupService() { stop(); }

void BackupService::stop() {
  stopped_ = true;
  if (backup_task_) backup_task_->called_off = true;
  threads_.reset();
}

// One low-priority thread runs the BackupTasks. A second thread keeps listings from waiting behind them.
BackgroundPool& BackupService::get_or_create_thread_pool() {
  if (!threads_) threads_ = std::make_unique<BackgroundPool>(2, 0);
  return *threads_;
}

void BackupService::commit_catalog_change(std::function<Result<void>(BackupCatalog&)> edit,
                                          std::function<void(Result<void>)> done) {
  if (!is_ready_for_backups(node_.admin.directory()))
    return done(Error{ErrorCode::kUnavailable, "this node does not have the cluster's current metadata yet"});
  const auto edited = std::make_shared<Result<void>>();
  const auto next = [edit = std::move(edit), edited](std::string_view present) -> Result<std::string> {
    BackupCatalog catalog = BackupCatalog::decode(present);
    CAIRN_TRY_VOID(*edited = edit(catalog));
    return catalog.encode();
  };
  node_.shared.change(ClusterWideValues::Name::kBackups, next,
                      [edited, done = std::move(done)](std::string_view reply) {
                        if (reply.starts_with('+') || !*edited) return done(*edited);
                        done(Error{ErrorCode::kUnavailable, std::string(first_line_of(reply))});
                      });
}

void BackupService::start_job(BackupOrder order, std::function<void(Result<uint64_t>)> done) {
  const auto store = find_store(node_.settings, order.store);
  if (!store) return done(store.error());
  const KeyMoves& moves = node_.admin.directory().key_moves();
  if (moves.running &&
      (order.kind != BackupOrder::Kind::kCreate || !moves.allows_snapshots(node_.admin.directory().level())))
    return done(Error{ErrorCode::kInUse, moves.running_job_text()});
  order.store = store->name;
  const auto serial = std::make_shared<uint64_t>();
  const auto edit = [this, order, serial](BackupCatalog& catalog) {
    *serial = catalog.last_serial + 1;
    return catalog.start_job(order, node_.clock.wall_ms());
  };
  commit_catalog_change(
      edit, [serial, done = std::move(done)](Result<void> begun) { begun ? done(*serial) : done(begun.error()); });
}

void BackupService::change_schedule(const std::string& store, std::function<void(BackupSchedule&)> change,
                                    std::function<void(Result<void>)> done) {
  const auto edit = [this, store, change = std::move(change)](BackupCatalog& catalog) -> Result<void> {
    BackupSchedule schedule = catalog.stores[store].schedule;
    change(schedule);
    return catalog.set_schedule(store, schedule, node_.clock.wall_ms());
  };
  commit_catalog_change(edit, std::move(done));
}

void BackupService::list_backups_in_store(const std::string& store,
                                          std::function<void(Result<std::vector<Summary>>)> done) {
  const auto named = find_store(node_.settings, store);
  if (!named) return done(named.error());
  const auto go_on = [this, deadline = node_.clock.now() + kListLimit]() -> Result<void> {
    if (!stopped_ && node_.clock.now() < deadline) return {};
    return Error{ErrorCode::kUnavailable, "the store does not answer in time"};
  };
  using Listed = Result<std::vector<Summary>>;
  const Listed if_empty = catalog_.has_backups_in(named->name, named->place) ? Listed(vanished_store_error(named->name))
                                                                             : Listed(std::vector<Summary>());
  get_or_create_thread_pool().submit(
      JobPriority::kHigh, [this, named = *named, settings = node_.settings, go_on, if_empty, done = std::move(done)] {
        const Result<Store> opened = Store::open(named, settings, "", node_.clock, go_on);
        if (opened) {
          done(list_backups(*opened));
        } else {
          opened.error().code == ErrorCode::kNotFound ? done(if_empty) : done(opened.error());
        }
        return false;
      });
}

void BackupService::save(bool waits, ReplyDone done) {
  start_job({}, [this, waits, done = std::move(done)](const Result<uint64_t>& serial) {
    if (serial && waits) {
      savers_.emplace(*serial, done);
      return advance_jobs_and_schedules();
    }
    if (serial) return done("+Background saving started\r\n");
    const bool saves = serial.error().code == ErrorCode::kInUse && catalog_.job &&
                       catalog_.job->order.kind == BackupOrder::Kind::kCreate;
    done(error_reply("ERR " + (saves ? "Background save already in progress" : serial.error().message)));
  });
}

void BackupService::reload_catalog_if_changed() {
  const Directory::Shared& row = node_.admin.directory().shared(static_cast<char>(ClusterWideValues::Name::kBackups));
  const uint64_t moved_ms = node_.admin.directory().key_moves().last_done_ms;
  if (std::exchange(moved_ms_, moved_ms) != moved_ms) node_.loop.post([this] { advance_jobs_and_schedules(); });
  if (row.bytes.empty() || row.hash == catalog_hash_) return;
  // On the first call, delete the scratch files that a killed process may have left.
  if (std::exchange(catalog_hash_, row.hash) == 0) {
    get_or_create_thread_pool().submit(JobPriority::kLow, [dir = scratch_dir(node_.admin.data_dir())] {
      (void)storage::remove_tree(*storage::make_real_file_system(), dir);
      return false;
    });
  }
  const uint64_t ran = catalog_.job ? catalog_.job->serial : 0;
  catalog_ = BackupCatalog::decode(row.bytes);
  if (const BackupCatalog::Ended* ended = catalog_.find_ended_job(ran))
    log_line(ended->good ? LogLevel::kInfo : LogLevel::kWarn, fmt::format("job backup-{}: {}", ran, ended->text));
  node_.loop.post([this] { advance_jobs_and_schedules(); });
}

void BackupService::advance_jobs_and_schedules() {
  node_.loop.cancel(std::exchange(timer_, 0));
  while (!savers_.empty() && catalog_.has_ended(savers_.begin()->first)) {
    const auto saver = savers_.extract(savers_.begin());
    const BackupCatalog::Ended* ended = catalog_.find_ended_job(saver.key());
    std::string reply;
    RespWriter out(reply, 2);
    ended != nullptr && ended->good ? out.ok()
                                    : out.error("ERR " + (ended != nullptr ? ended->text : "its end is not known"));
    saver.mapped()(reply);
  }
  if (is_ready_for_backups(node_.admin.directory())) {
    advance_local_task();
    if (node_.leads()) coordinate_job_as_leader();
  }
  const bool scheduled = std::ranges::any_of(catalog_.stores, [this](const auto& one) {
    return one.second.next_backup_due_ms() != 0 || one.second.is_outdated_by(moved_ms_);
  });
  if (timer_ == 0 && (catalog_.job || backup_task_ || scheduled))
    timer_ = node_.loop.run_after(catalog_.job || backup_task_ ? kJobLook : kScheduleLook,
                                  [this] { advance_jobs_and_schedules(); });
}

void BackupService::coordinate_job_as_leader() {
  const Instant now = node_.clock.now();
  const uint64_t cut = catalog_.job && catalog_.job->stage != BackupJob::Stage::kFinish ? catalog_.job->cut : 0;
  if (const uint64_t before = std::exchange(kept_cut_, cut); before != cut && before != 0) node_.cuts.release(before);
  if (cut != 0 && now >= kept_at_ + kKeepEvery) {
    kept_at_ = now;
    node_.cuts.keep(cut);
  }
  if (writing_) return;
  const std::vector<PeerView> peers = node_.admin.peers();
  if (!catalog_.job) {
    silent_since_.clear();
    const bool all_answer = std::ranges::all_of(peers, &PeerView::reachable);
    if (!node_.admin.directory().key_moves().allows_snapshots(node_.admin.directory().level()) ||
        catalog_.most_overdue_store(node_.clock.wall_ms(), all_answer, moved_ms_) == nullptr)
      return;
    writing_ = true;
    const auto edit = [this, all_answer](BackupCatalog& catalog) {
      const uint64_t now_ms = node_.clock.wall_ms();
      const std::string* store = catalog.most_overdue_store(now_ms, all_answer, moved_ms_);
      if (store == nullptr) return Result<void>();
      const bool skips_census = catalog.can_skip_key_counting(*store, now_ms);
      return catalog.start_job({.store = *store, .skips_census = skips_census}, now_ms);
    };
    return commit_catalog_change(edit, [this](const Result<void>&) { writing_ = false; });
  }
  std::map<NodeId, Instant> silent;
  for (const BackupJob::Share& share : catalog_.job->shares) {
    const auto answers = [&](const PeerView& peer) { return peer.record.id == share.node && peer.reachable; };
    if (share.done || share.ranges.empty() || std::ranges::any_of(peers, answers)) continue;
    silent[share.node] = silent_since_.try_emplace(share.node, now).first->second;
    if (!catalog_.job->is_shared() || now < silent[share.node] + kLostAfter) continue;
    return commit_edit_if_step_pending(*catalog_.job, std::nullopt, [node = share.node](BackupCatalog& catalog) {
      if (catalog.job) catalog.job->reassign_ranges_of_node(node, fmt::format("node {} does not answer", node.value));
    });
  }
  silent_since_ = std::move(silent);
}

// A step begins only when all nodes know how the last one has ended, or have lost their leases.
void BackupService::advance_local_task() {
  if (backup_task_ == nullptr) {
    if (writing_ || !catalog_.job ||
        node_.shared.check_freshness_and_renew_lease() != ClusterWideValues::Currency::kCurrent)
      return;
    if (!catalog_.job->is_shared()) return node_.leads() ? start_local_task(0) : void();
    const auto& shares = catalog_.job->shares;
    const auto mine = std::ranges::find_if(shares, [&](const BackupJob::Share& share) {
      return share.node == node_.admin.identity().node && !share.done && !share.ranges.empty();
    });
    return mine != shares.end() ? start_local_task(static_cast<size_t>(mine - shares.begin())) : void();
  }
  BackupTask& backup_task = *backup_task_;
  const Instant now = node_.clock.now();
  if (!catalog_.job_still_awaits_step(backup_task.job, backup_task.share) ||
      !(backup_task.job.is_shared() || node_.leads()))
    backup_task.called_off = true;
  if (!backup_task.called_off &&
      node_.shared.check_freshness_and_renew_lease() == ClusterWideValues::Currency::kCurrent)
    backup_task.lease_end = now + kBackupTaskLease;
  if (writing_) return;
  if (outcome_ && backup_task.called_off) {
    backup_task_.reset();
    outcome_ = nullptr;
    advance_local_task();
  } else if (outcome_) {
    const auto end_step = [share = backup_task.share, outcome = outcome_](BackupCatalog& catalog) {
      if (catalog.job) catalog.job->record_wait(share, {});
      outcome(catalog);
    };
    commit_edit_if_step_pending(backup_task.job, backup_task.share, end_step,
                                [this] { backup_task_->called_off = true; });
  } else if (!backup_task.called_off && now >= told_at_ + kTellEvery) {
    told_at_ = now;
    commit_edit_if_step_pending(backup_task.job, backup_task.share,
                                [share = backup_task.share, moved = backup_task.moved.load(),
                                 bytes = backup_task.bytes.load(), news = backup_task.news.make_catalog_edit(),
                                 reason = backup_task.news.stall_reason()](BackupCatalog& catalog) {
                                  news(catalog);
                                  if (!catalog.job) return;
                                  catalog.job->record_progress(share, moved, bytes);
                                  catalog.job->record_wait(share, reason);
                                });
  }
}

void BackupService::start_local_task(size_t share) {
  if (!catalog_.job) return;
  const auto store = find_store(node_.settings, catalog_.job->order.store);
  backup_task_ = std::make_unique<BackupTask>(
      node_, *catalog_.job, share, node_.settings, node_.admin.identity().cluster, node_.admin.data_dir(),
      node_.admin.cluster_level(), store && catalog_.has_backups_in(store->name, store->place));
  // The worker holds one chunk, and a second one while it encrypts or decrypts.
  node_.memory.reserve(backup_task_->memory, MemoryConsumer::kBackups, 2 * kChunkBytes);
  told_at_ = node_.clock.now();
  backup_task_->lease_end = told_at_ + kBackupTaskLease;
  if (catalog_.job->stage == BackupJob::Stage::kCopy) backup_task_->bytes = catalog_.job->shares.at(share).bytes;
  get_or_create_thread_pool().submit(
      JobPriority::kLow, [this, backup_task = backup_task_.get(), self = node_.admin.identity().node] {
        node_.loop.post([this, outcome = run_backup_job_step(*backup_task, uploader_, self)] {
          outcome_ = outcome;
          advance_jobs_and_schedules();
        });
        return false;
      });
}

void BackupService::commit_edit_if_step_pending(const BackupJob& at, std::optional<size_t> share, CatalogEdit edit,
                                                std::function<void()> written) {
  writing_ = true;
  const auto checked = [at, share, edit = std::move(edit)](BackupCatalog& catalog) {
    if (catalog.job_still_awaits_step(at, share)) edit(catalog);
    return Result<void>();
  };
  commit_catalog_change(checked, [this, written = std::move(written)](const Result<void>& done) {
    writing_ = false;
    if (!done) return;
    written();
    node_.loop.post([this] { advance_jobs_and_schedules(); });
  });
}

}  // namespace cairn::server::backup
