// The shards of a node, and their replicas as a whole.
#pragma once

#include <map>
#include <memory>
#include <vector>

#include "server/cluster/shard/shard.h"

namespace cairn::server {

class Shards {
 public:
  Shards(const std::vector<ShardEnvironment>& environments, ShardHost& host, const NodeState& state);

  auto begin() const { return shards_.begin(); }
  auto end() const { return shards_.end(); }
  Shard& operator[](size_t number) const { return *shards_[number]; }
  Shard& of(RangeId range) const { return *shards_[state_.shard_number(range)]; }
  Shard& system() const { return of(kSystemRange); }
  void send(NodeId to, std::string frame) const { system().sender().send(to, std::move(frame)); }
  void send_to_all(const std::string& frame) const;  // Sends the frame to every reachable peer.

  const std::map<RangeId, Replica*>& replicas() const { return replicas_; }
  Replica* find_replica(RangeId range) const { return of(range).ranges().find(range); }
  Replica* system_replica() const { return find_replica(kSystemRange); }
  std::vector<Replica*> attended() const;  // Ranges::attended() of all shards.
  NodeId last_leader(RangeId range) const { return of(range).range_router().last_leader(range); }
  bool leads_system() const;
  bool hears_system_leader() const;  // Whether this node leads group 0, or reaches its leader.

  bool has_room() const;  // false: a shard refuses writes because the disk is full
  bool logs_have_room() const;
  bool logs_rest() const;  // Whether no log has been written for some seconds.

 private:
  const NodeState& state_;
  std::map<RangeId, Replica*> replicas_;
  std::vector<std::unique_ptr<Shard>> shards_;
};

}  // namespace cairn::server
