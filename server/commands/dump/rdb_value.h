// One value of RDB, read into memory and checked.
#pragma once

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
  std::map<std::string, uint64_t> consumers;  // when each was seen
};

struct Value {
  ValueType type = ValueType::kString;
  std::vector<std::string> items;  // of hashes and streams: fields and values in turns
  std::vector<double> scores;      // of a sorted set's items
  std::vector<uint64_t> expiries;  // of a hash's fields, or empty; 0: none

  std::vector<std::pair<StreamId, size_t>> entries;  // each has the next so many items
  StreamId last_id, highest_deleted;
  uint64_t added = 0;
  std::map<std::string, StreamGroup> groups;

  series::Dumped series;  // series::check_dumped() reads it
};

// `bytes`: the type and the value, in any encoding of Redis 2.6 to 8.4. `admit` is asked before so many bytes are
// taken. Without a value they are malformed, or `admit` has said no.
std::optional<Value> read_value(std::string_view bytes, uint16_t version,
                                const std::function<bool(size_t bytes)>& admit);

// The texts of the libraries in a payload of FUNCTION DUMP, without its footer. Without a value it is malformed.
std::optional<std::vector<std::string>> read_libraries(std::string_view bytes, size_t bytes_max);

}  // namespace cairn::server::rdb
