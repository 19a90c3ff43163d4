// The system range's content, decoded: members, ranges, advertised slot map. Group 0 is the authority; every node holds
// a replica of it and keeps this picture of what it has applied.
#pragma once

#include <algorithm>
#include <cstdint>
#include <deque>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <string_view>

#include "base/listener_kind.h"
#include "base/node_addresses.h"
#include "base/types.h"
#include "server/cluster/state/index_record.h"
#include "server/cluster/state/keyspace_record.h"
#include "server/cluster/state/stored_settings.h"
#include "server/commands/rows/level.h"
#include "sharding/range_descriptor.h"
#include "sharding/range_map.h"
#include "sharding/rebalancing.h"
#include "sharding/slot_map.h"

namespace cairn::server {

struct KeyMoves;

inline constexpr RangeId kSystemRange{0};

struct ClusterRecord {
  std::string uuid;            // 16 bytes
  uint32_t initial_nodes = 1;  // members to wait for before the ranges are created
  bool whole = false;          // `sharding: whole` for the default keyspace
  uint32_t ranges = 16;        // of the default keyspace at creation
  uint32_t replication_factor = 3;
  uint32_t level = kOldestLevel;  // It is lower in old backups, and until a migration has ended.
  sharding::Rebalancing rebalancing = sharding::Rebalancing::kFixed;
  // The highest ones that were given out, also to keyspaces that are deleted.
  uint32_t last_keyspace = 0, last_number = 0;
  RangeId last_range = {};  // as of the last deletion or recovery
  // By recoveries (quorum_loss_planner.h): the nodes, and the ranges whose replicas were of no use any more.
  std::set<NodeId> given_up = {};
  std::set<RangeId> dropped = {};
  bool cluster_ports = false;          // It was founded with them, so its nodes open one without being told.
  uint32_t ranges_min = 0;             // of the default keyspace at creation; 0: `ranges`
  std::set<KeyspaceId> crossing = {};  // The keyspaces whose commands have crossed slots within the settle time.
  NodeId sentinel_master = {};         // The node that all sentinels name. 0: none yet.
  // The keyspaces whose commands often span slots, each with the node that should lead its ranges. The node is 0 for a
  // keyspace with a single range.
  std::map<KeyspaceId, NodeId> gathered = {};
  // The eventually consistent keyspaces in which a client has asked for fewer copies of a write than a majority.
  std::set<KeyspaceId> minority_writes = {};
  std::string encode() const;
  static std::optional<ClusterRecord> decode(std::string_view bytes);
};

enum class Membership : uint8_t {
  kUp,
  kDrained,  // it leads nothing that another node can lead
  kLeaving,  // its replicas move away
  kLost,     // the same, and it never comes back: another node has its address, or it was given up
  kGone,     // it has left; its id is not used again
};
std::string_view to_string(Membership membership);

struct NodeRecord {
  NodeId id;
  std::string uuid;  // of its IDENTITY
  NodeAddresses addresses;
  Membership membership = Membership::kUp;
  std::string zone = {};
  uint64_t leaves_with = 0;          // replicas that it had when it began to leave
  std::string cluster_address = {};  // of its cluster port; empty: it has none
  std::string machine = {};          // Empty: the node names none.
  std::string name = {};             // Empty: the node has reported none.
  InternalAddresses internal = {};
  // The node was unreachable when the operator decommissioned it, so nothing waits for writes that only it has.
  bool is_written_off = false;
  // Where a plain client of that kind reaches the node. Empty, here and below: the node has no port for it.
  const std::string& client_address(ListenerKind kind) const;
  // The slot map and MOVED name this one to a connection of that kind.
  const std::string& map_address(ListenerKind kind) const;
  bool guesses_cluster_clients() const;  // some of them are sent to a port that others use too
  bool leaves() const { return membership >= Membership::kLeaving; }
  std::string encode() const;
  static std::optional<NodeRecord> decode(std::string_view bytes);
};

std::string numbered_name(const std::string& name, NodeId node);  // Such as "db-3".

// Keys of the system range's rows.
std::string cluster_row_key();
std::string redis_version_row_key();
std::string key_moves_row_key();
std::string node_row_key(NodeId node);
std::string range_row_key(RangeId range);
std::string keyspace_row_key(KeyspaceId keyspace = {});
std::string indexes_row_key(KeyspaceId keyspace);
std::string feed_row_key(KeyspaceId keyspace);
std::string slot_map_row_key(KeyspaceId keyspace = {});

struct RangeDecision {
  RangeId range;
  sharding::Decision decision;
};

class Directory {
 public:
  // Takes over one row; `value` nullopt: removed. False: malformed (ignored; the caller reports it).
  bool apply(std::string_view key, std::optional<std::string_view> value);
  void clear();

  // Of this node. The rows of a restored copy name another cluster until its leader has written them anew: the
  // addresses in them are the original's, and void.
  void set_own_cluster(const std::string& uuid);
  bool foreign() const { return cluster_ && !own_cluster_.empty() && cluster_->uuid != own_cluster_; }

