#include "server/backup/reading.h"

#include <fmt/format.h>

#include "server/cluster/state/key_move.h"
#include "server/commands/dump/rdb_value.h"
#include "server/commands/rows/row_families.h"
#include "server/coordination/clients/local_session.h"
#include "storage/io/real_file_system.h"
#include "storage/tablet/reads/pinned_rows.h"
#include "storage/tablet/snapshots/saved_image.h"

namespace cairn::server::backup {
namespace {

class NoSink final : public transfer::Sink {
 public:
  Result<void> take_key_piece(const transfer::Piece& /*piece*/) override { return {}; }
};

// Passes pieces on, unless one is too large for any command.
class CheckedSink final : public transfer::Sink {
 public:
  CheckedSink(transfer::Sink& next, const GoOn& go_on) : next_(next), go_on_(go_on) {}

  Result<void> take_key_piece(const transfer::Piece& piece) override {
    constexpr uint64_t kSmallKeysBetweenLooks = 256;
    if (!piece.whole.empty() && piece.key.offset % kSmallKeysBetweenLooks != 0) return next_.take_key_piece(piece);
    CAIRN_TRY_VOID(go_on_());
    size_t bytes = transfer::kPieceBytesMax + piece.key.name.size();  // Allows for the command's other arguments.
    for (const std::string& item : piece.value.items) bytes += item.size();
    if (bytes <= LocalSession::kRestoreCommandBytesMax) return next_.take_key_piece(piece);
    return Error{ErrorCode::kUnsupported, fmt::format("the key {} has an element that fits into no command",
                                                      describe_key_in_database(piece.key.database, piece.key.name))};
  }

 private:
  transfer::Sink& next_;
  const GoOn& go_on_;
};

Result<std::string> verification_result(const Manifest& manifest, const Census& census, std::string summary) {
  if (!manifest.cut.gaps.empty()) summary += ". But it " + describe_completeness(manifest.cut.gaps);
  if (census.unreadable == 0) {
    const std::string text = fmt::format("backup {} is intact: {}", manifest.id, summary);
    return lacks_ranges(manifest.cut.gaps) ? Error{ErrorCode::kCorruption, text} : Result<std::string>(text);
  }
  return Error{ErrorCode::kCorruption, fmt::format("backup {} lacks {}. Everything else is intact: {}", manifest.id,
                                                   census.describe_unreadable_keys(), summary)};
}

Result<std::string> verify_by_reading_keys(const Store& store, const Manifest& manifest, const std::string& scratch,
                                           const Progress& progress) {
  BackupReader reader(
      manifest, scratch, [&](const std::string& name) { return store.get_chunk(name); }, store.go_on());
  CAIRN_TRY(const Directory directory, reader.load_cluster_metadata());
  Census census;
  const uint64_t total = manifest.total_bytes();
  uint64_t done = 0;
  for (const CutPart& part : manifest.cut.parts) {
    if (part.range.id != kSystemRange && part.range.keyspace_id != kCursorKeyspace) {
      CAIRN_TRY(const Census read, reader.verify_range_keys(part, manifest.cut.wall_ms, directory));
      census.merge_from(read);
    }
    progress(done += manifest.bytes_of_range(part.range.id), total);
  }
  return verification_result(manifest, census, fmt::format("{} keys were read", census.total_keys()));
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

BackupReader::BackupReader(const Manifest& manifest, std::string scratch, GetChunk get_chunk, GoOn go_on)
    : manifest_(manifest),
      get_chunk_(std::move(get_chunk)),
      go_on_(std::move(go_on)),
      files_(std::make_unique<Files>(std::move(scratch))) {}

BackupReader::~BackupReader() { files_->clear(); }

Result<void> BackupReader::download_range(RangeId range) {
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
        CAIRN_TRY(const std::string bytes, get_chunk_(file.chunks[at]));
        CAIRN_TRY_VOID(out->write_at(at * kChunkBytes, bytes));
      }
    }
    CAIRN_TRY(auto image, storage::open_saved_image(fs, dir, saved.tablet, row_family_classifiers()));
    files_->images.push_back(std::move(image));
  }
  if (files_->images.empty())
    return Error{ErrorCode::kCorruption, fmt::format("the backup lacks range {}", range.value)};
  files_->range = range;
  return {};
}

