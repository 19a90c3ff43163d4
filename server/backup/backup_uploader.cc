#include "server/backup/backup_uploader.h"

#include <fmt/format.h>

#include "base/bytes.h"
#include "base/checksum.h"
#include "storage/io/file_hash.h"
#include "storage/io/real_file_system.h"
#include "storage/tablet/snapshots/tablet_image.h"

namespace cairn::server::backup {
namespace {

Error as_unavailable_error(const Error& error) { return {ErrorCode::kUnavailable, error.message}; }

// A chunk is stored as NAME, or as NAME-1, NAME-2 and so on if a pending deletion or a lock has ruled out that name.
std::vector<std::string> stored_copies_of_chunk(const std::string& chunk, const DetailedListing& present) {
  std::vector<std::string> copies;
  for (auto at = present.lower_bound(chunk); at != present.end() && at->first.starts_with(chunk); ++at) {
    const std::string_view suffix = std::string_view(at->first).substr(chunk.size());
    if (suffix.empty() || (suffix.starts_with('-') && suffix.find_first_not_of("0123456789", 1) == std::string::npos))
      copies.push_back(at->first);
  }
  return copies;
}

// Returns the name of a copy of the chunk that a new backup can rely on, and calls `upload` if there is none.
Result<std::string> reuse_or_upload_chunk(const std::string& chunk, uint64_t bytes, DetailedListing& present,
                                          const std::set<std::string>& pending_deletion,
                                          const std::function<Result<void>(const std::string& name)>& upload) {
  constexpr int kRefusalsMax = 16;
  for (const std::string& copy : stored_copies_of_chunk(chunk, present)) {
    if (present.at(copy).bytes == bytes && !pending_deletion.contains(copy)) return copy;
  }
  int refusals = 0;
  for (uint64_t number = 0;; ++number) {
    std::string name = number == 0 ? chunk : fmt::format("{}-{}", chunk, number);
    if (pending_deletion.contains(name) || (refusals != 0 && present.contains(name))) continue;
    const Result<void> sent = upload(name);
    if (is_locked(sent) && ++refusals < kRefusalsMax) continue;
    CAIRN_TRY_VOID(sent);
    present[name] = {.bytes = bytes};
    return name;
  }
}

}  // namespace

BackupUploader::BackupUploader() : fs_(storage::make_real_file_system()) {}
BackupUploader::~BackupUploader() = default;

void BackupUploader::forget_deleted_files() {
  std::erase_if(known_, [&](const auto& one) { return !fs_->exists(one.first.first).value_or(false); });
  std::erase_if(counted_, [&](const auto& one) {
    return one.second.paths.empty() || !fs_->exists(one.second.paths.front()).value_or(false);
  });
}

Result<SavedCensus> BackupUploader::get_or_compute_census(RangeId range, const std::string& descriptor,
                                                          const storage::TabletImage& image,
                                                          const std::function<Result<SavedCensus>()>& compute) {
  Counted fresh;
  for (const storage::TabletImage::File& file : image.sstable_files()) fresh.paths.push_back(file.path);
  fresh.shape = image.encode_manifest(std::vector<uint64_t>(fresh.paths.size())) + descriptor;
  const auto last = counted_.find(range);
  if (last != counted_.end() && last->second.paths == fresh.paths && last->second.shape == fresh.shape)
    return last->second.census;
  CAIRN_TRY(fresh.census, compute());
  return (counted_[range] = std::move(fresh)).census;
}

Result<std::string> BackupUploader::read_chunk(const std::string& path, const SavedFile& file, size_t chunk) const {
  const auto opened = fs_->open(path, storage::OpenMode::kRead);
  if (!opened) return as_unavailable_error(opened.error());
  std::string bytes = unfilled_string(file.chunk_bytes(chunk));
  const Result<size_t> read = (*opened)->read_at(chunk * kChunkBytes, bytes);
  if (!read) return as_unavailable_error(read.error());
  if (*read != bytes.size()) return Error{ErrorCode::kUnavailable, path + " is too short"};
  return bytes;
}

Result<BackupUploader::Known> BackupUploader::verify_file_and_hash_chunks(const Store& store,
                                                                          const storage::TabletImage& image,
                                                                          size_t number, const std::string& path,
                                                                          SavedFile file) const {
  if (const Result<void> sound = image.verify_file(number); !sound) return as_unavailable_error(sound.error());
  Known known{std::move(file)};
  storage::FileHash hash;
  for (size_t chunk = 0; chunk * kChunkBytes < known.file.bytes; ++chunk) {
    CAIRN_TRY_VOID(store.go_on()());
    CAIRN_TRY(const std::string bytes, read_chunk(path, known.file, chunk));
    hash.update(bytes);
    known.file.chunks.push_back(store.content_hash_name(bytes));
    known.chunk_hashes.push_back(hash64(bytes));
  }
  known.hash = hash.digest();
  return known;
}

Result<SavedRange> BackupUploader::for_each_missing_chunk(const Store& store, RangeId range,
                                                          const storage::TabletImage& image, DetailedListing& present,
                                                          const std::set<std::string>& pending_deletion,
                                                          const Lacking& on_missing_chunk) {
  SavedRange saved{range, {}, {}};
  std::vector<uint64_t> hashes;
  for (const storage::TabletImage::File& file : image.sstable_files()) {
    const std::pair key(file.path, store.id());
    if (!known_.contains(key)) {
      CAIRN_TRY(Known learnt,
                verify_file_and_hash_chunks(store, image, hashes.size(), file.path, {file.name, file.bytes}));
      known_.emplace(key, std::move(learnt));
    }
    saved.files.push_back(known_.at(key).file);
    hashes.push_back(known_.at(key).hash);
  }
  saved.tablet = image.encode_manifest(hashes);

  std::vector<std::string> copies;
  for (const std::string& chunk : saved.chunk_names())
    std::ranges::move(stored_copies_of_chunk(chunk, present), std::back_inserter(copies));
  CAIRN_TRY_VOID(store.detect_archived_chunks(present, copies));

  auto saved_file = saved.files.begin();
  for (const storage::TabletImage::File& file : image.sstable_files()) {
    const Known& known = known_.at({file.path, store.id()});
    std::vector<std::string>& names = (saved_file++)->chunks;
    for (size_t chunk = 0; chunk < names.size(); ++chunk) {
      const uint64_t bytes = store.size_with_cipher_overhead(known.file.chunk_bytes(chunk));
      const auto read_unchanged = [&]() -> Result<std::string> {
        Result<std::string> read = read_chunk(file.path, known.file, chunk);
        if (!read || hash64(*read) == known.chunk_hashes[chunk]) return read;
        return Error{ErrorCode::kUnavailable, file.path + " has changed on the disk"};
      };
      const auto upload = [&](const std::string& name) { return on_missing_chunk(name, bytes, read_unchanged); };
      CAIRN_TRY(names[chunk],
                reuse_or_upload_chunk(known.file.chunks[chunk], bytes, present, pending_deletion, upload));
    }
  }
  return saved;
}

}  // namespace cairn::server::backup
