// The parts of Redis' RDB format that DUMP, RESTORE and the reader of files share.
//
//   payload: type u8 | value | RDB version u16 | CRC-64 of all before it
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

namespace cairn::server::rdb {

enum class Type : uint8_t {
  kString = 0,
  kList = 1,
  kSet = 2,
  kSortedSetText = 3,
  kHash = 4,
  kSortedSet = 5,
  kModuleEarly = 6,
  kModule = 7,
  kHashZipmap = 9,
  kListZiplist = 10,
  kSetIntset = 11,
  kSortedSetZiplist = 12,
  kHashZiplist = 13,
  kListZiplists = 14,
  kStream5 = 15,
  kHashListpack = 16,
  kSortedSetListpack = 17,
  kListListpacks = 18,
  kStream = 19,
  kSetListpack = 20,
  kStream72 = 21,
  kExpiringHashEarly = 22,  // Written by Redis 7.4 before its release. Valkey uses this number for a form of its own.
  kExpiringListpackEarly = 23,
  kExpiringHash = 24,
  kExpiringListpack = 25,
  kStream86 = 26,
  kStream88 = 27,
  kArray = 28,
  kSeries = 200,  // Only Cairn has this type and the next.
  kBloom = 202,
};
// Only Cairn has these first bytes of a payload. See stream_metadata_restore_payloads(), payload_for_appending_blocks()
// and payload_for_joining_json_parts().
inline constexpr uint8_t kStreamEnd = 201, kAddition = 203, kDocumentEnd = 204;
inline constexpr size_t kFooterBytes = 10;
inline constexpr uint16_t kValkeyVersions = 80;  // RDB versions from this one on are Valkey's.
inline constexpr uint8_t kLibrary = 245;         // This byte stands in front of each library in FUNCTION DUMP.
// The first bytes of the records in a file that are no keys.
inline constexpr uint8_t kNoteRecord = 250, kExpiryRecord = 252, kDatabaseRecord = 254, kEndRecord = 255;
inline constexpr int64_t kEntryDeleted = 1, kEntryHasNodeFields = 2;  // These are flags of a stream's entry.

uint64_t compute_crc64(std::string_view bytes, uint64_t crc = 0);  // Computes the CRC-64, going on from `crc`.
void append_version_and_crc_footer(std::string& payload, uint16_t version);
struct Payload {
  std::string_view body;
  uint16_t version = 0;
};
std::optional<Payload> verify_and_strip_dump_footer(std::string_view payload);  // None: the checksum is wrong.

void put_length(std::string& out, uint64_t length);
void put_string(std::string& out, std::string_view bytes);
// Writes the start of a key's record. The value has to follow.
void put_expiry_type_and_key(std::string& out, Type type, std::string_view key, uint64_t expire_ms);

std::string module_name(uint64_t id);  // A module's id holds nine letters of six bits each, and a version.
uint64_t module_id(std::string_view name, uint64_t version);
inline constexpr uint64_t kModuleVersionMask = 0x3FF;
// A mark stands before each part of a module's value, and kModuleEnd behind the last.
enum ModuleMark : uint8_t { kModuleEnd, kModuleSigned, kModuleUnsigned, kModuleFloat, kModuleDouble, kModuleText };
// In these versions of its module, a document is one string of JSON text, or of CBOR.
inline constexpr uint64_t kJsonAsText = 3, kJsonAsCbor = 4;

// put_listpack_item() appends one item of a listpack, and wrap_items_as_listpack() wraps the items.
void put_listpack_item(std::string& items, std::string_view bytes, bool shortest = false);
void put_listpack_item(std::string& items, int64_t number);
std::string wrap_items_as_listpack(std::string_view items);
// Each item ends with its own length, in this many bytes. For 16,383 and 2,097,151 Redis 8.8 and Valkey 9.1 need the
// `shortest` form, and older servers one byte more.
size_t back_length_bytes(size_t length, bool shortest = false);

}  // namespace cairn::server::rdb
