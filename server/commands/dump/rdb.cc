#include "server/commands/dump/rdb.h"

#include <array>
#include <bit>
#include <cstring>
#include <utility>

#include "base/codec.h"

namespace cairn::server::rdb {
namespace {
// CRC-64/Jones, reflected. Table n has the CRC of a byte that n zero bytes follow, so a step takes 16 bytes at once.
constexpr size_t kCrcStepBytes = 16;
constexpr auto kCrcTables = [] {
  std::array<std::array<uint64_t, 256>, kCrcStepBytes> tables{};
  for (uint64_t byte = 0; byte < 256; ++byte) {
    uint64_t crc = byte;
    for (auto& table : tables) {
      for (int bit = 0; bit < 8; ++bit) crc = crc >> 1 ^ crc % 2 * 0x95ac9329ac4bc9b5;
      table[byte] = crc;
    }
  }
  return tables;
}();

void append_listpack_back_length(std::string& items, size_t start, bool shortest = false) {
  const size_t length = items.size() - start, bytes = back_length_bytes(length, shortest);
  for (size_t i = bytes; i-- > 0;)
    put_u8(items, static_cast<uint8_t>((length >> 7 * i) % 128 + (i + 1 < bytes ? 128 : 0)));
}
}  // namespace

uint64_t compute_crc64(std::string_view bytes, uint64_t crc) {
  static_assert(std::endian::native == std::endian::little);
  for (; bytes.size() >= kCrcStepBytes; bytes.remove_prefix(kCrcStepBytes)) {
    uint64_t low = 0, high = 0;
    std::memcpy(&low, bytes.data(), sizeof low);
    std::memcpy(&high, bytes.data() + sizeof low, sizeof high);
    low ^= std::exchange(crc, 0);
#pragma GCC unroll 8
    for (size_t at = 0; at < 8; ++at)
      crc ^= kCrcTables[15 - at][(low >> 8 * at) % 256] ^ kCrcTables[7 - at][(high >> 8 * at) % 256];
  }
  for (const char byte : bytes) crc = kCrcTables[0][(crc ^ static_cast<uint8_t>(byte)) % 256] ^ crc >> 8;
  return crc;
}

void append_version_and_crc_footer(std::string& payload, uint16_t version) {
  put_u16(payload, version);
  put_u64(payload, compute_crc64(payload));
}

std::optional<Payload> verify_and_strip_dump_footer(std::string_view payload) {
  const size_t size = payload.size() - std::min(payload.size(), kFooterBytes);
  Decoder footer(payload.substr(size));
  const uint16_t version = footer.u16();
  if (footer.u64() != compute_crc64(payload.substr(0, size + sizeof version)) || !footer.ok()) return std::nullopt;
  return Payload{payload.substr(0, size), version};
}

void put_length(std::string& out, uint64_t length) {
  if (length < 1u << 6) return put_u8(out, static_cast<uint8_t>(length));
  if (length < 1u << 14) return put_big_u16(out, static_cast<uint16_t>(0x4000 | length));
  const bool wide = length > UINT32_MAX;
  put_u8(out, wide ? 0x81 : 0x80);
  wide ? put_big_u64(out, length) : put_big_u32(out, static_cast<uint32_t>(length));
}

void put_string(std::string& out, std::string_view bytes) {
  put_length(out, bytes.size());
  out += bytes;
}

void put_expiry_type_and_key(std::string& out, Type type, std::string_view key, uint64_t expire_ms) {
  if (expire_ms != 0) put_u64(out += static_cast<char>(kExpiryRecord), expire_ms);
  put_string(out += static_cast<char>(type), key);
}

static constexpr std::string_view kModuleLetters = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_";

uint64_t module_id(std::string_view name, uint64_t version) {
  uint64_t id = 0;
  for (const char letter : name) id = id << 6 | kModuleLetters.find(letter);
  return id << 10 | version;
}

std::string module_name(uint64_t id) {
  std::string name;
  for (; name.size() < 9; id <<= 6) name += kModuleLetters[id >> 58];
  return name;
}

size_t back_length_bytes(size_t length, bool shortest) {
  const size_t counted = shortest ? length : length + 1;
  return size_t{1} + (length > 127) + (counted > 16383) + (counted > 2097151) + (counted > 268435455);
}

void put_listpack_item(std::string& items, std::string_view bytes, bool shortest) {
  const size_t start = items.size();
  if (bytes.size() < 1u << 6) {
    put_u8(items, static_cast<uint8_t>(0x80 | bytes.size()));
  } else if (bytes.size() < 1u << 12) {
    put_big_u16(items, static_cast<uint16_t>(0xe000 | bytes.size()));
  } else {
    put_u8(items, 0xf0);
    put_u32(items, static_cast<uint32_t>(bytes.size()));
  }
  append_listpack_back_length(items += bytes, start, shortest);
}

void put_listpack_item(std::string& items, int64_t number) {
  const size_t start = items.size();
  if (number >= 0 && number < 128) {
    put_u8(items, static_cast<uint8_t>(number));
  } else {
    put_u8(items, 0xf4);
    put_fixed(items, number);
  }
  append_listpack_back_length(items, start);
}

std::string wrap_items_as_listpack(std::string_view items) {
  std::string out;
  put_u32(out, static_cast<uint32_t>(sizeof(uint32_t) + sizeof(uint16_t) + items.size() + 1));
  put_u16(out, UINT16_MAX);  // the reader counts the items
  return out.append(items) + '\xff';
}

}  // namespace cairn::server::rdb