  bool is_loaded() const { return cluster_.has_value(); }  // Whether the cluster's row has been applied.
  const std::optional<ClusterRecord>& cluster() const { return cluster_; }
  const std::map<NodeId, NodeRecord>& nodes() const { return nodes_; }  // without those that are gone
  const std::map<NodeId, NodeRecord>& all_nodes() const { return recorded_; }
  const std::map<RangeId, sharding::RangeDescriptor>& ranges() const { return ranges_; }
  const sharding::RangeDescriptor* find_range(RangeId range) const;  // null: it has no row
  uint64_t ranges_version() const {
    return ranges_version_;
  }  // rises with every change of ranges, keyspaces or indexes
  const std::set<RangeId>& with_orders() const { return with_orders_; }
  const std::deque<RangeDecision>& decisions() const { return decisions_; }  // the last ones that this process has seen
  sharding::Rebalancing rebalancing(KeyspaceId id = {}) const;
  uint32_t first_ranges(KeyspaceId id = {}) const;  // The keyspace began with so many.
  uint32_t ranges_min(KeyspaceId id = {}) const;    // With the policy dynamic it merges no further.
  uint32_t replication_factor(KeyspaceId id = {}) const;
  // Clients are told that of `default`. In an ordered keyspace the slot of a range is its place among the others.
  const sharding::SlotMap& slot_map(KeyspaceId id = {}) const;
  bool whole() const { return cluster_ && cluster_->whole; }
  // It is never below kOldestLevel, because no member is.
  uint32_t level() const { return cluster_ ? std::max(cluster_->level, kOldestLevel) : kOldestLevel; }
  bool has_old_level() const { return cluster_ && cluster_->level < kOldestLevel; }     // See server/node/migration.
  const std::map<KeyspaceId, KeyspaceRecord>& keyspaces() const { return keyspaces_; }  // `default` among them
  const KeyspaceRecord& keyspace(KeyspaceId id = {}) const;                             // empty if there is none
  std::optional<KeyspaceId> keyspace_named(std::string_view name) const;
  const std::map<KeyspaceId, KnownIndexes>& all_indexes() const { return indexes_; }
  const KnownIndexes& indexes(KeyspaceId id) const;  // empty if it has never had one
  // These have the encoded Feed of each keyspace that has ever had one. That of any other is empty.
  const std::map<KeyspaceId, std::string>& feeds() const { return feeds_; }
  std::string_view feed(KeyspaceId id) const { return feeds_.contains(id) ? feeds_.at(id) : std::string_view(); }
  bool deleted(KeyspaceId id) const {
    return !keyspaces_.contains(id) && id != kCursorKeyspace && cluster_ && serial_of(id) <= cluster_->last_keyspace;
  }

  // What clients have set for the cluster (ClusterWideValues), by the one letter of its key. Empty: nothing.
  struct Shared {
    std::string bytes;
    uint64_t hash = 0;
  };
  const Shared& shared(char key) const;
  const StoredSettings& settings() const { return settings_; }
  std::map<KeyspaceId, std::string> imports() const;  // the id of the import or restore that each keyspace follows
  // As in RowView. The target of a key move follows that move until the switch, although imports() does not list it.
  uint64_t import_of(KeyspaceId keyspace) const;
  // Returns the fence index that stands for this index of the system range. A forced recovery can shorten that log, so
  // it adds a large number to all later fence indexes. Otherwise they would be below those that the ranges have stored.
  LogIndex fence_index_at(LogIndex system_index) const;
  const KeyMoves& key_moves() const;  // The reference is valid until the next row is applied.
  const NodeRecord* node_by_uuid(std::string_view uuid) const;
  // The name that is recorded for a node that asks for `wanted`. If another member has that name, it is
  // numbered_name(), which the node then keeps by asking for it.
  std::string granted_name(NodeId node, const std::string& wanted) const;
  // Of ranges(). Valid until the next row is applied.
  const sharding::RangeMap& range_map() const;
  // Advertised owner of a range; 0 = none.
  NodeId owner(RangeId range) const;
  // The node to which `self` sends the clients of a place. Null: it serves them itself, if need be by forwarding.
  // A lent slot is served both by its borrower and by the owner of its range.
  const NodeRecord* other_owner(KeyPlace place, NodeId self) const;

 private:
  void rebuild_nodes();
  bool apply_range(RangeId id, std::optional<std::string_view> value);
  bool apply_slot_map(KeyspaceId id, std::optional<std::string_view> value);
  bool apply_keyspace(KeyspaceId id, std::optional<std::string_view> value);
  bool apply_indexes(KeyspaceId id, std::optional<std::string_view> value);
  bool apply_key_moves(std::string_view value);
  std::string own_cluster_;
  std::optional<ClusterRecord> cluster_;
  std::map<NodeId, NodeRecord> recorded_;  // nodes as their rows have them
  std::map<NodeId, NodeRecord> nodes_;     // without addresses that are void
  std::map<RangeId, sharding::RangeDescriptor> ranges_;
  uint64_t ranges_version_ = 0;
  std::set<RangeId> with_orders_;
  std::deque<RangeDecision> decisions_;  // by time
  std::map<KeyspaceId, sharding::SlotMap> slot_maps_;
  std::map<KeyspaceId, KeyspaceRecord> keyspaces_{{KeyspaceId{}, KeyspaceRecord{}}};
  std::map<KeyspaceId, KnownIndexes> indexes_;
  std::map<KeyspaceId, std::string> feeds_;
  std::map<char, Shared> shared_;
  StoredSettings settings_;
  std::shared_ptr<const KeyMoves> key_moves_;            // Null: no keys have ever moved.
  std::map<RangeId, NodeId> owners_;                     // of slot_maps_
  mutable std::optional<sharding::RangeMap> range_map_;  // none: a range has changed since it was made
};

}  // namespace cairn::server
