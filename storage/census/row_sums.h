// What a store remembers of its row counts, so that the next start need not go through all rows.
#pragma once

#include <cstdint>
#include <map>
#include <string>
#include <string_view>

#include "base/types.h"
#include "storage/census/row_class.h"

namespace cairn::storage {

// The row count of one tablet's SSTables.
struct StoredSum {
  LogIndex flushed;  // The count is valid only if the tablet is flushed up to exactly this index.
  RowSum sum;
};
using StoredSums = std::map<uint64_t, StoredSum>;  // Keyed by the tablet's incarnation number in the manifest.

inline constexpr std::string_view kRowSumsName = "ROWS";  // The name of the file, in the manifest's directory.

std::string encode_row_sums(const StoredSums& sums);
// Empty if the bytes are damaged or of another version: the rows are counted again then.
StoredSums decode_row_sums(std::string_view bytes);

}  // namespace cairn::storage
