// What a node knows of itself and of the cluster. The node writes it, and its data plane reads it.
#pragma once

#include <algorithm>
#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <string>

#include "base/memory_budget.h"
#include "consensus/replicated_log.h"
#include "server/call/cluster_wall_clock.h"
#include "server/cluster/state/directory.h"
#include "server/cluster/state/follower_pressure.h"
#include "server/cluster/state/identity.h"
#include "server/cluster/state/leaving_peers.h"
#include "server/cluster/state/network_diagnosis.h"
#include "server/cluster/state/node_options.h"
#include "server/cluster/wire/node_links.h"
#include "server/replica/admission/disk_room.h"

namespace cairn::server {

// Which disks and logs are full. DiskKeeper writes the first five fields, and NodeHealthMonitor the others. A peer's
// disk or log counts as full until the instant in its map.
struct FullDisks {
  bool account = false;  // See storage::DiskAccount::full().
  Instant account_since = 0;
  DeletionRoom deletions = DeletionRoom::kLeft;
  DiskRoom room;
  uint64_t nodes = 1;    // The nodes that may lead ranges, and so share the room of every disk.
  bool own = false;      // This node's disk is full, or was a moment ago.
  bool any_log = false;  // Some peer's last report, however old, says that its log is full.
  std::map<NodeId, Instant> disks, logs;
  std::map<NodeId, DiskRoom> rooms;       // As each peer has last reported it.
  uint64_t least_peer_room = UINT64_MAX;  // The smallest DiskRoom::writes in `rooms`.

  // A peer reports its room as soon as it is connected, unless its version is too old for that.
  DiskRoom room_of(NodeId peer) const {
    const auto found = rooms.find(peer);
    return found != rooms.end() ? found->second : DiskRoom();
  }

  static bool holds(const std::map<NodeId, Instant>& reports, NodeId node, Instant now) {
    return reports.contains(node) && now <= reports.at(node);
  }
};

struct NodeState final : consensus::LivenessView {
  explicit NodeState(NodeOptions given) : options(std::move(given)) { options.replica.memory = memory.get(); }

  NodeOptions options;
  const std::shared_ptr<MemoryBudget> memory = std::make_shared<MemoryBudget>(
      options.memory_budget_bytes != 0 ? options.memory_budget_bytes : MemoryBudget::kUnlimited,
      options.cache_follows_budget,
      options.lone_command_is_unbounded ? MemoryBudget::kUnlimited : MemoryBudget::kLoneTurnBytes);
  Identity identity;
  bool first_life = false;  // The data directory was empty when this process started.
  bool draining = false;
  // The address of this process's port for cluster clients, or empty if it has none. While this is unset, the address
  // in the cluster's metadata holds.
  std::optional<std::string> cluster_address;
  Directory directory;
  bool directory_loaded = false;
  std::map<NodeId, PeerReport> liveness;
  NetworkDiagnosis network;  // NetworkMonitor writes it.
  LoopFindings findings;     // The latest results of probing the data connections. PathProber writes them.
  Outcomes outcomes;         // OutcomeMonitor writes it.
  // The standby zone has all that was written before this time, as far as reports tell. StandbyMonitor writes it.
  Instant standby_complete_before = 0;
  FollowerPressure follower_pressure;
  LeavingPeers leaving;
  ClusterWallClock time;
  FullDisks full;
  std::set<NodeId> slow_disks;  // The nodes whose disks are slow or hang. NodeHealthMonitor writes it.
  // For each peer that has reported its health, the ranges whose replicas there have lost their rows.
  std::map<NodeId, std::set<RangeId>> damaged_copies;
  std::map<NodeId, uint64_t> users_versions;  // The version of each peer's user table, as the peer has reported it.
  // What keeps strangers out of each peer, as it has last reported.
  struct PeerLocks {
    bool clients_need_login = false, has_admin_token = false;
  };
  std::map<NodeId, PeerLocks> peer_locks;

  bool is_member() const { return identity.node.value != 0; }
  // The level in force. It is 0 until the node is a member.
  uint32_t level() const { return is_member() ? std::max(identity.level_in_force(), directory.level()) : 0; }
  // An idle node of a large cluster sends each periodic frame to a peer only in one of this many rounds, so that it
  // sends about as much as a node with LinkOptions::full_rate_peers. In a small cluster this is 1.
  uint32_t rest_rounds() const {
    constexpr size_t kRoundsMax = 16;  // With more, a broken link would stay unnoticed for too long.
    const size_t peers = std::max<size_t>(directory.nodes().size(), 1) - 1, full_rate = options.link.full_rate_peers;
    if (peers <= full_rate) return 1;
    return static_cast<uint32_t>(full_rate == 0 ? kRoundsMax
                                                : std::min((peers + full_rate - 1) / full_rate, kRoundsMax));
  }
  bool has_room(NodeId node, Instant now) const {
    return node == identity.node ? !full.own : !FullDisks::holds(full.disks, node, now);
  }
  // Whether the node has reported its replica as corrupt. Such a replica acknowledges entries for a while, but cannot
  // replace a healthy one.
  bool is_damaged(NodeId node, RangeId range) const {
    const auto found = damaged_copies.find(node);
    return found != damaged_copies.end() && found->second.contains(range);
  }
  const consensus::PeerLiveness& peer(NodeId node) const override {
    static const consensus::PeerLiveness kUnknown;
    const auto found = liveness.find(node);
    return found == liveness.end() ? kUnknown : found->second.liveness;
  }
  bool reaches(NodeId node) const { return node == identity.node || peer(node).reachable; }
  // Whether heartbeats of the node arrive. It may still be unreachable for data.
  bool hears(NodeId node) const {
    const auto found = liveness.find(node);
    return node == identity.node || (found != liveness.end() && found->second.heard());
  }
  // Whether the node should lead no range, by the local diagnosis or by its own report. The report matters if this node
  // started after the fault.
  bool on_probation(NodeId node) const {
    const auto found = liveness.find(node);
    return network.on_probation(node) || (found != liveness.end() && found->second.heard() && found->second.findings &&
                                          found->second.findings->on_probation);
  }
  // Whether frames between the two nodes keep being late, because of one of them or of their link.
  bool is_slow(NodeId from, NodeId to) const {
    return network.of(from) == Ailment::kSlow || network.of(to) == Ailment::kSlow ||
           network.of(from, to) == Ailment::kSlow;
  }
  bool given_up(NodeId node) const override { return identity.given_up.contains(node); }
  AckGate gate(KeyspaceId id) const { return directory.keyspace(id).replication.gate.value_or(AckGate()); }
  // The compaction strategy and the compression are the keyspace's own choice, or else those of the configuration.
  storage::StrategyKind compaction_strategy(KeyspaceId id = {}) const {
    return directory.keyspace(id).strategy.value_or(options.store.strategy);
  }
  storage::Compression compression(KeyspaceId id = {}) const {
    return directory.keyspace(id).compression.value_or(options.store.compression);
  }
};

}  // namespace cairn::server
