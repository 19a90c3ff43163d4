#include "server/backup/reading.h"

#include <fmt/format.h>

#include "server/commands/rows/row_families.h"
#include "storage/io/real_file_system.h"
#include "storage/tablet/pinned_rows.h"
#include "storage/tablet/saved_image.h"

namespace cairn::server::backup {
namespace {

class KeyCount final : public transfer::Sink {
 public:
  explicit KeyCount(const GoOn& go_on) : go_on_(go_on) {}
  Result<void> take(const transfer::Piece& piece) override {
    keys += piece.last ? 1 : 0;
    return go_on_();
  }
  uint64_t keys = 0;

 private:
  const GoOn& go_on_;
};

Result<std::string> verdict_on(const Manifest& manifest, const Census& census, const std::string& done) {
  if (census.unreadable == 0) return fmt::format("backup {} is sound: {}", manifest.id, done);
  return Error{ErrorCode::kCorruption,
               fmt::format("backup {} lacks {}. All else is sound: {}", manifest.id, census.unreadable_text(), done)};
}

Result<std::string> read_keys(const Store& store, const Manifest& manifest, const std::string& scratch,
                              const Progress& progress) {
  BackupReader reader(store, manifest, scratch);
  CAIRN_TRY(const Directory directory, reader.directory());
  KeyCount count(store.go_on());
  Census census;
  const uint64_t total = manifest.bytes();
  uint64_t done = 0;
  for (const CutPart& part : manifest.cut.parts) {
    if (part.range.id != kSystemRange && part.range.keyspace_id != kCursorKeyspace) {
      CAIRN_TRY(const Census read, reader.read(part, manifest.cut.wall_ms, directory, count));
      census.add(read);
    }
    progress(done += manifest.bytes_of(part.range.id), total);
  }
  return verdict_on(manifest, census, fmt::format("{} keys were read", count.keys));
}

}  // namespace

struct BackupReader::Files {
  const std::string scratch;
  const std::unique_ptr<storage::FileSystem> fs = storage::make_real_file_system();
  std::optional<RangeId> range = {};
  std::vector<std::shared_ptr<const storage::TabletImage>> images = {};

  void clear() {
    range.reset();
    images.clear();
    (void)storage::remove_tree(*fs, scratch);
  }
};

BackupReader::BackupReader(const Store& store, const Manifest& manifest, std::string scratch)
    : store_(store), manifest_(manifest), files_(std::make_unique<Files>(std::move(scratch))) {}

BackupReader::~BackupReader() { files_->clear(); }

Result<void> BackupReader::fetch(RangeId range) {
  if (files_->range == range) return {};
  files_->clear();
  storage::FileSystem& fs = *files_->fs;
  for (const SavedRange& saved : manifest_.ranges) {
    if (saved.range != range) continue;
    const std::string dir = storage::join_path(files_->scratch, std::to_string(files_->images.size()));
    CAIRN_TRY_VOID(fs.create_dirs(dir));
    for (const SavedFile& file : saved.files) {
      CAIRN_TRY(const auto out, fs.open(storage::join_path(dir, file.name), storage::OpenMode::kCreateNew));
      for (size_t at = 0; at < file.chunks.size(); ++at) {
        CAIRN_TRY(const std::string bytes, store_.get_chunk(file.chunks[at]));
        CAIRN_TRY_VOID(out->write_at(at * kChunkBytes, bytes));
      }
    }
    CAIRN_TRY(auto image, storage::open_saved_image(fs, dir, saved.tablet, row_families()));
    files_->images.push_back(std::move(image));
  }
  if (files_->images.empty())
    return Error{ErrorCode::kCorruption, fmt::format("the backup lacks range {}", range.value)};
  files_->range = range;
  return {};
}

Result<Directory> BackupReader::directory() {
  CAIRN_TRY_VOID(fetch(kSystemRange));
  const auto rows = files_->images.front()->rows();
  Directory directory;
  rows->scan({}, [&](std::string_view key, std::string_view value) {
    directory.apply(key, value);
    return true;
  });
  if (const auto& error = rows->error()) return *error;
  if (directory.level() > kBuildLevel)
    return Error{ErrorCode::kUnsupported, "a later version of Cairn has made the backup"};
  return directory;
}

Result<Census> BackupReader::read(const CutPart& part, uint64_t now_ms, const Directory& directory,
                                  transfer::Sink& sink) {
  CAIRN_TRY_VOID(fetch(part.range.id));
  std::vector<std::unique_ptr<storage::PinnedRows>> owners;
  std::vector<storage::PinnedRows*> copies;
  for (const auto& image : files_->images) copies.push_back(owners.emplace_back(image->rows()).get());
  const transfer::RowReading reading{now_ms, directory.keyspace(part.range.keyspace_id).retention_ms};
  return transfer::read_rows(part.range, copies, reading, sink);
}

Result<std::string> verify(const Store& store, const Manifest& manifest, const std::optional<std::string>& scratch,
                           const Progress& progress) {
  CAIRN_TRY_VOID(manifest.check_present(store));
  // It goes on behind a damaged chunk, so that the store notes them all.
  Result<void> sound;
  const uint64_t total = manifest.bytes();
  uint64_t done = 0;
  for (const SavedRange& saved : manifest.ranges) {
    for (const SavedFile& file : saved.files) {
      for (const std::string& chunk : file.chunks) {
        const Result<std::string> bytes = store.get_chunk(chunk);
        if (!bytes && bytes.error().code != ErrorCode::kCorruption) return bytes.error();
        if (!bytes)
          sound = with_context(bytes.error(), fmt::format("backup {}, range {}", manifest.id, saved.range.value));
        progress(done += bytes ? bytes->size() : 0, scratch ? 2 * total : total);
      }
    }
  }
  CAIRN_TRY_VOID(sound);
  if (!scratch) return verdict_on(manifest, manifest.census(), fmt::format("{} bytes were read", total));
  return read_keys(store, manifest, *scratch, [&](uint64_t read, uint64_t all) { progress(all + read, 2 * all); });
}

}  // namespace cairn::server::backup
