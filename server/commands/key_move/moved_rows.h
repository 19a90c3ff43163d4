// Selects the rows of the keys that move, and gives them the row keys of another keyspace. A key's rows name it only in
// their row keys, so their values stay as they are, whatever the type of the key is. Pure.
#pragma once

#include <functional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "base/key_place.h"
#include "storage/rows/write_batch.h"

namespace cairn::sharding {
struct RangeDescriptor;
}

namespace cairn::server {

class MovedRowFilter {
 public:
  explicit MovedRowFilter(std::span<const std::string> key_prefixes);

  // Whether the row, or all rows with this prefix, belong to the value or the CAIRN.ONCE tokens of a key that moves.
  // The rows of indexes, feeds and imports lie among those of keys, but belong to their keyspace.
  bool matches(std::string_view row_key) const;

 private:
  std::vector<std::string> escaped_prefixes_;
};

// Calls `take` with each operation as it applies to the keyspace `target`, and with the name and the slot of its key.
// Operations on other rows than those of `rows_id` are left out. `version_counter` is that of their range.
using TakeMovedOperation = std::function<void(const storage::Op& op, std::string_view key, uint16_t slot)>;
void translate_operations(std::string_view operations, KeyspaceId rows_id, uint64_t version_counter, KeyspaceId target,
                          const TakeMovedOperation& take);

// Which row of a time series has such a row key. The meta rows of other types have one too.
enum class SeriesRow : uint8_t { kNone, kMeta, kBlock, kSettings };
SeriesRow series_row_named_by(std::string_view row_key);

// Whether the operations give database 0 other rows than those of `rows_id`, as FLUSHDB and SWAPDB do.
bool replaces_first_database(std::string_view operations, KeyspaceId rows_id);
KeyspaceId rows_id_of_first_database(std::string_view databases_row);

// Estimates how many percent of the rows of the range come before this one. 0 if the row does not tell.
uint64_t percent_of_range_before(std::string_view row_key, const sharding::RangeDescriptor& range);

// Returns the operations that delete these rows. The meta row of each key goes first, so no key is left in part.
std::string operations_deleting(std::string_view rows);

}  // namespace cairn::server
