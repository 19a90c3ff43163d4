#include "storage/tablet/snapshots/snapshot_check.h"

#include <optional>
#include <utility>
#include <vector>

#include "storage/io/file_hash.h"
#include "storage/tablet/store_impl.h"

namespace cairn::storage {
namespace {

constexpr size_t kReadBytes = 256u << 10;  // at once
constexpr size_t kReadsASlice = 16;

Result<SlicedFileHash> begin_check(FileSystem& fs, const std::string& path, const SnapshotFile& file) {
  CAIRN_TRY(auto opened, fs.open(path, OpenMode::kRead));
  CAIRN_TRY(const uint64_t bytes, opened->size());
  if (bytes != file.bytes) return corrupt(path, "has the wrong size");
  return SlicedFileHash(std::move(opened));
}

Result<void> end_check(const SlicedFileHash& hash, const std::string& path, const SnapshotFile& file) {
  if (hash.digest() != file.hash) return corrupt(path, "differs from what was sent");
  return {};
}

}  // namespace

SlicedFileHash::SlicedFileHash(std::unique_ptr<File> file)
    : file_(std::move(file)), hash_(std::make_unique<FileHash>()) {}
SlicedFileHash::SlicedFileHash(SlicedFileHash&&) noexcept = default;
SlicedFileHash::~SlicedFileHash() = default;

void SlicedFileHash::add(std::string_view bytes) {
  hash_->update(bytes);
  at_ += bytes.size();
}

Result<bool> SlicedFileHash::step() {
  std::string part(kReadBytes, '\0');
  for (size_t i = 0; i < kReadsASlice; ++i) {
    CAIRN_TRY(const size_t got, file_->read_at(at_, part));
    if (got == 0) return false;
    add(std::string_view(part).substr(0, got));
  }
  return true;
}

uint64_t SlicedFileHash::digest() const { return hash_->digest(); }

struct SnapshotCheck::State {
  std::vector<SnapshotTable> tables;
  size_t next = 0;
  std::optional<SlicedFileHash> hash;  // of the file of that table
};

Result<void> check_snapshot_file(FileSystem& fs, const std::string& dir, const SnapshotFile& file) {
  const std::string path = join_path(dir, file.name);
  CAIRN_TRY(auto hash, begin_check(fs, path, file));
  for (bool more = true; more;) {
    CAIRN_TRY(more, hash.step());
  }
  return end_check(hash, path, file);
}

SnapshotCheck::SnapshotCheck(FileSystem& fs, std::string dir, std::string manifest)
    : fs_(fs), dir_(std::move(dir)), manifest_(std::move(manifest)) {}

SnapshotCheck::~SnapshotCheck() = default;

Result<bool> SnapshotCheck::step() {
  if (!state_) {
    CAIRN_TRY(auto tables, decode_snapshot_manifest(manifest_));
    state_ = std::make_unique<State>(State{std::move(tables), 0, std::nullopt});
    return true;
  }
  if (state_->next == state_->tables.size()) return false;
  const SnapshotTable& table = state_->tables[state_->next];
  const std::string path = join_path(dir_, table.file.name);
  if (!state_->hash) {
    CAIRN_TRY(auto hash, begin_check(fs_, path, table.file));
    state_->hash.emplace(std::move(hash));
  }
  CAIRN_TRY(const bool more, state_->hash->step());
  if (more) return true;
  CAIRN_TRY_VOID(end_check(*state_->hash, path, table.file));
  state_->hash.reset();
  CAIRN_TRY_VOID(open_table(fs_, path, table.info));
  ++state_->next;
  return true;
}

}  // namespace cairn::storage
