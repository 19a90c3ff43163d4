// The system range's content, decoded: members, ranges, advertised slot map. Group 0 is the authority; every node holds
// a replica of it and keeps this picture of what it has applied.
#pragma once

#include <cstdint>
#include <deque>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <string_view>

#include "base/types.h"
#include "server/cluster/state/index_record.h"
#include "server/cluster/state/keyspace_record.h"
#include "server/cluster/wire/peer_frames.h"
#include "sharding/range_descriptor.h"
#include "sharding/range_map.h"
#include "sharding/rebalancing.h"
#include "sharding/slot_map.h"

namespace cairn::server {

inline constexpr RangeId kSystemRange{0};

struct ClusterRecord {
  std::string uuid;            // 16 bytes
  uint32_t initial_nodes = 1;  // members to wait for before the ranges are created
  bool whole = false;          // `sharding: whole` for the default keyspace
  uint32_t ranges = 16;        // The number of ranges with which the default keyspace is created.
  uint32_t replication_factor = 3;
  uint32_t level = kFirstLevel;
  sharding::Rebalancing rebalancing = sharding::Rebalancing::kFixed;
  // The highest keyspace id and database number that were ever given out, also to keyspaces that are deleted.
  uint32_t last_keyspace = 0, last_number = 0;
  // New ranges get higher ids than this. Deletions and recoveries raise it, so that no id is used twice.
  RangeId last_range = {};
  // What recoveries from a lost majority (quorum_loss_planner.h) have written off: the nodes, and the ranges that had
  // no usable replica left.
  std::set<NodeId> given_up = {};
  std::set<RangeId> dropped = {};
  // The cluster was created with separate ports for cluster clients, so each node opens one without being told.
  bool cluster_ports = false;
  // The least number of ranges of the default keyspace, as set at its creation. 0: the same as `ranges`. This field and
  // the next one are stored only from the cluster level kSoleRangeLevel on.
  uint32_t ranges_min = 0;
  // The keyspaces that have recently (within the settle time) had commands on several slots.
  std::set<KeyspaceId> crossing = {};
  std::string encode() const;
  static std::optional<ClusterRecord> decode(std::string_view bytes);
};

enum class Membership : uint8_t {
  kUp,
  kDrained,  // The node leads no range that another node can lead.
  kLeaving,  // The node's replicas are moving to other nodes.
  kLost,     // Like kLeaving, but the node never comes back: another node has its address, or it was declared lost.
  kGone,     // The node has left the cluster. Its id is not used again.
};
std::string_view to_string(Membership membership);

struct NodeRecord {
  NodeId id;
  std::string uuid;  // The random id in the node's file IDENTITY.
  NodeAddresses addresses;
  Membership membership = Membership::kUp;
  std::string zone = {};
  uint64_t leaves_with = 0;          // The number of replicas that the node had when it began to leave.
  std::string cluster_address = {};  // The address of the node's port for cluster clients. Empty: it has none.
  // The address that the slot map and MOVED replies give to clients with or without TLS. Empty: the node has no such
  // port.
  const std::string& map_address(bool tls) const;
  // Whether some cluster clients are sent to a port that plain clients use too, so that the node must guess their kind.
  bool guesses_cluster_clients() const;
  bool leaves() const { return membership >= Membership::kLeaving; }
  std::string encode() const;
  static std::optional<NodeRecord> decode(std::string_view bytes);
};

// Keys of the system range's rows.
std::string cluster_row_key();
std::string node_row_key(NodeId node);
std::string range_row_key(RangeId range);
std::string keyspace_row_key(KeyspaceId keyspace = {});
std::string indexes_row_key(KeyspaceId keyspace);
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

  // Sets the id of this node's cluster. After a restore from copied data directories, the rows name the original
  // cluster until the leader rewrites them. The addresses in them are ignored until then.
  void set_own_cluster(const std::string& uuid);
  bool foreign() const { return cluster_ && !own_cluster_.empty() && cluster_->uuid != own_cluster_; }

