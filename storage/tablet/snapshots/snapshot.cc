// The manifest of a snapshot, and the job that installs a snapshot.
#include <algorithm>
#include <optional>

#include "base/checksum.h"
#include "storage/io/link_or_copy.h"
#include "storage/tablet/snapshots/install.h"
#include "storage/tablet/snapshots/snapshot_check.h"
#include "storage/tablet/tablet_impl.h"
#include "storage/version/edit.h"

namespace cairn::storage {
namespace {

constexpr uint64_t kSnapshotMagic = 0x50414E534E524943ull;  // "CIRNSNAP"
constexpr uint32_t kSnapshotVersion = 1;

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
