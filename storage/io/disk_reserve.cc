#include "storage/io/disk_reserve.h"

namespace cairn::storage {

void DiskReserve::adopt() {
  const auto status = fs_.status(path_);
  if (status || status.error().code == ErrorCode::kNotFound) bytes_ = status ? status->bytes : 0;
}

// The size is measured afterwards, so a failure needs no other answer: the account sees what there is.
void DiskReserve::resize(uint64_t bytes) {
  if (bytes == bytes_) return;
  adopt();  // An operator may have deleted the file.
  if (bytes == 0) {
    (void)fs_.remove(path_);
  } else if (const auto there = fs_.exists(path_)) {
    const auto file = fs_.open(path_, *there ? OpenMode::kReadWrite : OpenMode::kCreateNew);
    const bool resized = file && (bytes > bytes_ ? (*file)->allocate(bytes) : (*file)->truncate(bytes));
    // A file system that copies on write may need space for a truncation, but has some set aside for removals.
    if (!resized && (bytes < bytes_ || !*there)) (void)fs_.remove(path_);
  }
  adopt();
}

}  // namespace cairn::storage
