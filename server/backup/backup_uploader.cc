#include "server/backup/backup_uploader.h"

#include "base/bytes.h"
#include "base/checksum.h"
#include "storage/io/file_hash.h"
#include "storage/io/real_file_system.h"
#include "storage/tablet/tablet_image.h"

namespace cairn::server::backup {
namespace {
Error as_unavailable_error(const Error& error) { return {ErrorCode::kUnavailable, error.message}; }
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
                                                          const storage::TabletImage& image, Listing& present,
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
    const Known& known = known_.at(key);
    std::vector<std::string>& names = saved.files.emplace_back(known.file).chunks;
    for (size_t chunk = 0; chunk < known.file.chunks.size(); ++chunk) {
      const uint64_t bytes = store.size_with_cipher_overhead(known.file.chunk_bytes(chunk));
      names[chunk] = chunk_name_safe_from_deletion(names[chunk], pending_deletion);
      if (std::exchange(present[names[chunk]], bytes) == bytes) continue;
      CAIRN_TRY_VOID(on_missing_chunk(names[chunk], bytes, [&]() -> Result<std::string> {
        Result<std::string> read = read_chunk(file.path, known.file, chunk);
        if (!read || hash64(*read) == known.chunk_hashes[chunk]) return read;
        return Error{ErrorCode::kUnavailable, file.path + " has changed on the disk"};
      }));
    }
    hashes.push_back(known.hash);
  }
  saved.tablet = image.encode_manifest(hashes);
  return saved;
}

}  // namespace cairn::server::backup
