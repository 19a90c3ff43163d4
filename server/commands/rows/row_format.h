// What the value of a meta row looks like (docs/internals/formats/rows.md).
//
//   encoding u8 | flags u8 | [expire u64 LE, ms since 1970; flag kHasExpiry] | payload
//   string          payload = the bytes
//   inline hash     payload = (varint length, field, varint length, value)*, in order of insertion
//   exploded hash   payload = version u64 LE | number of fields u64 LE; the fields are element rows of that version
//                   [| time u64 LE | hash32 u32 LE: no field expires before these]
//   bare hash       the same, as earlier versions wrote it: its element rows have no header
//   chunked string  payload = version u64 LE | length u64 LE | bytes of a chunk u32 LE; the bytes are chunk rows of
//                   that version, numbered from 0, all but the last of that size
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
enum class ValueType : uint8_t { kString, kHash, kList, kSet, kSortedSet, kStream, kSeries };
constexpr std::string_view to_string(ValueType type) {  // as TYPE answers
  constexpr std::string_view kNames[] = {"string", "hash", "list", "set", "zset", "stream", "TSDB-TYPE"};
  return kNames[static_cast<size_t>(type)];
}

// How a key's value is stored in its meta row.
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
  kSeries = 10
};
inline constexpr size_t kCollectionNumbersBytes = 16;  // version and count
inline constexpr uint8_t kHasExpiry = 1;
inline constexpr uint8_t kHasLongValues = 2;  // Flags a hash that has had a long value, and so may have chunk rows.
// Flags a meta row of a convergent (eventually consistent) range. The payload is the key's mergeable state, and the
// encoding only tells its type. The storage engine never drops such a row on expiry.
inline constexpr uint8_t kVersioned = 4;
inline constexpr uint64_t kDeletedAtMs = 1;  // The expiry time that marks such a key as deleted.

// Up to these limits a hash is stored inside its meta row. Once it has outgrown them, it never goes back.
inline constexpr size_t kInlineFieldsMax = 128;
inline constexpr size_t kInlineItemBytesMax = 64;       // The limit on each field name and each value.
inline constexpr size_t kInlinePayloadBytesMax = 2048;  // encoded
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
    case Encoding::kInlineHash:
    case Encoding::kBareHash:
    case Encoding::kExplodedHash: break;
  }
  return ValueType::kHash;
}

// A position in the order in which the fields of a hash expire.
struct FieldDue {
  uint64_t ms = 0;  // 0: no field has an expiry
  uint32_t name_hash = 0;
  friend auto operator<=>(const FieldDue&, const FieldDue&) = default;
};

struct MetaRow {
  Encoding encoding = Encoding::kString;
  uint64_t expire_ms = 0;  // 0: never
  std::string_view payload;
  uint64_t version = 0;      // The version under which a large hash's fields or a string's chunks are stored.
  uint64_t count = 0;        // The number of fields of a large hash (at least 1), or the length of a chunked string.
  uint32_t chunk_bytes = 0;  // The chunk size of a chunked string.
  bool long_values = false;  // For a hash with a row per field: the flag kHasLongValues.
  FieldDue first_due = {};   // For a hash with a row per field: no field expires before this.
  bool versioned = false;
  uint64_t idle_ms = 0;  // series: the retention of its keyspace deletes it then; 0: never

  ValueType type() const { return type_of(encoding); }
  bool is_exploded() const { return encoding == Encoding::kExplodedHash || encoding == Encoding::kBareHash; }
  bool is_collection() const { return encoding >= Encoding::kList && encoding <= Encoding::kStream; }
  // The Unix time in ms at which the key is deleted, by its TTL or by retention; 0: never. Only `expire_ms` shows as a
  // TTL.
  uint64_t due_ms() const { return idle_ms != 0 && (expire_ms == 0 || idle_ms < expire_ms) ? idle_ms : expire_ms; }
  bool is_due(uint64_t now_ms) const { return due_ms() != 0 && due_ms() <= now_ms; }
  // Whether the key has rows besides its meta row. They are all stored under `version`, and are deleted with the meta
  // row.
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
  uint64_t version = 0;    // The version of the chunk rows, if the value is stored in chunks.
  uint64_t length = 0;
  uint32_t chunk_bytes = 0;

  uint64_t size() const { return chunked ? length : whole.size(); }
};
// Decodes the row of one field. `encoding` is that of the hash. Returns false if the row is malformed.
bool decode_element(Encoding encoding, std::string_view row, ElementValue& value);
void append_whole_element(std::string& out, Encoding encoding, std::string_view value);
void append_chunked_element(std::string& out, const ElementValue& value);

// Returns the Unix time in ms at which the storage engine may drop a row, or 0 for never. It is 0 for the meta row of a
// key with further rows, because those would be left behind. It accepts any row.
uint64_t row_expiry(std::string_view row_key, std::string_view value);

}  // namespace cairn::server
