// A bitmap in an export, or one above kStringBytesMax in the payload of DUMP and RESTORE. Its runs of equal bytes are
// compressed with LZF, so that a sparse bitmap stays small. Neither direction holds the whole string in memory.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "server/commands/bitmap/sparse_bitmap.h"

namespace cairn::server::rdb {

// Appends the loaded string as a compressed string of RDB.
void append_compressed_bitmap(Call& call, KeyAccess& key, std::string& out);

struct RestoredBitmap {
  uint64_t length = 0;
  SparseBitmap bits;
};
// `body` is a payload without its footer. Returns whether it declares a string above kStringBytesMax.
bool is_bitmap_payload(std::string_view body);
// Without a result, the command must stop. Requires: is_bitmap_payload(body).
std::optional<RestoredBitmap> parse_bitmap_payload(Call& call, std::string_view body);

}  // namespace cairn::server::rdb
