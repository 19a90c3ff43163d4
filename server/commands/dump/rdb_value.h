// One value of RDB, read and checked: whole, or in pieces.
#pragma once

#include <expected>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "server/commands/dump/rdb.h"
#include "server/commands/dump/rdb_input.h"
#include "server/commands/json/builder.h"
#include "server/commands/series/payload.h"
#include "server/commands/stream/group_rows.h"

namespace cairn::server::rdb {

struct StreamGroup {
  StreamId last_id;
  std::optional<uint64_t> entries_read;
  std::vector<Delivery> deliveries;
  std::map<std::string, Consumer> consumers;  // The consumers, with their times.
};

inline constexpr size_t kBitmapBlockBytes = 16U << 10U;  // No item of a string that comes in pieces is longer.

struct Value {
  ValueType type = ValueType::kString;
  // For hashes and streams, fields and values alternate here, and for a Bloom filter the names and values of its
  // blocks. A piece of a JSON document has one item, which is the next part of its text.
  std::vector<std::string> items;
  std::vector<double> scores;  // For a sorted set, the score of each item.
  // For a hash, the expiry of each field, with 0 for none. It may be empty if no field has one.
  std::vector<uint64_t> expiries;

  // For a stream, the id of each entry and how many of the `items` belong to it.
  std::vector<std::pair<StreamId, size_t>> entries;
  StreamId last_id, highest_deleted;
  uint64_t added = 0;
  bool miscounted = false;     // The stream states another length than it has.
  bool had_producers = false;  // The stream had producers of XADD IDMP, which are dropped.
  std::map<std::string, StreamGroup> groups;

  series::Dumped series;  // Each piece of a time series has all its options and settings, and some of its blocks.
  std::string shape;      // Each piece of a Bloom filter has its encoded bloom::Shape.
  json::Parsed document;  // parse_dump_payload_value() gives a JSON document in this form, and not as text.

  // What the value is, if it is well-formed RDB that Cairn cannot hold. Only the last piece tells that.
  std::string unsupported;

  bool has_shortened_expiries = false;  // Valkey has let a field expire later than kFieldExpiryMax.

  // A string comes in pieces if it is longer than kStringBytesMax, or sparse and longer than a piece. These are its
  // whole length, and the offset of each item. The rest is zero.
  uint64_t bitmap_bytes = 0;
  std::vector<uint64_t> offsets;

  // Whether the value is a collection without elements, which is no key.
  bool is_empty() const {
    return items.empty() && type != ValueType::kStream && type != ValueType::kSeries && type != ValueType::kBloom &&
           type != ValueType::kJson;
  }
};

// Whether a value of this type can be read, or at least be skipped. Only Cairn's own DUMP writes Type::kSeries.
bool is_known_type(Type type, uint16_t version);
std::string describe_unknown_type(Type type, uint16_t version);

// `bytes`: the type and the value, in any encoding of Redis 2.6 to 8.8. The error tells users what is wrong with them,
// unless `can_allocate` has said no.
std::expected<Value, std::string> parse_dump_payload_value(std::string_view bytes, uint16_t version,
                                                           const Admit& can_allocate);

// How a large value is split into pieces while it is read. A piece has whole elements, fields or entries: as many as
// fit, and at least one.
struct PieceOptions {
  size_t piece_bytes = SIZE_MAX;
  size_t item_bytes = 0;                        // The bytes that each item counts besides its own.
  std::function<bool(const Value&)> take = {};  // Gets each piece but the last. If it returns false, the reading fails.
};
// Returns the last piece, which also has the ids and groups of a stream. `in` tells of faults and of long texts.
// A member that occurs twice is noticed only within a piece.
Value read_rdb_value_in_pieces(Input& in, Type type, uint16_t version, const PieceOptions& piece_options);

// The payload of a stream with these groups, and without entries. XADD can then fill it from the lowest id on.
std::string empty_stream_with_groups_payload(const std::map<std::string, StreamGroup>& groups);

// The ids, counters and groups of a stream as payloads of about `bytes_max` each; at least one. RESTORE adds each of
// them to the stream that has the entries, or makes an empty one. They may come in any order, and more than once.
std::vector<std::string> stream_metadata_restore_payloads(const Value& stream, size_t bytes_max);

// Returns a piece of a time series or a Bloom filter as a payload. RESTORE adds its blocks to the key, or makes the
// key. Such payloads may come more than once. Those of a series come in the order of time.
std::string payload_for_appending_blocks(const Value& piece);
// Returns the payload that makes a JSON document of a list whose elements are this many parts of its text.
std::string payload_for_joining_json_parts(uint64_t parts);

// The record type under which Redis 7.0 wrote libraries before its release. read_pre_ga_function_library() returns the
// text in today's form.
inline constexpr uint8_t kEarlyLibrary = 246;
std::string read_pre_ga_function_library(Input& in);
// The texts of the libraries in a payload of FUNCTION DUMP, without its footer. Without a value it is malformed.
std::optional<std::vector<std::string>> parse_function_dump_libraries(std::string_view bytes, size_t bytes_max);

}  // namespace cairn::server::rdb
