#include "storage/io/table_cache.h"

#include <utility>

#include "base/assert.h"

namespace cairn::storage {

void TableCache::set_files_max(size_t files) {
  std::vector<std::shared_ptr<const File>> closed;
  const std::lock_guard lock(mutex_);
  files_max_ = files;
  closed = evict_idle_files_over_limit();
}

size_t TableCache::open_files() const {
  const std::lock_guard lock(mutex_);
  return open_.size();
}

std::vector<std::shared_ptr<const File>> TableCache::evict_idle_files_over_limit() {
  std::vector<std::shared_ptr<const File>> taken;
  for (auto at = open_.begin(); at != open_.end() && open_.size() > files_max_;) {
    CAIRN_ASSERT_MSG((*at)->file_ != nullptr, "only open files are listed");
    if ((*at)->file_.use_count() > 1) {
      ++at;
      continue;
    }
    taken.push_back(std::exchange((*at)->file_, nullptr));
    at = open_.erase(at);
  }
  closings_.fetch_add(taken.size(), std::memory_order_relaxed);
  return taken;
}

std::shared_ptr<const File> CachedFile::if_open() const {
  const std::lock_guard lock(cache_.mutex_);
  if (file_) cache_.open_.splice(cache_.open_.end(), cache_.open_, place_);
  return file_;
}

Result<std::shared_ptr<const File>> CachedFile::open() const {
  if (auto file = if_open()) return file;
  CAIRN_TRY(std::unique_ptr<File> opened, fs_.open(path_, mode_));
  std::vector<std::shared_ptr<const File>> closed;
  const std::lock_guard lock(cache_.mutex_);
  if (!file_) {  // Another thread may have been faster.
    file_ = std::move(opened);
    place_ = cache_.open_.insert(cache_.open_.end(), this);
  }
  std::shared_ptr<const File> file = file_;
  closed = cache_.evict_idle_files_over_limit();
  return file;
}

std::shared_ptr<const File> CachedFile::open_if_room() const {
  if (auto file = if_open()) return file;
  {
    const std::lock_guard lock(cache_.mutex_);
    if (cache_.open_.size() >= cache_.files_max_) return nullptr;
  }
  return open().value_or(nullptr);
}

void CachedFile::close() const {
  std::shared_ptr<const File> closed;
  const std::lock_guard lock(cache_.mutex_);
  if (file_) cache_.open_.erase(place_);
  closed = std::exchange(file_, nullptr);
}

}  // namespace cairn::storage
