#include "storage/log/segment_inventory.h"

#include "base/checksum.h"
#include "base/codec.h"

namespace cairn::storage {
namespace {
constexpr uint64_t kInventoryMagic = 0x534745534E524943ULL;  // "CIRNSEGS"

std::string encode_inventory(const SegmentInventory& inventory) {
  std::string bytes;
  for (const uint64_t word : {kInventoryMagic, inventory.durable_batch, inventory.current, inventory.next})
    put_u64(bytes, word);
  put_u32(bytes, crc32c(bytes));
  return bytes;
}

// The content fits into one sector, so a power failure leaves either the old or the new one.
Result<void> overwrite_inventory(FileSystem& fs, const std::string& path, std::string_view bytes) {
  CAIRN_TRY(const bool exists, fs.exists(path));
  CAIRN_TRY(const auto file, fs.open(path, exists ? OpenMode::kReadWrite : OpenMode::kCreateNew));
  CAIRN_TRY_VOID(file->write_durable(0, bytes));
  return exists ? Result<void>{} : fs.sync_dir(parent_dir(path));
}
}  // namespace

Result<std::optional<SegmentInventory>> load_inventory(FileSystem& fs, const std::string& path) {
  std::optional<SegmentInventory> found;
  if (path.empty()) return found;
  const auto bytes = read_file(fs, path);
  if (!bytes && bytes.error().code == ErrorCode::kNotFound) return found;
  if (!bytes) return bytes.error();
  Decoder in(*bytes);
  in.u64();
  const SegmentInventory inventory{in.u64(), in.u64(), in.u64()};
  if (bytes->starts_with(encode_inventory(inventory))) found = inventory;
  return found;
}

Result<void> save_inventory(FileSystem& fs, const std::string& path, const SegmentInventory& inventory) {
  if (path.empty()) return {};
  Result<void> saved = overwrite_inventory(fs, path, encode_inventory(inventory));
  if (saved || saved.error().code != ErrorCode::kNoSpace) return saved;
  CAIRN_TRY(const bool exists, fs.exists(path));
  if (!exists) return {};
  CAIRN_TRY_VOID(fs.remove(path));
  return fs.sync_dir(parent_dir(path));
}

}  // namespace cairn::storage
