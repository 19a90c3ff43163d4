// Checkpoints and their installation: hard links plus a manifest that describes them.
#include <algorithm>
#include <optional>

#include "base/checksum.h"
#include "storage/io/link_or_copy.h"
#include "storage/sstable/table_scrub.h"
#include "storage/tablet/install.h"
#include "storage/tablet/snapshot_check.h"
#include "storage/tablet/tablet_image.h"
#include "storage/tablet/tablet_impl.h"
#include "storage/version/edit.h"

namespace cairn::storage {
namespace {

constexpr uint64_t kSnapshotMagic = 0x50414E534E524943ull;  // "CIRNSNAP"
constexpr uint32_t kSnapshotVersion = 1;

// Links a table, and checks and hashes its blocks with one read, in slices: damage must not travel.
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
  std::unique_ptr<TableScrub> check_;  // of the table that is next
  SnapshotTable linked_;               // the same
  std::optional<SlicedFileHash> hash_;
  uint64_t read_bytes_ = 0;  // The rows that the present slice has read.
  Checkpoint checkpoint_;
};

// A clear takes the rows of the tables out of the count at once, but out of the tables only with its flush. Where rows
// expire, the receiver has to read all of them anyway, to learn when.
std::optional<RowSum> rows_to_send(const TabletImpl& tablet) {
  const std::optional<RowSum> rows = tablet.table_rows();
  const bool awaits_clear = tablet.flushed().index.value < tablet.view().clear_sequence >> kOrdinalBits;
  return rows && rows->expiring == 0 && !awaits_clear ? rows : std::nullopt;
}

}  // namespace

std::string encode_snapshot_manifest(const std::vector<SnapshotTable>& tables, std::string_view state) {
  std::string out;
  put_u64(out, kSnapshotMagic);
  put_u32(out, kSnapshotVersion);
  uint32_t features = state.empty() ? 0 : kFeatureState;
  for (const SnapshotTable& table : tables) features |= features_of(table.info);
  put_u32(out, features);
  put_varint(out, tables.size());
  for (const auto& table : tables) {
    put_bytes(out, table.file.name);
    put_varint(out, table.file.bytes);
    put_u64(out, table.file.hash);
    put_info(out, table.info);
    if ((features & kFeatureBounded) != 0) {
      put_bytes(out, table.info.begin);
      put_bytes(out, table.info.end);
    }
    if ((features & kFeatureIngested) != 0) put_u8(out, table.info.ingested ? 1 : 0);
  }
  if (!state.empty()) put_bytes(out, state);
  put_u32(out, crc32c(out));
  return out;
}

Result<std::vector<SnapshotTable>> decode_snapshot_manifest(std::string_view bytes, std::string* state) {
  const Error bad{ErrorCode::kCorruption, "malformed snapshot manifest"};
  if (bytes.size() < 4 ||
      get_fixed<uint32_t>(bytes.data() + bytes.size() - 4) != crc32c(bytes.substr(0, bytes.size() - 4))) {
    return bad;
  }
  Decoder in(bytes.substr(0, bytes.size() - 4));
  if (in.u64() != kSnapshotMagic) return bad;
  const uint32_t version = in.u32();
  const uint32_t features = in.u32();
  if (version != kSnapshotVersion || (features & ~kManifestFeaturesKnown) != 0) {
    return Error{ErrorCode::kUnsupported, "snapshot manifest of version " + std::to_string(version)};
  }
  std::vector<SnapshotTable> tables;
  for (uint64_t n = in.varint(); n > 0 && in.ok(); --n) {
    SnapshotTable& table = tables.emplace_back();
    table.file.name = in.bytes();
    table.file.bytes = in.varint();
    table.file.hash = in.u64();
    table.info = get_info(in);
    if ((features & kFeatureBounded) != 0) {
      table.info.begin = in.bytes();
      table.info.end = in.bytes();
    }
    if ((features & kFeatureIngested) != 0) table.info.ingested = in.u8() != 0;
    if (table.file.name.empty() || table.file.name.find('/') != std::string::npos || table.file.name[0] == '.')
      return bad;
  }
  const std::string_view stored = (features & kFeatureState) != 0 ? in.bytes() : std::string_view();
  if (!in.ok() || !in.at_end()) return bad;
  if (state != nullptr) *state = stored;
  return tables;
}

std::string state_of_snapshot(std::string_view manifest) {
  std::string state;
  return decode_snapshot_manifest(manifest, &state) ? state : std::string();
}

void TabletImpl::image(std::move_only_function<void(Result<std::shared_ptr<const TabletImage>>)> done) {
  if (const auto error = unfit()) return answer_later(*store_.env().loop, std::move(done), *error);
  images_.push_back({applied_.index, std::move(done)});
  flush();
  serve_images();
}

// Each sealed memtable is a flush of its own, and this follows each one. So an image has nothing behind its target.
void TabletImpl::serve_images() {
  while (!images_.empty() && images_.front().target <= flushed_.index) {
    auto done = std::move(images_.front().done);
    images_.erase(images_.begin());
    done(std::make_shared<const TabletImage>(*store_.env().fs, version_, flushed_, flushed_state_));
  }
}