  const std::optional<ClusterRecord>& cluster() const { return cluster_; }
  // The members, without those that have left the cluster.
  const std::map<NodeId, NodeRecord>& nodes() const { return nodes_; }
  const std::map<NodeId, NodeRecord>& all_nodes() const { return recorded_; }
  const std::map<RangeId, sharding::RangeDescriptor>& ranges() const { return ranges_; }
  const sharding::RangeDescriptor* find_range(RangeId range) const;  // null: it has no row
  uint64_t ranges_version() const {
    return ranges_version_;
  }  // rises with every change of ranges, keyspaces or indexes
  const std::set<RangeId>& with_orders() const { return with_orders_; }
  // The planner's latest decisions about ranges that this process has seen.
  const std::deque<RangeDecision>& decisions() const { return decisions_; }
  sharding::Rebalancing rebalancing(KeyspaceId id = {}) const;
  uint32_t first_ranges(KeyspaceId id = {}) const;  // The number of ranges with which the keyspace was created.
  // The rebalancing policy `dynamic` does not merge the keyspace into fewer ranges than this.
  uint32_t ranges_min(KeyspaceId id = {}) const;
  uint32_t replication_factor(KeyspaceId id = {}) const;
  // Returns the slot map of a keyspace. Clients are told the one of the keyspace `default`. In an ordered keyspace, the
  // slot of a range is its position in the order of the ranges.
  const sharding::SlotMap& slot_map(KeyspaceId id = {}) const;
  bool whole() const { return cluster_ && cluster_->whole; }
  uint32_t level() const { return cluster_ ? cluster_->level : kFirstLevel; }
  const std::map<KeyspaceId, KeyspaceRecord>& keyspaces() const { return keyspaces_; }  // `default` among them
  const KeyspaceRecord& keyspace(KeyspaceId id = {}) const;                             // empty if there is none
  std::optional<KeyspaceId> keyspace_named(std::string_view name) const;
  const std::map<KeyspaceId, KnownIndexes>& all_indexes() const { return indexes_; }
  const KnownIndexes& indexes(KeyspaceId id) const;  // empty if it has never had one
  bool deleted(KeyspaceId id) const {
    return !keyspaces_.contains(id) && id != kCursorKeyspace && cluster_ && serial_of(id) <= cluster_->last_keyspace;
  }

  // What clients have set for the cluster (ClusterWideValues), by the one letter of its key. Empty: nothing.
  struct Shared {
    std::string bytes;
    uint64_t hash = 0;
  };
  const Shared& shared(char key) const;
  // The id of the import or restore that is active in each keyspace.
  std::map<KeyspaceId, std::string> imports() const;
  // The number of the keyspace's active import, or 0. See RowView::import.
  uint64_t import_of(KeyspaceId keyspace) const;
  const NodeRecord* node_by_uuid(std::string_view uuid) const;
  // Maps slots and keys to ranges(). The result is valid until the next row is applied.
  const sharding::RangeMap& range_map() const;
  // Advertised owner of a range; 0 = none.
  NodeId owner(RangeId range) const;
  // The node to which `self` redirects the clients of a slot. Null: it serves them itself, if need be by forwarding. If
  // the slot map advertises a slot on another node than the owner of its range, both nodes serve it.
  const NodeRecord* other_owner(KeyPlace place, NodeId self) const;

 private:
  void rebuild_nodes();
  bool apply_range(RangeId id, std::optional<std::string_view> value);
  bool apply_slot_map(KeyspaceId id, std::optional<std::string_view> value);
  bool apply_keyspace(KeyspaceId id, std::optional<std::string_view> value);
  bool apply_indexes(KeyspaceId id, std::optional<std::string_view> value);
  std::string own_cluster_;
  std::optional<ClusterRecord> cluster_;
  std::map<NodeId, NodeRecord> recorded_;  // nodes as their rows have them
  // The present members, without any addresses that stem from the original of a restored cluster.
  std::map<NodeId, NodeRecord> nodes_;
  std::map<RangeId, sharding::RangeDescriptor> ranges_;
  uint64_t ranges_version_ = 0;
  std::set<RangeId> with_orders_;
  std::deque<RangeDecision> decisions_;  // The planner's latest decisions, sorted by time.
  std::map<KeyspaceId, sharding::SlotMap> slot_maps_;
  std::map<KeyspaceId, KeyspaceRecord> keyspaces_{{KeyspaceId{}, KeyspaceRecord{}}};
  std::map<KeyspaceId, KnownIndexes> indexes_;
  std::map<char, Shared> shared_;
  std::map<RangeId, NodeId> owners_;                     // The node that `slot_maps_` advertises for each range.
  mutable std::optional<sharding::RangeMap> range_map_;  // none: a range has changed since it was made
};

}  // namespace cairn::server
