// One value of RDB, read into memory and checked.
#pragma once

#include <expected>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "server/commands/series/payload.h"
#include "server/commands/stream/group_rows.h"

namespace cairn::server::rdb {

struct StreamGroup {
  StreamId last_id;
  std::optional<uint64_t> entries_read;
  std::vector<Delivery> deliveries;
  std::map<std::string, Consumer> consumers;  // with their times
};

struct Value {
  ValueType type = ValueType::kString;
  std::vector<std::string> items;  // of hashes and streams: fields and values in turns
  std::vector<double> scores;      // of a sorted set's items
  std::vector<uint64_t> expiries;  // of a hash's fields, or empty; 0: none

  std::vector<std::pair<StreamId, size_t>> entries;  // each has the next so many items
  StreamId last_id, highest_deleted;
  uint64_t added = 0;
  bool counts_reads = true;  // Groups of Redis 5 and 6 do not say how many entries they have read.
  std::map<std::string, StreamGroup> groups;

  series::Dumped series;  // series::check_dumped() reads it
};

// `bytes`: the type and the value, in any encoding of Redis 2.6 to 8.8. `admit` is asked before so many bytes are
// taken. The error tells users what is wrong with them, unless `admit` has said no.
std::expected<Value, std::string> read_value(std::string_view bytes, uint16_t version,
                                             const std::function<bool(size_t bytes)>& admit);

// The texts of the libraries in a payload of FUNCTION DUMP, without its footer. Without a value it is malformed.
std::optional<std::vector<std::string>> read_libraries(std::string_view bytes, size_t bytes_max);

}  // namespace cairn::server::rdb
