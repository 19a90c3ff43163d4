#include "storage/io/link_or_copy.h"

#include <algorithm>

namespace cairn::storage {
namespace {
constexpr uint64_t kCopiedBytesAtOnce = uint64_t{1} << 20;

Result<void> copy_file_content_and_sync(const File& source, const std::string& source_path, File& target) {
  CAIRN_TRY(const uint64_t size, source.size());
  std::string piece;
  for (uint64_t offset = 0; offset < size; offset += piece.size()) {
    piece.resize(std::min(kCopiedBytesAtOnce, size - offset));
    CAIRN_TRY(const size_t got, source.read_at(offset, piece));
    if (got != piece.size()) return Error{ErrorCode::kIoError, source_path + " could not be read to its end"};
    CAIRN_TRY_VOID(target.write_at(offset, piece));
  }
  return target.sync();
}
}  // namespace

Result<void> link_or_copy(FileSystem& fs, const std::string& from, const std::string& to) {
  if (Result<void> linked = fs.link(from, to); linked || linked.error().code != ErrorCode::kUnsupported) return linked;
  CAIRN_TRY(const auto source, fs.open(from, OpenMode::kRead));
  CAIRN_TRY(const auto target, fs.open(to, OpenMode::kCreateNew));
  Result<void> copied = copy_file_content_and_sync(*source, from, *target);
  if (!copied) (void)fs.remove(to);
  return copied;
}

}  // namespace cairn::storage
