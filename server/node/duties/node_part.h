// The base class of a node's components. It holds the references that they all need.
#pragma once

namespace cairn::server {

class Loop;
class Replica;
class DataPlane;
struct NodeState;
struct DataPlaneEnvironment;

// Thread safety: on the range loop.
class NodePart {
 public:
  NodePart(const Loop& loop, const DataPlaneEnvironment& env, NodeState& state, DataPlane& data_plane)
      : loop_(loop), env_(env), state_(state), data_plane_(data_plane) {}

  DataPlane& data_plane() const { return data_plane_; }

 protected:
  const Loop& loop_;
  const DataPlaneEnvironment& env_;
  NodeState& state_;
  DataPlane& data_plane_;
};

}  // namespace cairn::server
