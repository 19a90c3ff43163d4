#include "server/cluster/backups/backup_catalog.h"

#include <fmt/format.h>

#include <algorithm>

#include "base/assert.h"
#include "base/fields.h"
#include "base/plant.h"
#include "server/call/peers.h"
#include "server/cluster/backups/keyspace_gap.h"
#include "server/cluster/backups/retention.h"
#include "server/cluster/state/directory.h"

namespace cairn::server {
namespace {
constexpr uint8_t kCatalogFormat = 1;
constexpr uint64_t kRetryMs = 300'000;

struct FencedCatalog {
  RestoreFence fence;
  BackupCatalog catalog;
};
template <class Io>
void fields(Io& io, FencedCatalog& b) {
  io(b.fence, b.catalog);
}
}  // namespace

template <class Io>
void fields(Io& io, BackupOrder& o) {
  io(o.kind, o.store, o.backup, o.keyspace, o.as, o.deep, o.users);
}
template <class Io>
void fields(Io& io, BackupJob::Part& p) {
  io(p.range, p.able, p.copies);
}
template <class Io>
void fields(Io& io, BackupJob::Share& s) {
  io(s.node, s.ranges, s.done, s.bytes, s.moved);
}
template <class Io>
void fields(Io& io, BackupJob& j) {
  io(j.serial, j.order, j.began_ms, j.stage, j.attempt, j.cut, j.parts, j.shares, j.bytes, j.moved, j.trouble);
}
template <class Io>
void fields(Io& io, BackupJob::Restored& r) {
  io(r.admitted, r.fenced, r.epoch, r.ranges, r.census);
}
template <class Io>
void fields(Io& io, BackupCatalog::Store& s) {
  io(s.schedule.every_ms, s.schedule.keep_last, s.schedule.keep_for_ms, s.scheduled_ms, s.good_ms, s.tried_ms,
     s.failure);
  if (io.kReads) s.was_cancelled = parse_backup_cancellation(s.failure);
}
template <class Io>
void fields(Io& io, BackupCatalog::StoreNotes& n) {
  io(n.lacks, n.place);
}
template <class Io>
void fields(Io& io, BackupCatalog::Ended& e) {
  io(e.serial, e.order, e.ended_ms, e.good, e.text, e.bytes);
  if (!io.kReads) return;
  e.was_cancelled = !e.good && parse_backup_cancellation(e.text);
  e.retention_failure = parse_retention_failure(e.text);
}
template <class Io>
void fields(Io& io, BackupCatalog::Queued& q) {
  io(q.store, q.before);
}
template <class Io>
void fields(Io& io, BackupJob::Replacement& r) {
  io(r.paused, r.earlier_attempts, r.saved_as);
}
template <class Io>
void fields(Io& io, BackupCatalog& b) {
  io(b.last_serial, b.stores, b.job, b.ended);
  io.added_later(b.notes);
  if (b.job) io.added_later(b.job->restored);
  for (auto& [name, store] : b.stores) io.added_later(store.schedule.before_flush, store.counted_ms, store.unswept);
  if (b.job)
    io.added_later(b.job->order.replace, b.job->order.skips_census, b.job->order.before, b.job->replacement, b.queued);
  if (b.job) io.added_later(b.job->replacement.absent, b.job->waits_for);
  for (size_t i = 0; b.job && i < b.job->shares.size(); ++i) io.added_later(b.job->shares[i].waits_for);
  for (auto& [name, store] : b.stores) io.added_later(store.schedule.at_ms);
  for (auto& [name, notes] : b.notes) io.added_later(notes.gaps, notes.awaits_node);
  for (BackupCatalog::Ended& ended : b.ended) io.added_later(ended.flawed_keyspaces);
  if (b.job) io.added_later(b.job->replacement.created);
  for (auto& [name, store] : b.stores) io.added_later(store.all_ranges_ms);
  if (b.job) io.added_later(b.job->order.allows_missing_ranges);
  if (!b.job || !io.continues(b.job->restored.can_be_undone)) return;
  BackupJob::Restored& restored = b.job->restored;
  io(restored.can_be_undone, restored.targets, restored.is_hidden, restored.must_empty, restored.has_written);
  io(b.job->replacement.saved_in, b.job->replacement.prefixes, b.job->replacement.prefix_databases);
  io(b.job->undo.order, b.job->undo.cause);
}

uint64_t BackupCatalog::Store::next_backup_due_ms() const {
  if (schedule.every_ms == 0) return 0;
  return std::max(schedule.due_ms(good_ms, scheduled_ms), failure.empty() ? 0 : retry_ms());
}

uint64_t BackupCatalog::Store::retry_ms() const { return tried_ms + std::min(schedule.every_ms, kRetryMs); }

bool BackupCatalog::Store::has_failed_when_due() const {
  return schedule.every_ms != 0 && !failure.empty() && tried_ms >= schedule.due_ms(good_ms, scheduled_ms);
}

bool BackupCatalog::Ended::has_saved_all_of(KeyspaceId keyspace) const {
  return flawed_keyspaces ? std::ranges::count(*flawed_keyspaces, keyspace) == 0 : good;
}

bool BackupCatalog::Store::overdue(uint64_t now_ms) const {
  return schedule.every_ms != 0 && now_ms > std::max(good_ms, scheduled_ms) + 2 * schedule.every_ms;
}

// A sweep deletes unreferenced chunks, and has to read every manifest. Waiting until a fixed fraction of the backups is
// deleted keeps the amortized cost per backup constant. After a failed job it always runs, because that may have left
// many chunks.
bool BackupCatalog::Store::needs_chunk_garbage_collection(uint64_t deleted, uint64_t kept) const {
  constexpr uint64_t kManifestsPerBackup = 12;
  return kept <= kManifestsPerBackup || (unswept + deleted) * kManifestsPerBackup >= kept || !failure.empty();
}

Result<void> BackupCatalog::start_job(BackupOrder order, uint64_t now_ms) {
  if (job) return Error{ErrorCode::kInUse, fmt::format("the job {} runs: {}", job->id(), job->description())};
  ++last_serial;
  if (order.kind == BackupOrder::Kind::kCreate) order.backup = new_backup_id(now_ms, last_serial);
  job = BackupJob{.serial = last_serial, .order = std::move(order), .began_ms = now_ms};
  return {};
}

void BackupCatalog::finish_job_and_start_next(Result<std::string> outcome, uint64_t now_ms,
                                              std::optional<std::vector<KeyspaceId>> flawed_keyspaces) {
  if (!job) return;
  std::string& text = outcome ? *outcome : outcome.error().message;
  if (job->order.kind == BackupOrder::Kind::kCreate) {
    Store& store = stores[job->order.store];
    store.tried_ms = now_ms;
    store.failure = outcome ? "" : text;
    store.was_cancelled = parse_backup_cancellation(store.failure);
  }
  const BackupJob::Replacement& replacement = job->replacement;
  if (replacement.paused && outcome) return job->resume_restore_after_backup();
  if (replacement.paused) text = "nothing was replaced, because the backup of the present keys has failed: " + text;
  if (!replacement.saved_as.empty()) text += fmt::format(". Backup {} has what was there before", replacement.saved_as);
  if (!replacement.absent.empty()) text += ", but " + replacement.absent;
  ended.push_back({job->serial, job->ordered(), now_ms, outcome.has_value(), text, job->moved_and_total_bytes().first,
                   std::move(flawed_keyspaces)});
  forget_old_jobs(*this, now_ms);
  job.reset();
  if (const std::optional<Queued> next = std::exchange(queued, std::nullopt))
    (void)start_job({.store = next->store, .before = next->before}, now_ms);
}

void BackupCatalog::fail_or_undo_job(Error error, uint64_t now_ms) {
  if (job && job->restored.has_written && !CAIRN_PLANTED("failed-restore-keeps-partial-data"))
    return job->undo_after_failure(std::move(error.message));
  finish_job_and_start_next(std::move(error), now_ms);
}

void BackupCatalog::finish_undo(const std::string& flaws, uint64_t now_ms) {
  if (!job) return;
  CAIRN_ASSERT(job->is_being_undone());
  const std::string text = job->undo.cause + ". The restore is undone" + (flaws.empty() ? "" : ", but " + flaws);
  finish_job_and_start_next(Error{ErrorCode::kInUse, text}, now_ms);
}

Result<void> BackupCatalog::set_schedule(const std::string& store, const BackupSchedule& schedule, uint64_t now_ms) {
  if (const std::string* other = store_for_pre_flush_backup();
      schedule.before_flush && other != nullptr && *other != store)
    return Error{ErrorCode::kInUse,
                 fmt::format("flushes wait for the store {} already, and for one store at most", *other)};
  CAIRN_TRY_VOID(schedule.check());
  Store& known = stores[store];
  if (known.schedule.every_ms == 0 || known.schedule.at_ms != schedule.at_ms) known.scheduled_ms = now_ms;
  known.schedule = schedule;
  return {};
}

const std::string* BackupCatalog::store_for_pre_flush_backup() const {
  const auto found = std::ranges::find_if(stores, [](const auto& one) { return one.second.schedule.before_flush; });
  return found != stores.end() ? &found->first : nullptr;
}

uint64_t BackupCatalog::request_backup_before_flush(const std::string& what, uint64_t now_ms) {
  const std::string* store = store_for_pre_flush_backup();
  if (store == nullptr) return 0;
  if (start_job({.store = *store, .before = what}, now_ms)) return last_serial;
  if (!queued) queued = {*store, what};
  return last_serial + 1;
}

// A census reads and checksums every key. It is never skipped while keys are reported as unreadable, because only a
// census can clear that warning.
bool BackupCatalog::can_skip_key_counting(const std::string& store, uint64_t now_ms) const {
  if (!stores.contains(store) || (notes.contains(store) && !notes.at(store).lacks.empty())) return false;
  const uint64_t counted_ms = stores.at(store).counted_ms;
  return counted_ms != 0 && counted_ms <= now_ms && now_ms - counted_ms < kCensusEveryMs;
}

const std::string* BackupCatalog::most_overdue_store(uint64_t now_ms, bool all_nodes_answer, uint64_t moved_ms) const {
  const std::string* longest = nullptr;
  for (const auto& [name, store] : stores) {
    uint64_t due_ms = store.next_backup_due_ms();
    if (all_nodes_answer && notes.contains(name) && notes.at(name).awaits_node)
      due_ms = std::min(due_ms, store.retry_ms());
    if (store.is_outdated_by(moved_ms)) due_ms = moved_ms;
    if (due_ms == 0 || due_ms > now_ms) continue;
    longest = &name;
    now_ms = due_ms;
  }
  return longest;
}

const BackupCatalog::Ended* BackupCatalog::find_ended_job(uint64_t serial) const {
  const auto found = std::ranges::find(ended, serial, &Ended::serial);
  return found == ended.end() ? nullptr : &*found;
}

uint64_t BackupCatalog::good_ms() const {
  uint64_t newest = 0;
  for (const auto& [name, store] : stores) newest = std::max(newest, store.last_save_ms());
  return newest;
}

bool BackupCatalog::has_backups_in(const std::string& store, const std::string& place) const {
  if (!stores.contains(store) || stores.at(store).good_ms == 0) return false;
  return !notes.contains(store) || notes.at(store).place == place;
}

bool BackupCatalog::job_still_awaits_step(const BackupJob& job_at_step_start, std::optional<size_t> share) const {
  if (!job || job->serial != job_at_step_start.serial || job->attempt != job_at_step_start.attempt ||
      job->stage != job_at_step_start.stage)
    return false;
  return !job->is_shared() || !share || (!job->shares.at(*share).done && !job->shares.at(*share).ranges.empty());
}

std::string BackupCatalog::encode() const {
  if (!job || job->restored.fenced.empty()) return cairn::encode_fields(kCatalogFormat, *this);
  return cairn::encode_fields(RestoreFence::kRowFormat, FencedCatalog{job->restore_write_fence(), *this});
}

BackupCatalog BackupCatalog::decode(std::string_view row) {
  if (auto fenced = cairn::decode_fields<FencedCatalog>(RestoreFence::kRowFormat, row))
    return std::move(fenced->catalog);
  return cairn::decode_fields<BackupCatalog>(kCatalogFormat, row).value_or(BackupCatalog());
}

BackupCatalog BackupCatalog::of(const Directory& directory) {
  return decode(directory.shared(static_cast<char>(ClusterWideValues::Name::kBackups)).bytes);
}

}  // namespace cairn::server
