// What the value of a meta row looks like (docs/internals/formats/rows.md).
//
//   encoding u8 | flags u8 | [expire u64 LE, ms since 1970; flag kHasExpiry] | payload
//   string          payload = the bytes
//   inline hash     payload = (varint length, field, varint length, value)*, in order of insertion
//   exploded hash   payload = version u64 LE | number of fields u64 LE; the fields are element rows of that version
//                   [| time u64 LE | hash32 u32 LE: no field expires before these]
//   bare hash       the same, as earlier versions wrote it: its element rows have no header
//   chunked string  payload = version u64 LE | length u64 LE | bytes of a chunk u32 LE; the bytes are chunk rows of
//                   that version, numbered from 0, all but the last of that size. More may follow (string_layout.h)
//   collection      payload = version u64 LE, 0 if inline | count u64 LE | header and inline rows (collection.h)
//   time series     payload = version u64 LE | when it counts as idle, varint | the rest (series/series_format.h)
//
// The value of an element row is a header u8 and a payload; that of a bare hash only the field's value.
//
//   0 whole     payload = the field's value
//   1 chunked   payload = version u64 LE | length u64 LE | bytes of a chunk u32 LE; chunk rows that the hash owns
//
// The value of a block row is the time of its death (varint, ms since 1970; 0: never) and the sealed block.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

namespace cairn::server {

// What a key holds, to its users.
enum class ValueType : uint8_t { kString, kHash, kList, kSet, kSortedSet, kStream, kSeries, kJson, kBloom };
constexpr std::string_view to_string(ValueType type) {  // as TYPE answers
  constexpr std::string_view kNames[] = {"string", "hash",      "list",      "set",      "zset",
                                         "stream", "TSDB-TYPE", "ReJSON-RL", "MBbloom--"};
  return kNames[static_cast<size_t>(type)];
}

// How the meta row holds it.
enum class Encoding : uint8_t {
  kString = 1,
  kInlineHash = 2,
  kBareHash = 3,
  kChunkedString = 4,
  kExplodedHash = 5,
  kList = 6,
  kSet = 7,
  kSortedSet = 8,
  kStream = 9,
  kSeries = 10,
  kJson = 11,
  kBloom = 12
};
inline constexpr size_t kCollectionNumbersBytes = 16;  // version and count
inline constexpr uint8_t kHasExpiry = 1;
inline constexpr uint8_t kHasLongValues = 2;  // an exploded hash that had a long value: it may have chunk rows
// In a convergent range: the payload is the state of the key, and the encoding only tells its type. Such a row never
// goes by itself.
inline constexpr uint8_t kVersioned = 4;
inline constexpr uint64_t kDeletedAtMs = 1;  // its expiry, if the key is deleted

// A hash is kept inline up to so many fields and RowLimits::packed_bytes_max; it never becomes inline again.
inline constexpr size_t kInlineFieldsMax = 128;
inline constexpr size_t kInlineItemBytesMax = 64;  // Redis gives up its compact encodings for a longer item.
inline constexpr size_t kStringBytesMax = 32 * 1024 * 1024;

constexpr ValueType type_of(Encoding encoding) {
  switch (encoding) {
    case Encoding::kString:
    case Encoding::kChunkedString: return ValueType::kString;
    case Encoding::kList: return ValueType::kList;
    case Encoding::kSet: return ValueType::kSet;
    case Encoding::kSortedSet: return ValueType::kSortedSet;
    case Encoding::kStream: return ValueType::kStream;
    case Encoding::kSeries: return ValueType::kSeries;
    case Encoding::kJson: return ValueType::kJson;
    case Encoding::kBloom: return ValueType::kBloom;
    case Encoding::kInlineHash:
    case Encoding::kBareHash:
    case Encoding::kExplodedHash: break;
  }
  return ValueType::kHash;
}

// A place in the order in which the fields of a hash expire.
struct FieldDue {
  uint64_t ms = 0;  // 0: no field has an expiry
  uint32_t name_hash = 0;
  friend auto operator<=>(const FieldDue&, const FieldDue&) = default;
};

struct MetaRow {
  Encoding encoding = Encoding::kString;
  uint64_t expire_ms = 0;  // 0: never
  std::string_view payload;
  uint64_t version = 0;      // exploded, chunked
  uint64_t count = 0;        // exploded: number of fields, at least 1; chunked: length
  uint32_t chunk_bytes = 0;  // chunked
  bool long_values = false;  // exploded: kHasLongValues
  FieldDue first_due = {};   // exploded
  bool versioned = false;
  uint64_t idle_ms = 0;  // series: the retention of its keyspace deletes it then; 0: never

  ValueType type() const { return type_of(encoding); }
  bool is_exploded() const { return encoding == Encoding::kExplodedHash || encoding == Encoding::kBareHash; }
  bool is_collection() const { return encoding >= Encoding::kList && encoding != Encoding::kSeries; }
  // The key is deleted then; 0: never. Only `expire_ms` shows as a TTL.
  uint64_t due_ms() const { return idle_ms != 0 && (expire_ms == 0 || idle_ms < expire_ms) ? idle_ms : expire_ms; }
  bool is_due(uint64_t now_ms) const { return due_ms() != 0 && due_ms() <= now_ms; }
  // All that there is of the key besides its meta row has this version; it goes when the meta row goes.
  bool has_more_rows() const {
    return is_exploded() || encoding == Encoding::kChunkedString || (encoding >= Encoding::kList && version != 0);
  }
};

// False: not a meta row of a version we know. `row.payload` points into `value`.
bool decode_meta_row(std::string_view value, MetaRow& row);
// Encoding, flags and expiry; the payload is to be appended.
void append_meta_header(std::string& out, Encoding encoding, uint64_t expire_ms, bool long_values = false);
void append_exploded_meta(std::string& out, const MetaRow& row);
void append_chunked_meta(std::string& out, uint64_t expire_ms, uint64_t version, uint64_t length, uint32_t chunk_bytes);

// The value of a field as its element row has it.
struct ElementValue {
  bool chunked = false;
  std::string_view whole;  // points into the row
  uint64_t version = 0;    // chunked
  uint64_t length = 0;
  uint32_t chunk_bytes = 0;

  uint64_t size() const { return chunked ? length : whole.size(); }
};
// `encoding`: of the hash. False: malformed.
bool decode_element(Encoding encoding, std::string_view row, ElementValue& value);
void append_whole_element(std::string& out, Encoding encoding, std::string_view value);
void append_chunked_element(std::string& out, const ElementValue& value);

// When a row may go by itself, ms since 1970; 0: never. Not for those that have more
// rows: these would stay. Takes the bytes of any row.
uint64_t row_expiry(std::string_view row_key, std::string_view value);

}  // namespace cairn::server
