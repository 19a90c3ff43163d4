#include "server/node/duties/disk_keeper.h"

#include <fmt/format.h>

#include <algorithm>
#include <bit>
#include <utility>

#include "base/units.h"
#include "server/node/data_plane/data_plane.h"
#include "storage/log/shared_log.h"
#include "storage/tablet/store_space.h"
#include "storage/tablet/tablet_store.h"

namespace cairn::server {
namespace {
constexpr Duration kMeasureDiskEvery = 100 * kMillisecond;
constexpr Duration kCountingPausePerReplica = kMillisecond, kWalkPausePerFile = kMillisecond;
constexpr Duration kWalkAtLeastEvery = 10 * kSecond;
constexpr Duration kLogShrinksWithin = 2 * kSecond;
constexpr uint64_t kSegmentsOfShortLog = 3, kSegmentsOfShortestLog = 2;
// After the reserve file has shrunk for a failed write, it does not grow again for this long.
constexpr Duration kRegrowthPause = 5 * kSecond;
constexpr Duration kProbeQuotaEvery = 2 * kSecond, kProbeQuotaWithRoomAfter = 13 * kSecond;
constexpr uint64_t kQuotaProbeStepMin = 1U << 20;
constexpr uint64_t kFreedForStart = 64U << 20;
// The limit for one step, because growing the file blocks the event loop.
constexpr uint64_t kReserveGrowthMax = 16U << 20;
// The space for deletions is the size of the SSTables divided by this, up to the memtable budget. A small disk or
// memory has a small budget, but one command still writes a tombstone for each member that it removes.
constexpr uint64_t kDeletionsShare = 8, kDeletionsLimitMin = 64U << 20;
// A node with little data on a large shared disk is not short of space. So percentages of the disk refer to at most
// this multiple of the node's own files.
constexpr uint64_t kScaleOfFiles = 8, kScaleFilesMin = uint64_t{1} << 30;

uint64_t disk_accounting_slack_bytes(const NodeOptions& options) { return options.log.first_segment_bytes / 16; }

storage::DiskAccount::Limits disk_limits(const NodeOptions& options) {
  return {.budget = options.disk_budget_bytes,
          .volume = options.volume_bytes,
          .reserve_max = options.reserve_bytes,
          .slack = disk_accounting_slack_bytes(options)};
}

struct WalkedFiles {
  uint64_t bytes = 0, files = 0;
};

// Adds up the sizes of the files in `dir`. A file's size is divided among its hard links, and files that are deleted
// meanwhile are skipped.
void add_directory_file_sizes(storage::FileSystem& fs, const std::string& dir, WalkedFiles& sum) {
  const auto names = fs.list(dir);
  for (const std::string& name : names ? *names : std::vector<std::string>()) {
    const auto status = fs.status(storage::join_path(dir, name));
    sum.bytes += status ? status->bytes / std::max<uint64_t>(status->links, 1) : 0;
    ++sum.files;
  }
}

WalkedFiles sum_storage_file_sizes(storage::FileSystem& fs, const StoragePaths& paths) {
  WalkedFiles sum;
  add_directory_file_sizes(fs, paths.sstables, sum);
  add_directory_file_sizes(fs, paths.manifest, sum);
  const auto names = fs.list(paths.snapshots);
  for (const std::string& name : names ? *names : std::vector<std::string>())
    add_directory_file_sizes(fs, storage::join_path(paths.snapshots, name), sum);
  return sum;
}
}  // namespace

DiskKeeper::DiskKeeper(const NodePart& part)
    : NodePart(part),
      account_(disk_limits(state_.options)),
      reserve_(*env_.fs, storage::join_path(state_.options.data_dir, "RESERVE")) {}

void DiskKeeper::begin_start() {
  reserve_.adopt();
  measure_disk_usage();
  const uint64_t lacking = kFreedForStart - std::min(kFreedForStart, account_.facts().free);
  resize_reserve(reserve_.bytes() - std::min(reserve_.bytes(), lacking));
}

void DiskKeeper::end_start() {
  open_ = true;
  refresh_sstable_sizes();
  measure_disk_usage();
  resize_reserve_toward_target(kFreedForStart);
  report_space_to_storage();
}

void DiskKeeper::tick(Instant now) {
  if (now < measure_at_) return;
  measure_at_ = now + kMeasureDiskEvery;
  if (now >= count_at_) {
    count_at_ = now + data_plane_.replicas().size() * kCountingPausePerReplica;
    refresh_sstable_sizes();
  }
  const auto may_lead = [](const auto& node) { return node.second.membership < Membership::kLost; };
  state_.full.nodes = std::max<uint64_t>(std::ranges::count_if(state_.directory.nodes(), may_lead), 1);
  measure_disk_usage();
  // The log has failed to allocate a segment.
  if (!data_plane_.log().has_room() && !account_.full()) infer_quota_from_refused_write();
  probe_quota_by_growing_reserve(now);
  resize_reserve_toward_target(kReserveGrowthMax);
  report_space_to_storage();
  measure_untracked_file_bytes(now);
}

void DiskKeeper::refresh_sstable_sizes() {
  const storage::StoreSpace::Needs needs = data_plane_.store().space().compaction_and_manifest_headroom();
  table_bytes_ = data_plane_.store().table_bytes();
  merge_bytes_ = needs.merge_bytes;
  manifest_bytes_ = needs.manifest_bytes;
}

uint64_t DiskKeeper::known_file_bytes() const {
  return data_plane_.store().table_bytes() + data_plane_.store().temp_bytes();
}

// The free space is measured anew each time. So nothing adds up errors, and other programs count too.
void DiskKeeper::measure_disk_usage() {
  const NodeOptions& options = state_.options;
  const uint64_t memtables = open_ ? data_plane_.store().memtable_bytes() : 0;
  log_bytes_ = open_ ? data_plane_.log().metrics().file_bytes.get() : 0;
  const bool limited = options.disk_budget_bytes != 0 || account_.assumes_quota();
  const uint64_t tables = open_ && limited ? known_file_bytes() : table_bytes_;
  const uint64_t segments = options.log.first_segment_bytes;
  const uint64_t deletions_max = std::max(options.store.memtable_budget_bytes, kDeletionsLimitMin);
  free_bytes_ = env_.fs->free_bytes(options.data_dir).value_or(free_bytes_);
  account_.recompute_free_space(
      {.free = free_bytes_,
       .reserve = reserve_.bytes(),
       .used = tables + log_bytes_ + held_bytes_,
       .debts = {.start = segments / 2 + manifest_bytes_,
                 .writes = memtables + 2 * segments + manifest_bytes_,
                 .deletions = std::min(deletions_max, table_bytes_ / kDeletionsShare + segments / 4),
                 .merge = merge_bytes_},
       .claimed = claimed_->load(),
       .drawn = drawn_->load()});
}

void DiskKeeper::resize_reserve_toward_target(uint64_t growth_max) {
  resize_reserve(
      std::min(account_.target_reserve_file_bytes(), reserve_.bytes() + (loop_.now() < regrow_at_ ? 0 : growth_max)));
}

void DiskKeeper::resize_reserve(uint64_t bytes) {
  if (bytes == reserve_.bytes()) return;
  const bool lacks_space = !reserve_.resize(bytes);
  measure_disk_usage();
  if (lacks_space) infer_quota_from_refused_write();
}

// Before the log and the store are open, the size of their files is not known.
void DiskKeeper::infer_quota_from_refused_write() {
  if (!open_) return;
  refresh_sstable_sizes();
  measure_disk_usage();
  const bool knew_quota = account_.assumes_quota();
  account_.infer_quota_from_refused_write();
  measure_disk_usage();
  probe_at_ = loop_.now() + kProbeQuotaEvery;
  if (knew_quota || !account_.assumes_quota()) return;
  loop_.note(LogLevel::kWarn, fmt::format("the file system refuses writes although it reports free space, so the node "
                                          "assumes a quota of {}; set disk.budget below the real quota, or "
                                          "check whether inodes are left",
                                          size_text(account_.effective_capacity_bytes())));
}

// A large write that was refused says little about the space below it, and an estimate that is too low would keep
// compactions from ever freeing room. So the reserve grows for a moment until it is refused, which measures the quota.
void DiskKeeper::probe_quota_by_growing_reserve(Instant now) {
  const std::optional<uint64_t> trial = account_.reserve_size_to_probe_quota();
  if (!trial || now < probe_at_ + (account_.full() ? 0 : kProbeQuotaWithRoomAfter)) return;
  probe_at_ = now + kProbeQuotaEvery;
  const uint64_t before = reserve_.bytes();
  bool fits = true;
  for (uint64_t step = kQuotaProbeStepMin; fits && reserve_.bytes() < *trial; step *= 2) {
    const uint64_t bytes = std::min(reserve_.bytes() + step, *trial);
    fits = reserve_.resize(bytes, step) && reserve_.bytes() == bytes;
  }
  infer_quota_from_refused_write();
  if (fits) probe_at_ = regrow_at_ = now;
  // Once the quota is forgotten, only the reserve file guarantees space for work that must finish. So the whole reserve
  // has to fit first.
  if (fits && !account_.full()) account_.forget_quota();
  (void)reserve_.resize(before);
  measure_disk_usage();
}

// Another program may have taken the space that running compactions have claimed. If the reserve made up for that, one
// flush would empty it, and the node could no longer start or delete. So it gives up at most what this claim needs.
std::optional<TempBytes> DiskKeeper::claim(uint64_t bytes, storage::DiskUse use) {
  measure_disk_usage();
  if (!account_.has_space_for(bytes, use)) return std::nullopt;
  TempBytes claim(use == storage::DiskUse::kOwed ? drawn_ : claimed_);
  claim.set(bytes);
  const uint64_t before = reserve_.bytes(),
                 given_max = std::min(before, bytes + disk_accounting_slack_bytes(state_.options));
  resize_reserve(std::max(account_.max_reserve_bytes_given_claims(bytes), before - given_max));
  if (!open_) return claim;
  publish_disk_full_state();
  loop_.run_later([this] { recount_if_tables_have_grown(); });  // The caller may be changing a tablet.
  return claim;
}

// The debts for deletions and compaction grow with the SSTables. A burst must not take that space before the next tick.
void DiskKeeper::recount_if_tables_have_grown() {
  if (data_plane_.store().table_bytes() <= table_bytes_ + account_.room() / kDeletionsShare) return;
  refresh_sstable_sizes();
  measure_disk_usage();
  publish_disk_full_state();
}

bool DiskKeeper::make_room() {
  measure_disk_usage();
  infer_quota_from_refused_write();
  regrow_at_ = loop_.now() + kRegrowthPause;
  const uint64_t before = reserve_.bytes(), piece = state_.options.log.first_segment_bytes;
  const uint64_t kept_for_start = std::min(before, account_.facts().debts.start);
  resize_reserve(open_ ? std::max(before - std::min(before, piece), kept_for_start) : 0);
  return reserve_.bytes() < before;
}

uint64_t DiskKeeper::room_without(uint64_t freed) const {
  storage::DiskAccount trial = account_;
  storage::DiskAccount::Facts facts = account_.facts();
  facts.free += freed;
  facts.used -= std::min(facts.used, freed);
  trial.recompute_free_space(facts);
  return trial.room();
}

// Publishes whether the disk is full, and whether deletions may run. They wait only if space is about to be freed,
// which cannot be expected of a log that has stopped shrinking. They wait sooner if the next segment could take the
// space of the flush that would shorten the log.
void DiskKeeper::publish_disk_full_state() {
  const Instant now = loop_.now();
  if (std::exchange(state_.full.account, account_.full()) != account_.full()) state_.full.account_since = now;
  publish_room();
  const storage::DiskAccount::Facts& facts = account_.facts();
  const bool covers_writes = facts.free + facts.reserve >= facts.debts.start + facts.debts.writes;
  const uint64_t short_segments = covers_writes ? kSegmentsOfShortLog : kSegmentsOfShortestLog;
  const bool log_is_short = log_bytes_ <= short_segments * state_.options.log.first_segment_bytes;
  if (std::exchange(noted_log_bytes_, log_bytes_) > log_bytes_ || log_is_short || !account_.overdrawn())
    log_shrank_at_ = now;
  const bool log_shrinks = !log_is_short && now < log_shrank_at_ + kLogShrinksWithin;
  state_.full.deletions = !account_.overdrawn()      ? DeletionRoom::kLeft
                          : reclaims_ || log_shrinks ? DeletionRoom::kComing
                                                     : DeletionRoom::kSpent;
}

// The debts include the next log segments, so one segment counts as room even on a full disk. Like the compactions that
// follow them, deletions may exceed a budget.
void DiskKeeper::publish_room() {
  const storage::DiskAccount::Facts& facts = account_.facts();
  const uint64_t segment = state_.options.log.first_segment_bytes, on_disk = facts.free + facts.reserve;
  const uint64_t kept = facts.claimed + facts.debts.start + facts.debts.writes + facts.debts.merge;
  const DiskRoom room{
      .writes = segment + account_.room(),
      .deletions = segment + std::max(account_.room() + facts.debts.deletions, on_disk - std::min(on_disk, kept))};
  if (std::exchange(state_.full.room, room) != room && room_changed_) room_changed_();
}

void DiskKeeper::report_space_to_storage() {
  const bool full = account_.full();
  if (full != std::exchange(told_full_, full)) {
    loop_.note(full ? LogLevel::kError : LogLevel::kInfo,
               full ? "the disk is full: writes that add data are refused, and the node frees what space it can"
                    : "there is space on the disk again: writes resume");
  }
  reclaims_ =
      data_plane_.store().space().update_status_and_reclaim_space({account_.room(), full, account_.overdrawn()});
  if (full || account_.room() < log_bytes_) data_plane_.log().give_back();
  publish_disk_full_state();
}

// Measures held_bytes() by listing the data folders. That matters only with a disk budget, a volume size or a quota,
// because the file system's free space already reflects those files.
void DiskKeeper::measure_untracked_file_bytes(Instant now) {
  const bool has_size = state_.options.volume_bytes != 0 || state_.options.disk_budget_bytes != 0;
  if ((!has_size && !account_.assumes_quota()) || now < walk_at_) return;
  walk_at_ = now + kSecond;
  const uint64_t before = known_file_bytes();
  const bool changed = std::exchange(walked_file_bytes_, before) != before || account_.facts().claimed != 0;
  if (!changed && now < walk_unasked_at_) return;
  walk_at_ = kNever;
  const auto walked = std::make_shared<WalkedFiles>();
  auto then = loop_.unless_stopped([this, before, walked] {
    const uint64_t held = walked->bytes - std::min(walked->bytes, std::max(before, known_file_bytes()));
    walk_at_ = loop_.now() + kSecond + walked->files * kWalkPausePerFile;
    walk_unasked_at_ = std::exchange(held_bytes_, held) != held ? walk_at_ : walk_at_ + kWalkAtLeastEvery;
  });
  env_.background->submit(JobPriority::kLow,
                          [fs = env_.fs, loop = env_.loop, paths = data_plane_.storage().paths(), walked, then] {
                            *walked = sum_storage_file_sizes(*fs, paths);
                            loop->post(then);
                            return false;
                          });
}

DiskFacts DiskKeeper::disk_usage_summary() const {
  using Part = DiskFacts::Part;
  const storage::DiskAccount::Facts& facts = account_.facts();
  const uint64_t own = facts.used + facts.reserve, size = account_.effective_capacity_bytes();
  const bool budget_binds = state_.options.disk_budget_bytes != 0 && own + facts.free >= size;
  const auto [bytes, part] = std::max<std::pair<uint64_t, Part>>(
      {{table_bytes_, Part::kTables},
       {log_bytes_, Part::kLog},
       {held_bytes_, Part::kHeldFiles},
       {budget_binds ? 0 : size - std::min(size, own + facts.free), Part::kOtherPrograms}});
  return {.room_bytes = account_.full() ? 0 : account_.room(),
          .scale_bytes = std::min(size, kScaleOfFiles * std::bit_ceil(std::max(own, kScaleFilesMin))),
          .largest = part,
          .largest_bytes = bytes};
}

}  // namespace cairn::server
