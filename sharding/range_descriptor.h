// What a range is, and what it is told to become. Group 0 has it as a row, and each replica beside its rows.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "base/key_place.h"
#include "base/types.h"
#include "sharding/downtime.h"

namespace cairn::sharding {

using cairn::KeyspaceId;

using Members = std::vector<std::pair<NodeId, ReplicaId>>;  // sorted by node

// What group 0 wants of a range (range_orders.h).
struct RangeOrder {
  // kPrepareMerge: the range goes on serving, and its replicas flush, so that the freeze which follows is short.
  enum class Kind : uint8_t { kNone, kMove, kSplit, kFreeze, kPrepareMerge };
  Kind kind = Kind::kNone;
  Members members;      // kMove: the voters afterwards
  uint32_t slot = 0;    // kSplit: the first one of the new range
  RangeId other;        // kSplit: the new range. Else the neighbour that this range is to merge with, or 0
  std::string key;      // kSplit in an ordered keyspace: the first one of the new range
  bool fences = false;  // the range may not know RangeDescriptor::fenced, its indexes or its feed yet
  bool merges() const { return kind == Kind::kFreeze || kind == Kind::kPrepareMerge; }
  friend bool operator==(const RangeOrder&, const RangeOrder&) = default;
};

// Why a row was last changed, for people.
struct Decision {
  uint64_t time_ms = 0;
  bool by_operator = false;
  std::string text;
  friend bool operator==(const Decision&, const Decision&) = default;
};

struct RangeDescriptor {
  RangeId id;
  std::string keyspace;  // its name
  KeyspaceId keyspace_id;
  uint32_t first_slot = 0;  // hash keyspaces: inclusive bounds, at most 16383
  uint32_t last_slot = 0;
  std::string start_key;  // row keys: [start_key, end_key); empty end_key = no bound
  std::string end_key;
  uint64_t generation = 0;                            // +1 with every split or merge: orders descriptors of one range
  std::vector<std::pair<NodeId, ReplicaId>> members;  // the voters before `order`, sorted by node
  bool whole = false;                                 // one range that never splits

  uint64_t serial = 0;  // of the newest order; 0: there never was one
  RangeOrder order = {};
  Members joining = {};         // replicas that orders have added since the last one was carried out
  ReplicaId last_replica = {};  // the highest id that an order has given out
  NodeId preferred = {};        // leads in quiet times; 0: not recorded
  LogIndex begins_at = {};      // after a split or merge: the log begins behind this entry
  Term begins_term = {};
  std::vector<std::pair<RangeId, uint64_t>> made_from =
      {};  // after a merge: both parents, and the serials that froze them
  Decision decision = {};

  uint32_t number = 0;  // of its keyspace, as SELECT takes it
  // It runs no command on keys with these prefixes: rules give them to other keyspaces. Sorted.
  std::vector<std::string> fenced = {};
  uint32_t accept_quorum = 0;  // of Multi-Paxos; 0: a majority
  uint64_t index_version = 0;  // of `indexes`; 0: its keyspace has never had one
  std::string indexes = {};    // the definitions that its writes follow; the server reads them
  std::string feed = {};       // Where its changes go; the server reads it. Empty: its keyspace has never had a feed.
  // An index of the system range at which a restore or an import had closed the keyspace to clients, or 0. A node that
  // has not applied that index must not accept writes. Replicas learn it from their log, and not from an order.
  LogIndex fence_index = {};
  Downtime downtime = {};  // Each replica derives it from the stamps in its log. The system range does not know it.

  bool has_indexes() const { return indexes.size() > sizeof(uint32_t); }  // behind the last id that was given out

  // Its members may begin it with empty logs. In any other range a new replica needs a snapshot.
  bool is_first() const { return generation <= 1 && serial == 0; }
  ReplicaId replica_on(NodeId node) const;  // among members and joining ones; 0: none
  // The replica has left for good. False also for one that is newer than this descriptor.
  bool has_removed(NodeId node, ReplicaId replica) const;

  // True if the row key lies in the range.
  bool contains(std::string_view row_key) const {
    return row_key >= start_key && (end_key.empty() || row_key < end_key);
  }
  bool contains_slot(uint32_t slot) const { return slot >= first_slot && slot <= last_slot; }
  // `key` counts in an ordered keyspace, whose ranges have all slots.
  bool holds(uint32_t slot, std::string_view key) const {
    return is_ordered(keyspace_id) ? contains_ordered_key(key) : contains_slot(slot);
  }
  bool contains_ordered_key(std::string_view key) const;
  // In a hash keyspace, this is true of the *sole range*.
  bool has_all_slots() const { return first_slot == 0 && last_slot == 16383; }
  bool overlaps(const RangeDescriptor& other) const {
    return keyspace_id == other.keyspace_id && start_key < other.end_key && other.start_key < end_key;
  }
  friend bool operator==(const RangeDescriptor&, const RangeDescriptor&) = default;
};

// Appends the stored form: a version byte, then the fields in order of declaration. Version 1 ends with `whole`. It is
// written where the other fields are empty.
void encode(std::string& out, const RangeDescriptor& descriptor);
// nullopt: malformed bytes, an unknown version, bounds in the wrong order, or members not sorted.
std::optional<RangeDescriptor> decode_range_descriptor(std::string_view bytes);

// A range of a hash keyspace that holds [first_slot, last_slot]: bounds from slots, generation 1.
RangeDescriptor make_slot_range(RangeId id, std::string keyspace, KeyspaceId keyspace_id, uint32_t first_slot,
                                uint32_t last_slot, std::vector<std::pair<NodeId, ReplicaId>> members);
// The one range of a new ordered keyspace.
RangeDescriptor make_ordered_range(RangeId id, std::string keyspace, KeyspaceId keyspace_id, Members members);

// A new range that begins there leaves something on both sides. `key`: as in holds().
bool splits_at(const RangeDescriptor& range, uint32_t slot, std::string_view key);

std::string bounds_text(const RangeDescriptor& range);  // "slots 0-1023", or its keys
std::string quoted(std::string_view key);               // for people: printable, and cut if it is long

}  // namespace cairn::sharding
