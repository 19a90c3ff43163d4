// Redis Cluster's key slots.
#pragma once

#include <cstdint>
#include <string_view>

namespace cairn::sharding {

inline constexpr uint32_t kSlots = 16384;

// What stands between the first '{' and the first '}' after it (Redis Cluster specification, "Hash tags"). Empty: the
// key has no tag.
std::string_view hash_tag(std::string_view user_key);
// The tag, or the whole key if it has none. So a tag, taken as a key, has the slot of its keys.
std::string_view tag_or_key(std::string_view user_key);
// CRC-16/XMODEM of tag_or_key(), modulo 16384.
uint16_t key_slot(std::string_view user_key);

}  // namespace cairn::sharding
