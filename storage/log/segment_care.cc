// Segments of the shared log: start, preparation ahead of need, switching, recycling.
#include <algorithm>
#include <cstring>

#include "base/assert.h"
#include "storage/io/link_or_copy.h"
#include "storage/log/segment_sizes.h"
#include "storage/log/shared_log_impl.h"

namespace cairn::storage {
namespace {
constexpr Duration kQuietAfter = 60 * kSecond;
constexpr uint64_t kQuietBytes = 1u << 20;  // of the log in that time: 4 writes a second
constexpr uint64_t kScarceSegmentBytes = 256U << 10;
constexpr uint64_t kLeastSegmentBytes = 4 * kLogAlign;
}  // namespace

Result<void> SharedLogImpl::start(LogRecovery& recovery) {
  CAIRN_TRY_VOID(env_.fs->create_dirs(dir_));
  CAIRN_TRY(const auto inventory, load_inventory(*env_.fs, env_.inventory));
  recovery.inventory_missing = !inventory && env_.opened_before && !env_.inventory.empty();
  CAIRN_TRY(auto stream, recover_log(*env_.fs, dir_, groups_, recovery, {inventory, env_.opened_before}));
  CAIRN_TRY_VOID(remember_damaged_tail(recovery));
  next_batch_ = stream.next_batch;
  durable_batch_ = next_batch_ - 1;
  next_segment_ = stream.next_segment;
  if (recovery.suspect) {
    CAIRN_TRY_VOID(set_aside());
    recovery.set_aside = true;
    return begin_anew(recovery);
  }
  CAIRN_TRY(recovery.set_aside, env_.fs->exists(join_path(dir_, kDamagedSegments)));
  for (const auto& segment : stream.segments) {
    segments_.push_back({segment.sequence, segment.file_bytes, segment.data_bytes, std::nullopt, segment.stamped});
  }
  if (!stream.spares.empty()) {
    CAIRN_TRY_VOID(save_inventory_at_start());  // The old inventory may name a spare segment.
    for (const auto& name : stream.spares) CAIRN_TRY_VOID(env_.fs->remove(join_path(dir_, name)));
    CAIRN_TRY_VOID(env_.fs->sync_dir(dir_));
  }
  end_ = durable_ = {stream.records};
  // Never append to a file that was read: its tail may hold pieces of a torn batch.
  CAIRN_TRY_VOID(create_first(kLeastSegmentBytes, stream.segments));
  return save_inventory_at_start();
}

// The first new batch hides the damage from later recoveries, so a file keeps the finding.
Result<void> SharedLogImpl::remember_damaged_tail(LogRecovery& recovery) {
  const std::string path = join_path(dir_, kDamagedTail);
  CAIRN_TRY(const bool known, env_.fs->exists(path));
  if (recovery.uncertain && !known) CAIRN_TRY_VOID(env_.fs->open(path, OpenMode::kCreateNew));
  recovery.uncertain = recovery.uncertain || known;
  return recovery.uncertain ? env_.fs->sync_dir(dir_) : Result<void>{};
}

Result<void> SharedLogImpl::save_inventory_at_start() {
  const auto from_end = [this](size_t n) {
    return segments_.size() < n ? 0 : segments_[segments_.size() - n].sequence;
  };
  return save_inventory(*env_.fs, env_.inventory, {durable_batch_, from_end(2), from_end(1)});
}

// It makes links where it can, which need no space. The old names go when nothing needs them any more.
Result<void> SharedLogImpl::set_aside() {
  const std::string aside = join_path(dir_, kDamagedSegments);
  CAIRN_TRY_VOID(env_.fs->create_dirs(aside));
  CAIRN_TRY(const auto names, env_.fs->list(dir_));
  for (const std::string& name : names) {
    if (!parse_segment_name(name)) continue;
    CAIRN_TRY(const bool there, env_.fs->exists(join_path(aside, name)));  // the last start did not get to its end
    if (there) continue;
    // A copy gets its name only when it is whole.
    const std::string draft = join_path(aside, name + ".tmp");
    CAIRN_TRY(const bool stale, env_.fs->exists(draft));
    if (stale) CAIRN_TRY_VOID(env_.fs->remove(draft));
    CAIRN_TRY_VOID(link_or_copy(*env_.fs, join_path(dir_, name), draft));
    CAIRN_TRY_VOID(env_.fs->rename(draft, join_path(aside, name)));
  }
  CAIRN_TRY_VOID(env_.fs->sync_dir(aside));
  return env_.fs->sync_dir(dir_);
}

// One batch in a fresh segment says which groups there are. It names its own segment as the oldest that counts: once it
// is durable, the damaged ones are never read again, and until then they are.
Result<void> SharedLogImpl::begin_anew(const LogRecovery& recovery) {
  std::vector<Record> records;
  for (const auto& [id, group] : recovery.groups) {
    if (group.tombstone.value != 0) {
      records.push_back({.kind = RecordKind::kGroupTombstone, .group = id, .replica = group.tombstone});
    }
    if (group.descriptor.empty()) continue;
    records.push_back(
        {.kind = RecordKind::kGroupCreate, .group = id, .bytes = group.descriptor, .replica = group.replica});
    if (!group.start.configuration.empty()) {
      records.push_back({.kind = RecordKind::kStartRewritten,
                         .group = id,
                         .index = group.start.index,
                         .ballot = group.start.ballot,
                         .bytes = group.start.configuration,
                         .snapshot_id = group.snapshot_id});
    }
    records.push_back({.kind = RecordKind::kSuspect, .group = id});
  }
  groups_ = GroupTable{};
  BatchBuffer batch;
  for (const Record& record : records) {
    batch.commit(encode_record(batch.reserve(record_bytes_max(record.bytes.size())), record));
    ++batch.records;
    groups_.note(record, next_segment_);
  }
  CAIRN_TRY_VOID(create_first(std::max(kLeastSegmentBytes, kLogAlign + 2 * align_up(batch.size())), {}));
  const size_t padded = finish_batch(batch, next_batch_);
  CAIRN_TRY_VOID(file_->write_durable(write_at_, {batch.data(), padded}));
  write_at_ += padded;
  segments_.back().data_bytes = padded;
  durable_batch_ = next_batch_++;
  end_ = durable_ = {records.size()};
  CAIRN_TRY_VOID(save_inventory_at_start());  // Until now, the old inventory may have been the only sign of the loss.
  CAIRN_TRY(const auto names, env_.fs->list(dir_));
  for (const std::string& name : names) {
    const auto sequence = parse_segment_name(name);
    if (sequence && *sequence != current()) CAIRN_TRY_VOID(env_.fs->remove(join_path(dir_, name)));
  }
  return env_.fs->sync_dir(dir_);
}

// Each start begins a new segment, and a node on a full disk must survive many starts. So if space is short, the old
// segments give back what they have not used, and the new one takes at most half of what is free. The rest is for the
// manifest, which the start writes next.
Result<void> SharedLogImpl::create_first(uint64_t least_bytes, std::span<const RecoveredSegment> recovered) {
  const auto lacks_space = [](const Result<void>& made) { return !made && made.error().code == ErrorCode::kNoSpace; };
  const uint64_t usual = std::max(options_.first_segment_bytes, least_bytes);
  if (const auto claim = try_claim(env_.claim, usual, DiskUse::kIncoming)) {
    if (auto made = create_now(usual); !lacks_space(made)) return made;
  }
  trim(recovered);
  uint64_t wanted = std::min({usual, kScarceSegmentBytes, env_.fs->free_bytes(dir_).value_or(UINT64_MAX) / 2});
  while (true) {
    const uint64_t bytes = std::max(wanted / kLogAlign * kLogAlign, least_bytes);
    auto made = create_now(bytes);
    if (!lacks_space(made)) return made;
    // A quota does not show in the free space, and another program may have been faster.
    if (env_.make_room && env_.make_room()) continue;
    if (bytes == least_bytes) return made;
    wanted /= 2;
  }
}

Result<void> SharedLogImpl::create_now(uint64_t bytes) {
  SegmentMaker maker(*env_.fs, dir_, {.sequence = next_segment_, .bytes = bytes, .stamped = wants_stamps()});
  while (maker.step()) {
  }
  if (!maker.result()) return std::move(maker.result()).error();
  ++next_segment_;
  use(std::move(*maker.result()));
  return {};
}

// Recovery accepts either size of a file. So a truncation needs no sync, and one that fails only frees nothing.
void SharedLogImpl::trim(std::span<const RecoveredSegment> recovered) {
  CAIRN_ASSERT_MSG(recovered.size() == segments_.size(), "segments are trimmed before the log writes any");
  for (size_t i = 0; i < recovered.size(); ++i) {
    if (recovered[i].needed_bytes == recovered[i].file_bytes) continue;
    const auto file = env_.fs->open(join_path(dir_, segment_name(recovered[i].sequence)), OpenMode::kReadWrite);
    if (file && (*file)->truncate(recovered[i].needed_bytes)) segments_[i].file_bytes = recovered[i].needed_bytes;
  }
}

void SharedLogImpl::use(PreparedSegment segment) {
  (segment.recycled ? metrics_.segments_recycled : metrics_.segments_created).add_owned();
  segments_.push_back({segment.sequence, segment.bytes, 0, std::nullopt, segment.stamped});
  file_ = std::move(segment.file);
  write_at_ = kLogAlign;
  declared_ = false;
  if (groups_.suspects() > 0 || durable_ < suspect_end_) declare_suspects();
}

// A build that does not know the record must not take the log for a sound one: it finds the feature and does not start.
void SharedLogImpl::declare_suspects() {
  if (std::exchange(declared_, true) || failed_) return;
  const uint32_t features = kLogFeatureSuspect | (segments_.back().stamped ? kLogFeatureStamps : 0);
  const std::string header =
      encode_segment_header({.incompatible = features, .sequence = current(), .bytes = segments_.back().file_bytes});
  BatchBuffer block;  // for its alignment
  block.reserve(kLogAlign);
  std::memcpy(block.data(), header.data(), header.size());
  if (auto written = file_->write_durable(0, {block.data(), header.size()}); !written) {
    fail(with_context(std::move(written).error(), "log " + dir_));
  }
}

bool SharedLogImpl::wants_stamps() const {
  return (file_ && segments_.back().stamped) || (env_.may_stamp && env_.may_stamp());
}

// Once stamps are allowed, the log leaves a segment without them as soon as it can.
bool SharedLogImpl::room_for(uint64_t bytes) {
  const bool leaves_early = prepared_ && !segments_.back().stamped && wants_stamps();
  if (write_at_ + bytes <= segments_.back().file_bytes && !leaves_early) return true;
  if (prepared_ && kLogAlign + bytes <= prepared_->bytes) {
    // A segment without any batch would look like a spare file to recovery; nothing in it, nothing to keep.
    use(std::move(*prepared_));
    prepared_.reset();
    wanted_bytes_ = 0;
    collect();
    return true;
  }
  if (prepared_) {  // too small for a very large record: it gets a segment of its own size
    dead_.push_front({prepared_->sequence, 0, 0, wants_stamps()});
    prepared_.reset();
  }
  wanted_bytes_ = align_up(kLogAlign + bytes);
  if (const auto maker = job_.maker.lock()) maker->hurry();
  return false;
}

uint64_t SharedLogImpl::waiting_bytes() const {
  uint64_t bytes = filling_ ? align_up(filling_->size()) : 0;
  for (const auto& buffer : sealed_) bytes += align_up(buffer->size());
  return bytes;
}

// A quarter of the segment is kept for what is under way when writes start being refused, hard states above
// all.
bool SharedLogImpl::has_room() const {
  if (failed_) return false;
  if (prepared_ || !no_space_) return true;
  const uint64_t total = segments_.back().file_bytes;
  if (write_at_ + waiting_bytes() + total / 4 <= total) return true;
  (*self_)->work_ahead();  // whoever asks whether there is room makes us look again
  return false;
}

// A batch that finds no segment holds up all records behind it, and old segments go only after one more batch. So a
// rewrite either leaves half of a segment that exists, or it claims room for its own segment and for the next one.
bool SharedLogImpl::make_room_for_rewrite(uint64_t bytes) {
  const uint64_t needed = waiting_bytes() + align_up(bytes) + kLogAlign;
  if (write_at_ + needed <= segments_.back().file_bytes / 2 || (prepared_ && needed <= prepared_->bytes / 2))
    return true;
  const uint64_t segment = next_segment_bytes(options_, UINT64_MAX, free_bytes_for_segments());
  auto claim = try_claim(env_.claim, std::max(needed, segment) + segment, DiskUse::kFreeing);
  if (claim) newest_rewrite_.claim = std::move(*claim);
  return claim.has_value();
}

void SharedLogImpl::work_ahead() {
  if (job_.runs || failed_) return;
  const Segment& last = segments_.back();
  const bool half_full = (write_at_ + waiting_bytes()) * 2 > last.file_bytes;
  if (durable_ >= newest_rewrite_.end && (prepared_ || !half_full)) newest_rewrite_.claim.set(0);
  const bool may_remove = !dead_.empty() && dead_.front().named_by <= durable_batch_;
  const bool lacks_stamps = !last.stamped && !no_space_ && wants_stamps();
  if (may_remove && !dead_.front().stamped && wants_stamps()) {
    remove_dead();  // It cannot be recycled, and the next segment may need its space.
  } else if (wanted_bytes_ != 0 || (!prepared_ && (half_full || lacks_stamps))) {
    usual_bytes_ = next_segment_bytes(options_, live_bytes(), free_bytes_for_segments());
    spares_max_ = options_.recycled_segments_max;
    const uint64_t bytes = std::max({wanted_bytes_, usual_bytes_, lacks_stamps ? options_.first_segment_bytes : 0});
    // On a full disk, a batch would wait forever for the space of segments that are too small to be recycled for it.
    no_space_&& may_remove && !fits_again(dead_.front().file_bytes, bytes) ? remove_dead() : prepare(bytes);
  } else if (may_remove && (dead_.size() > spares_max_ || !fits_again(dead_.front().file_bytes, usual_bytes_))) {
    remove_dead();
  }
  watch();
}

// A quota does not show in the free space. So segments have their smallest size for as long as give_back() is called.
uint64_t SharedLogImpl::free_bytes_for_segments() const {
  return env_.clock->now() < ask_again_.at ? 0 : env_.fs->free_bytes(dir_).value_or(0);
}

bool SharedLogImpl::fits_again(uint64_t file_bytes, uint64_t wanted) const {
  return file_bytes >= wanted && file_bytes <= std::max(wanted, options_.segment_bytes);
}

// A log that is hardly written holds on to no more than it needs: spare segments go, and whoever can lets it go on from
// a later place.
void SharedLogImpl::watch() {
  if ((dead_.empty() && segments_.size() < 2) || std::exchange(watching_, true)) return;
  env_.loop->run_after(kQuietAfter, [weak = std::weak_ptr(self_), before = metrics_.bytes_written.get()] {
    const auto self = weak.lock();
    if (!self) return;
    SharedLogImpl& log = **self;
    log.watching_ = false;
    if (log.metrics_.bytes_written.get() - before >= kQuietBytes) return log.watch();
    log.shorten();
  });
}

void SharedLogImpl::shorten() {
  if (failed_) return;
  spares_max_ = 0;
  vouch();
  work_ahead();
  if (segments_.size() < 2 || shortened_in_ == current() || !env_.on_quiet) return;
  shortened_in_ = current();  // once: some entries stay because others need them
  env_.on_quiet(groups_.groups_up_to(segments_[segments_.size() - 2].sequence));
}

// A group may not have applied its entries when it is first asked to flush them, as after a start.
void SharedLogImpl::give_back() {
  if (const Instant now = env_.clock->now(); now >= ask_again_.at) {
    ask_again_.pause = std::clamp(2 * ask_again_.pause, kSecond / 4, kQuietAfter);
    ask_again_.at = now + ask_again_.pause;
    shortened_in_ = 0;
  }
  shorten();
}

// Writes a batch without records. A segment may go once a batch behind its end is durable, and in a quiet log none
// would come. The empty batch overtakes one that finds no space, because that one may need the space of the segment.
void SharedLogImpl::vouch() {
  if (in_flight_) return;
  const bool may_overtake = wanted_bytes_ != 0 && no_space_ && write_at_ + kLogAlign <= segments_.back().file_bytes;
  if (!may_overtake && (!sealed_.empty() || (filling_ && !filling_->empty()))) return flush();
  if (dead_.empty() || dead_.front().named_by <= durable_batch_) return;
  sealed_.push_front(std::make_unique<BatchBuffer>());
  sealed_.front()->end = durable_;
  pump();
}

void SharedLogImpl::prepare(uint64_t bytes) {
  uint64_t recycle = 0;
  // Oldest first, always: a hole in the middle of the old history would look like damage.
  if (!dead_.empty() && dead_.front().named_by <= durable_batch_ && fits_again(dead_.front().file_bytes, bytes)) {
    CAIRN_ASSERT_MSG(dead_.front().stamped || !wants_stamps(), "a segment without stamps would be recycled");
    recycle = dead_.front().sequence;
    bytes = dead_.front().file_bytes;
    dead_.pop_front();
  }
  job_.runs = true;
  const uint64_t sequence = next_segment_++;
  auto maker = std::make_shared<SegmentMaker>(
      *env_.fs, dir_,
      SegmentOrder{sequence, bytes, wants_stamps(), recycle, env_.inventory, {durable_batch_, current(), sequence}});
  job_.maker = maker;
  if (wanted_bytes_ != 0) maker->hurry();
  auto claim = std::make_shared<TempBytes>(recycle == 0 ? claim_owed(env_.claim, bytes) : TempBytes());
  env_.background->submit(JobPriority::kLow, [maker, claim, loop = env_.loop, weak = std::weak_ptr(self_)] {
    if (maker->step()) return true;
    claim->set(0);
    loop->post([maker, weak] {
      if (const auto self = weak.lock()) (*self)->prepared(std::move(maker->result()));
    });
    return false;
  });
}

void SharedLogImpl::prepared(Result<PreparedSegment> result) {
  job_.runs = false;
  if (failed_) return;
  if (!result) {
    if (result.error().code != ErrorCode::kNoSpace) return fail(result.error());
    no_space_ = true;  // tried again by the next flush or question for room
    return;
  }
  no_space_ = false;
  prepared_ = std::move(*result);
  pump();
}

// If the segment was prepared last and then passed over, the inventory still names it. So the inventory is written
// first, or a start would take the removal for a loss.
void SharedLogImpl::remove_dead() {
  const uint64_t sequence = dead_.front().sequence;
  dead_.pop_front();
  job_.runs = true;
  const std::string inventory_path = !prepared_ && sequence > current() ? env_.inventory : "";
  const SegmentInventory inventory{durable_batch_, current(), 0};
  auto remove = [fs = env_.fs, dir = dir_, sequence, inventory_path, inventory] {
    // A file that stays is found and removed by the next recovery.
    if (save_inventory(*fs, inventory_path, inventory) && fs->remove(join_path(dir, segment_name(sequence))))
      (void)fs->sync_dir(dir);
  };
  env_.background->submit(JobPriority::kLow, [remove, loop = env_.loop, weak = std::weak_ptr(self_)] {
    remove();
    loop->post([weak] {
      if (const auto self = weak.lock()) {
        (*self)->job_.runs = false;
        (*self)->work_ahead();
      }
    });
    return false;
  });
}

void SharedLogImpl::collect() {
  while (segments_.size() > 1) {
    Segment& oldest = segments_.front();
    if (groups_.holds_entries(oldest.sequence)) return;
    if (groups_.holds_small_records(oldest.sequence)) {
      // Copied first: add() changes what the views point into.
      for (Record record : groups_.small_records(oldest.sequence)) {
        const std::string bytes(record.bytes);
        record.bytes = bytes;
        add(record);
      }
    }
    if (!oldest.doomed_at) oldest.doomed_at = end_;
    if (durable_ < *oldest.doomed_at) return;
    dead_.push_back({oldest.sequence, oldest.file_bytes, next_batch_, oldest.stamped});
    segments_.pop_front();
  }
}

std::vector<RangeId> SharedLogImpl::pinning_groups(uint64_t budget_bytes) const {
  if (segments_.size() < 2 || live_bytes() <= budget_bytes) return {};
  return groups_.groups_up_to(segments_.front().sequence);
}

uint64_t SharedLogImpl::live_bytes() const {
  uint64_t bytes = 0;
  for (const auto& segment : segments_) bytes += segment.data_bytes;
  return bytes;
}

const SharedLogMetrics& SharedLogImpl::metrics() const {
  uint64_t bytes = prepared_ ? prepared_->bytes : 0;
  for (const auto& segment : segments_) bytes += segment.file_bytes;
  for (const auto& segment : dead_) bytes += segment.file_bytes;
  metrics_.file_bytes.set(bytes);
  metrics_.live_bytes.set(live_bytes());
  return metrics_;
}

}  // namespace cairn::storage
