#include "storage/tablet/snapshots/tablet_snapshots.h"

#include <optional>
#include <utility>

#include "storage/io/link_or_copy.h"
#include "storage/sstable/table_scrub.h"
#include "storage/tablet/snapshots/snapshot_check.h"
#include "storage/tablet/snapshots/tablet_image.h"
#include "storage/tablet/tablet_impl.h"

namespace cairn::storage {
namespace {

// Hard-links each SSTable into the checkpoint directory. One pass over its blocks both hashes and verifies them, so
// that corruption does not spread to other replicas.
class CheckpointJob {
 public:
  CheckpointJob(std::shared_ptr<StoreShared> shared, const TabletImage& image, std::optional<RowSum> rows)
      : shared_(std::move(shared)), version_(image.version()), all_(tables_of(*version_)), state_(image.state()) {
    checkpoint_.position = image.position();
    checkpoint_.rows = rows;
  }
  PacedSlice step() {
    auto more = work();
    if (more && *more) return {true, std::exchange(read_bytes_, 0)};
    if (!more) {
      if (!checkpoint_.dir.empty()) (void)remove_tree(*shared_->fs, checkpoint_.dir);
      result_ = Result<Checkpoint>(std::move(more).error());
    }
    return {};
  }
  std::optional<Result<Checkpoint>> result_;

 private:
  Result<bool> work() {
    FileSystem& fs = *shared_->fs;
    if (checkpoint_.dir.empty()) {
      for (std::string dir;;) {
        dir = join_path(shared_->snap_dir, "out-" + std::to_string(shared_->new_number()));
        CAIRN_TRY(const bool taken, fs.exists(dir));
        if (taken) continue;
        CAIRN_TRY_VOID(fs.create_dirs(dir));
        checkpoint_.dir = dir;
        return true;
      }
    }
    if (tables_.size() < all_.size()) {
      const auto& [info, table] = all_[tables_.size()];
      if (!hash_) {
        check_ = std::make_unique<TableScrub>(fs, table);
        CAIRN_TRY_VOID(check_->step());  // The first step opens the file, and reads no rows.
        linked_ = {};
        linked_.info = info;
        linked_.file.name = table->path().substr(table->path().rfind('/') + 1);
        const std::string path = join_path(checkpoint_.dir, linked_.file.name);
        CAIRN_TRY_VOID(link_or_copy(fs, table->path(), path));
        CAIRN_TRY(auto file, fs.open(path, OpenMode::kRead));
        CAIRN_TRY(linked_.file.bytes, file->size());
        hash_.emplace(std::move(file));
        check_->pass_blocks_to([this](std::string_view bytes) {
          hash_->add(bytes);
          read_bytes_ += bytes.size();
        });
        return true;
      }
      if (check_) {
        CAIRN_TRY(const bool more, check_->step());
        if (!more) check_.reset();
        return true;
      }
      CAIRN_TRY(const bool more, hash_->step());
      if (more) return true;
      linked_.file.hash = hash_->digest();
      hash_.reset();
      tables_.push_back(std::move(linked_));
      return true;
    }
    CAIRN_TRY_VOID(fs.sync_dir(checkpoint_.dir));
    for (const auto& table : tables_) checkpoint_.files.push_back(table.file);
    checkpoint_.manifest = encode_snapshot_manifest(tables_, state_);
    result_ = Result<Checkpoint>(std::move(checkpoint_));
    return false;
  }

