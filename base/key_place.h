// The keyspace, slot and database of a key, and the bit layout of keyspace ids.
#pragma once

#include <cstdint>

#include "base/types.h"

namespace cairn {

// The id of a keyspace is a serial number, with bits that tell its sharding, its protocol and whether it has a
// retention. `default` has 0, whatever its sharding is.
inline constexpr uint32_t kRetentionKeyspace = 1U << 25;
inline constexpr uint32_t kProtocolUnit = 1U << 26;  // The lowest of three bits that hold a consensus::Protocol.
inline constexpr uint32_t kWholeKeyspace = 1U << 29, kOrderedKeyspace = 1U << 30;
// Both bits together mean compound sharding.
inline constexpr uint32_t kCompoundKeyspace = kWholeKeyspace | kOrderedKeyspace;
// Used only in row keys. It marks an id that denotes a numbered database of the keyspace `default`.
inline constexpr uint32_t kDatabaseOfDefault = 1U << 31;
constexpr uint32_t serial_of(KeyspaceId keyspace) { return keyspace.value & (kRetentionKeyspace - 1); }
constexpr bool has_retention(KeyspaceId keyspace) {
  return (keyspace.value & (kDatabaseOfDefault | kRetentionKeyspace)) == kRetentionKeyspace;
}
constexpr bool is_default(KeyspaceId keyspace) { return keyspace.value == 0; }
// Returns the bits that encode the sharding mode. They are 0 for hash sharding and for `default`.
constexpr uint32_t sharding_bits(KeyspaceId keyspace) { return keyspace.value & ~(kWholeKeyspace - 1); }
constexpr bool is_ordered(KeyspaceId keyspace) { return sharding_bits(keyspace) == kOrderedKeyspace; }
// A compound keyspace hashes tags to slots, and stores the keys that share a hash tag in sorted order.
constexpr bool is_compound(KeyspaceId keyspace) { return sharding_bits(keyspace) == kCompoundKeyspace; }
// Holds the positions of SCANs in ordered and compound keyspaces. No client can select it.
inline constexpr KeyspaceId kCursorKeyspace{kWholeKeyspace};

// What sharding::RangeMap needs to find the range of a key. In an ordered keyspace it also needs the key itself.
struct KeyPlace {
  KeyspaceId keyspace;
  uint16_t slot = 0;     // The hash slot, if the keyspace has slots.
  uint8_t database = 0;  // The database number, if the keyspace is an unsharded `default`.
  // The command may use keys of any slot. So only a range that has all keys of the keyspace may run it.
  bool needs_all_keys = false;

  constexpr KeyPlace() = default;
  constexpr KeyPlace(KeyspaceId in, uint16_t at, uint8_t of = 0) : keyspace(in), slot(at), database(of) {}
  friend bool operator==(const KeyPlace&, const KeyPlace&) = default;
};

}  // namespace cairn