// An error may come when the tablet is gone, and an image only while it lives.
void TabletImpl::checkpoint(std::move_only_function<void(Result<Checkpoint>)> answer) {
  auto done = std::make_shared<decltype(answer)>(std::move(answer));
  image([this, done](Result<std::shared_ptr<const TabletImage>> made) {
    if (!made) return (*done)(std::move(made).error());
    auto job = std::make_shared<CheckpointJob>(store_.shared(), **made, rows_to_send(*this));
    store_.jobs().submit(JobKind::kCopy, [job, done, loop = store_.env().loop, store = store_.alive(),
                                          weak = weak_from_this(), life = life_] {
      const PacedSlice slice = job->step();
      if (slice.more) return slice;
      loop->post([job, done, store, weak, life] {
        if (store.expired()) return;
        const auto self = weak.lock();
        Result<Checkpoint>& result = *job->result_;
        const bool lives = self && self->life_ == life;
        if (!result && lives) self->report_corruption(result.error());
        // The lookups of the last flush may have ended since.
        if (result && lives && !result->rows && self->flushed_.index == result->position.index)
          result->rows = rows_to_send(*self);
        (*done)(std::move(result));
      });
      return slice;
    });
  });
}

void TabletImpl::examine(const std::string& file) {
  const auto number = parse_sstable_name(file);
  auto table = number ? this->table(*number) : nullptr;
  if (!table) return;
  auto check = std::make_shared<TableScrub>(*store_.env().fs, std::move(table));
  store_.env().background->submit(JobPriority::kLow, [check, id = *number, loop = store_.env().loop,
                                                      store = store_.alive(), weak = weak_from_this(), life = life_] {
    if (store.expired()) return false;
    const auto more = check->step();
    if (more) return *more;
    loop->post([check, id, store, weak, life, error = more.error()] {
      const auto self = weak.lock();
      if (!store.expired() && self && self->life_ == life && self->table(id)) self->report_corruption(error);
    });
    return false;
  });
}

InstallJob::InstallJob(std::shared_ptr<StoreShared> shared, RangeId range, std::string dir, std::string manifest,
                       const AppliedPosition& position, SnapshotFiles files, std::optional<RowSum> rows)
    : EditJob(std::move(shared)),
      files_(files),
      rows_(rows),
      range_(range),
      dir_(std::move(dir)),
      manifest_(std::move(manifest)),
      position_(position) {}

InstallJob::~InstallJob() {
  if (!committed() && !undecided()) retire_all(installed_, shared_->deleter);
}

void InstallJob::cancel() {
  const std::lock_guard lock(commit_mutex_);
  cancelled_ = true;
}

void InstallJob::discard() {
  if (committed()) retire_all(installed_, shared_->deleter);
}

Result<bool> InstallJob::work() {
  auto more = advance();
  if (!more) return with_context(std::move(more).error(), "snapshot " + dir_);
  return more;
}

Result<bool> InstallJob::advance() {
  if (!tables_) {
    CAIRN_TRY(auto tables, decode_snapshot_manifest(manifest_, &state_));
    tables_ = std::move(tables);
    return true;
  }
  if (next_ < tables_->size()) {
    CAIRN_TRY_VOID(verify_and_link((*tables_)[next_]));
    ++next_;
    return true;
  }
  CAIRN_TRY_VOID(commit());
  return false;
}

Result<void> InstallJob::verify_and_link(const SnapshotTable& table) {
  FileSystem& fs = *shared_->fs;
  const std::string path = join_path(dir_, table.file.name);
  if (files_ == SnapshotFiles::kUnchecked) CAIRN_TRY_VOID(check_snapshot_file(fs, dir_, table.file));
  {
    CAIRN_TRY(const auto file, fs.open(path, OpenMode::kReadWrite));
    CAIRN_TRY_VOID(file->sync());
  }
  SstableInfo info = table.info;
  info.id = shared_->new_number();
  const std::string target = sstable_path(shared_->sst_dir, info.id);
  CAIRN_TRY_VOID(link_or_copy(fs, path, target));
  auto opened = open_table(fs, target, info, shared_->tables);
  if (!opened) {
    (void)fs.remove(target);
    return std::move(opened).error();
  }
  installed_.emplace_back(std::move(info), std::move(*opened));
  return {};
}

// The old tablet goes and the new one comes in one record.
Result<void> InstallJob::commit() {
  CAIRN_TRY_VOID(shared_->fs->sync_dir(shared_->sst_dir));
  const std::lock_guard lock(commit_mutex_);
  if (cancelled_) return Error{ErrorCode::kUnavailable, "the range was dropped meanwhile"};
  while (true) {
    std::vector<TabletEdit> edits = shared_->manifest->drops_of({range_});
    TabletEdit& create = edits.emplace_back();
    create.life = life_ = shared_->manifest->new_life();
    create.created = range_;
    create.flushed = position_;
    if (!state_.empty()) create.state = state_;
    for (auto& [info, table] : installed_) {
      info.trimmed = info.smallest > table->info().smallest;
      create.add(info);
    }
    CAIRN_TRY(const bool fits, commit_edits(edits));
    if (fits) return {};
  }
}

}  // namespace cairn::storage
