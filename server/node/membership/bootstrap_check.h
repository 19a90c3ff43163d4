// Decides whether a node with --bootstrap and an empty directory creates a cluster. The node may as well be a member
// that has lost its disk, and a second cluster at its address would serve an empty database.
#pragma once

#include <cstddef>
#include <string>

#include "base/clock.h"
#include "base/result.h"
#include "server/cluster/wire/peer_frames.h"
#include "server/node/duties/node_part.h"

namespace cairn::server {

class ClusterJoin;

class BootstrapCheck : NodePart {
 public:
  BootstrapCheck(const NodePart& part, ClusterJoin& joining) : NodePart(part), joining_(joining) {}

  // Fails with kInvalidArgument if another cluster has earlier claimed this node as one of its members.
  Result<void> load() const;
  // Without --join the node creates a cluster at once. Otherwise it asks those nodes first: it joins if one is a member
  // of a cluster, and creates one when all say that they are not.
  Result<void> begin();
  void yield_to_competing_founder(const LifeFrame& frame);
  // Reports that a node of another cluster expects its member `wanted` at this address. If this node has just created a
  // cluster, it stops, because it is probably that member with a lost disk.
  void claimed(const std::string& cluster, NodeId caller, NodeId wanted);

 private:
  struct Round {
    std::string member;  // An address at which a member of a cluster has answered.
    std::string silent;  // An address at which nobody has answered.
  };
  Result<void> create_cluster();
  void poll_join_addresses();
  void join_or_create_cluster(const Round& poll_results);
  std::string claimed_marker_file_path() const;

  ClusterJoin& joining_;
  size_t rounds_ = 0;
  Instant yields_until_ = 0;  // Until then this node creates no cluster, because another node is about to create one.
  // Until then this node stops if another cluster claims it as a member. 0: this process has created no cluster.
  Instant new_until_ = 0;
};

}  // namespace cairn::server
