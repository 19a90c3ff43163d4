#include "storage/io/disk_reserve.h"

#include <algorithm>

namespace cairn::storage {

void DiskReserve::adopt() {
  const auto status = fs_.status(path_);
  if (status || status.error().code == ErrorCode::kNotFound) bytes_ = status ? status->bytes : 0;
}

// The size is measured afterwards, so a failure needs no other answer: the account sees what there is.
bool DiskReserve::resize(uint64_t bytes, uint64_t piece_bytes) {
  if (bytes == bytes_) return true;
  adopt();  // An operator may have deleted the file.
  bool lacks_space = false;
  if (bytes == 0) {
    (void)fs_.remove(path_);
  } else if (const auto there = fs_.exists(path_)) {
    const auto file = fs_.open(path_, *there ? OpenMode::kReadWrite : OpenMode::kCreateNew);
    Result<void> resized = file ? Result<void>() : file.error();
    if (file && bytes <= bytes_) resized = (*file)->truncate(bytes);
    for (uint64_t size = bytes_; resized && size < bytes; size += piece_bytes)
      resized = (*file)->allocate(std::min(size + piece_bytes, bytes));
    lacks_space = !resized && resized.error().code == ErrorCode::kNoSpace;
    // A file system that copies on write may need space for a truncation, but has some set aside for removals.
    if (!resized && (bytes < bytes_ || !*there)) (void)fs_.remove(path_);
  }
  adopt();
  return !lacks_space;
}

}  // namespace cairn::storage
