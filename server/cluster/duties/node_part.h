// What every part of a node is given, beside the other parts that it uses.
#pragma once

namespace cairn::server {

class Loop;
class Replica;
class Shards;
struct NodeState;
struct ShardEnvironment;

// Thread safety: the parts are on the loop of the shard that holds group 0, and `env` is that shard's.
class NodePart {
 public:
  NodePart(const Loop& loop, const ShardEnvironment& env, NodeState& state, const Shards& shards)
      : loop_(loop), env_(env), state_(state), shards_(shards) {}

 protected:
  const Loop& loop_;
  const ShardEnvironment& env_;
  NodeState& state_;
  const Shards& shards_;
};

}  // namespace cairn::server
