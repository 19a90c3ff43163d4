// Decides whether a node with --bootstrap and an empty directory creates a cluster. The node may as well be a member
// that has lost its disk, and a second cluster at its address would serve an empty database.
#pragma once

#include <cstddef>
#include <string>

#include "base/clock.h"
#include "base/result.h"
#include "server/cluster/duties/node_part.h"
#include "server/cluster/wire/peer_frames.h"

namespace cairn::server {

class ClusterJoin;

class BootstrapCheck : NodePart {
 public:
  BootstrapCheck(const NodePart& part, ClusterJoin& joining) : NodePart(part), joining_(joining) {}

  Result<void> load() const;  // kInvalidArgument: another cluster has claimed this directory's node
  // Without --join the node creates a cluster at once. Otherwise it asks those nodes first: it joins if one is a member
  // of a cluster, and creates one when all say that they are not.
  Result<void> begin();
  void asked_by(const LifeFrame& frame);
  // A node of another cluster has looked for its member `wanted` here. That stops a node that has just founded its own.
  void claimed(const std::string& cluster, NodeId caller, NodeId wanted);

 private:
  struct Round {
    size_t open = 0;     // The number of addresses that are still being asked.
    std::string member;  // An address at which a member of a cluster has answered.
    std::string silent;  // An address at which nobody has answered.
  };
  Result<void> found();
  void ask();
  void decide(const Round& round);
  std::string claim_path() const;

  ClusterJoin& joining_;
  size_t rounds_ = 0;
  Instant yields_until_ = 0;  // Until then this node creates no cluster, because another node is about to create one.
  Instant new_until_ = 0;     // Until then claimed() can stop this node. 0: this process has created no cluster.
};

}  // namespace cairn::server