Result<Directory> BackupReader::load_cluster_metadata() {
  CAIRN_TRY_VOID(download_range(kSystemRange));
  const auto rows = files_->images.front()->make_row_reader();
  Directory directory;
  rows->scan({}, [&](std::string_view key, std::string_view value) {
    directory.apply(key, value);
    return true;
  });
  if (const auto& error = rows->error()) return *error;
  if (directory.level() > kBuildLevel)
    return Error{ErrorCode::kUnsupported, "a later version of Cairn has made the backup"};
  // The backup lacks the new target of a key move that was running, because the source still had all keys.
  if (const std::optional<KeyMove> move = directory.key_moves().running;
      move && directory.key_moves().is_unfinished(move->target))
    directory.apply(keyspace_row_key(move->target), std::nullopt);
  return directory;
}

Result<Census> BackupReader::read_range_into_sink(const CutPart& part, uint64_t now_ms, const Directory& directory,
                                                  transfer::Sink& sink) {
  CAIRN_TRY_VOID(download_range(part.range.id));
  std::vector<std::unique_ptr<storage::PinnedRows>> owners;
  std::vector<storage::PinnedRows*> copies;
  for (const auto& image : files_->images) copies.push_back(owners.emplace_back(image->make_row_reader()).get());
  const auto is_readable = [&](const SavedRange& saved) {
    return saved.range != part.range.id || (saved.counted && saved.counted->census.unreadable == 0);
  };
  const transfer::RowReading reading{.now_ms = now_ms,
                                     .retention_ms = directory.keyspace(part.range.keyspace_id).retention_ms,
                                     .skips_unreadable = !std::ranges::all_of(manifest_.ranges, is_readable),
                                     .left_out = part.left_out};
  CheckedSink checked(sink, go_on_);
  CAIRN_TRY(Census census, transfer::read_range_keys_into_sink(part.range, copies, reading, checked));
  CAIRN_TRY_VOID(check_counts_against_manifest(part, census));
  return census;
}

Result<Census> BackupReader::verify_range_keys(const CutPart& part, uint64_t now_ms, const Directory& directory) {
  NoSink nowhere;
  return read_range_into_sink(part, now_ms, directory, nowhere);
}

// The keys read may legitimately differ from the manifest, because some have expired or replicas were merged. Each
// saved replica is then recounted in the way the backup counted it.
Result<void> BackupReader::check_counts_against_manifest(const CutPart& part, const Census& read) {
  auto image = files_->images.begin();
  for (const SavedRange& saved : manifest_.ranges) {
    if (saved.range != part.range.id) continue;
    const storage::TabletImage& copy = **image++;
    if (!saved.counted || read.tallies == saved.counted->census.tallies) continue;
    CAIRN_TRY(const Census counted,
              transfer::compute_key_count_and_digest(part, *copy.make_row_reader(), saved.counted->at_ms, go_on_));
    if (const std::string difference = counted.describe_difference_from(saved.counted->census); !difference.empty()) {
      return Error{ErrorCode::kCorruption, fmt::format("range {} of backup {} does not read as it was written: {}",
                                                       part.range.id.value, manifest_.id, difference)};
    }
  }
  return {};
}

Result<std::string> verify_backup(const Store& store, const Manifest& manifest,
                                  const std::optional<std::string>& scratch, const Progress& progress) {
  CAIRN_TRY_VOID(manifest.check_chunks_present(store));
  // Continue after a corrupt chunk, so that all of them get marked in the store.
  Result<void> sound;
  const uint64_t total = manifest.total_bytes();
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
  if (!scratch)
    return verification_result(manifest, manifest.total_key_counts_and_digests(),
                               fmt::format("{} bytes were read", total));
  return verify_by_reading_keys(store, manifest, *scratch,
                                [&](uint64_t read, uint64_t all) { progress(all + read, 2 * all); });
}

}  // namespace cairn::server::backup
