// Bounds how many SSTable files a store has open, and counts the memory of the tables' indexes.
#pragma once

#include <atomic>
#include <cstdint>
#include <list>
#include <memory>
#include <mutex>
#include <string>
#include <vector>

#include "base/result.h"
#include "storage/io/file_system.h"

namespace cairn::storage {

class CachedFile;

// Closes the least recently used files when more than the limit are open.
// Invariant: a file stays open while somebody reads it, so the limit is exceeded only while all files are being read.
// Thread safety: any thread.
class TableCache {
 public:
  void set_files_max(size_t files);
  size_t open_files() const;
  uint64_t closings() const { return closings_.load(std::memory_order_relaxed); }  // Files closed to keep the limit.

  void add_index_bytes(int64_t bytes) { index_bytes_.fetch_add(bytes, std::memory_order_relaxed); }
  uint64_t index_bytes() const { return static_cast<uint64_t>(index_bytes_.load(std::memory_order_relaxed)); }

 private:
  friend class CachedFile;
  using Files = std::list<const CachedFile*>;
  // Requires the lock. The caller lets go of the returned files after unlocking, which closes them.
  std::vector<std::shared_ptr<const File>> evict_idle_files_over_limit();

  mutable std::mutex mutex_;
  Files open_;  // It has exactly the open files. The least recently used one is first.
  size_t files_max_ = SIZE_MAX;
  std::atomic<uint64_t> closings_ = 0;
  std::atomic<int64_t> index_bytes_ = 0;
};

// An immutable file that its TableCache may close at any time, and that is then opened again by its path.
// Thread safety: any thread.
class CachedFile {
 public:
  // `fs`, `path` and `cache` outlive this object.
  CachedFile(FileSystem& fs, const std::string& path, OpenMode mode, TableCache& cache)
      : fs_(fs), path_(path), mode_(mode), cache_(cache) {}
  CachedFile(const CachedFile&) = delete;
  CachedFile& operator=(const CachedFile&) = delete;
  ~CachedFile() { close(); }

  // Each of these three returns a file that stays open as long as the caller holds it.
  std::shared_ptr<const File> if_open() const;       // Null: the file is closed.
  Result<std::shared_ptr<const File>> open() const;  // This may wait for the device.
  std::shared_ptr<const File> open_if_room() const;  // Null: another file would have to be closed, or opening failed.
  void close() const;

 private:
  friend class TableCache;

  FileSystem& fs_;
  const std::string& path_;
  const OpenMode mode_;
  TableCache& cache_;
  // The cache's lock guards both. `place_` is valid while `file_` is not null.
  mutable std::shared_ptr<const File> file_;
  mutable TableCache::Files::iterator place_;
};

}  // namespace cairn::storage