  std::shared_ptr<StoreShared> shared_;
  std::shared_ptr<const Version> version_;
  Tables all_;
  std::string state_;
  std::vector<SnapshotTable> tables_;
  std::unique_ptr<TableScrub> check_;  // Verifies the table in progress.
  SnapshotTable linked_;               // Describes the table in progress.
  std::optional<SlicedFileHash> hash_;
  uint64_t read_bytes_ = 0;  // The bytes that the current step has read.
  Checkpoint checkpoint_;
};

// Returns the row count that saves the receiver a scan, if there is one. After a clear, the count disagrees with the
// SSTables until the next flush. If some rows expire, the receiver must scan anyway to find their expiry times.
std::optional<RowSum> row_count_for_snapshot(const TabletImpl& tablet) {
  const std::optional<RowSum> rows = tablet.table_rows();
  const bool awaits_clear = tablet.flushed().index.value < tablet.view().clear_sequence >> kOrdinalBits;
  return rows && rows->expiring == 0 && !awaits_clear ? rows : std::nullopt;
}

// Links the files of `image` into a new directory in the background. The tablet may be dropped or replaced meanwhile.
void start_checkpoint_job(TabletImpl& tablet, const TabletImage& image, TabletSnapshots::CheckpointDone answer) {
  StoreImpl& store = tablet.store();
  auto done = std::make_shared<TabletSnapshots::CheckpointDone>(std::move(answer));
  auto job = std::make_shared<CheckpointJob>(store.shared(), image, row_count_for_snapshot(tablet));
  store.jobs().submit(JobKind::kCopy, [job, done, loop = store.env().loop, alive = store.alive(),
                                       weak = tablet.weak_from_this(), life = tablet.life()] {
    const PacedSlice slice = job->step();
    if (slice.more) return slice;
    loop->post([job, done, alive, weak, life] {
      if (alive.expired()) return;
      const auto source = weak.lock();
      Result<Checkpoint>& result = *job->result_;
      const bool is_current = source && source->life() == life;
      if (!result && is_current) source->report_corruption(result.error());
      // The row count of the last flush may have become known while the job ran.
      if (result && is_current && !result->rows && source->flushed().index == result->position.index)
        result->rows = row_count_for_snapshot(*source);
      (*done)(std::move(result));
    });
    return slice;
  });
}

}  // namespace

void TabletSnapshots::take_image(ImageDone done) {
  if (const auto error = tablet_.unfit()) return answer_later(*tablet_.store().env().loop, std::move(done), *error);
  requests_.push_back({tablet_.applied().index, std::move(done)});
  tablet_.flush();
  answer_flushed_requests();
}

void TabletSnapshots::answer_flushed_requests() {
  while (!requests_.empty() && requests_.front().applied_index <= tablet_.flushed().index) {
    auto done = std::move(requests_.front().done);
    requests_.erase(requests_.begin());
    done(std::make_shared<const TabletImage>(*tablet_.store().env().fs, tablet_.version(), tablet_.flushed(),
                                             flushed_state_));
  }
}

void TabletSnapshots::fail_requests(const Error& error) {
  for (Request& request : std::exchange(requests_, {}))
    answer_later(*tablet_.store().env().loop, std::move(request.done), error);
}

// An error may arrive after the tablet was destroyed, so the callback uses `this` only if it gets an image.
void TabletSnapshots::take_checkpoint(CheckpointDone done) {
  take_image([this, done = std::move(done)](Result<std::shared_ptr<const TabletImage>> image) mutable {
    if (!image) return done(std::move(image).error());
    start_checkpoint_job(tablet_, **image, std::move(done));
  });
}

void TabletSnapshots::check_for_corruption(const std::string& file) {
  const auto number = parse_sstable_name(file);
  auto table = number ? tablet_.table(*number) : nullptr;
  if (!table) return;
  StoreImpl& store = tablet_.store();
  auto check = std::make_shared<TableScrub>(*store.env().fs, std::move(table));
  store.env().background->submit(JobPriority::kLow,
                                 [check, id = *number, loop = store.env().loop, alive = store.alive(),
                                  weak = tablet_.weak_from_this(), life = tablet_.life()] {
                                   if (alive.expired()) return false;
                                   const auto more = check->step();
                                   if (more) return *more;
                                   loop->post([check, id, alive, weak, life, error = more.error()] {
                                     const auto tablet = weak.lock();
                                     if (!alive.expired() && tablet && tablet->life() == life && tablet->table(id))
                                       tablet->report_corruption(error);
                                   });
                                   return false;
                                 });
}

}  // namespace cairn::storage
