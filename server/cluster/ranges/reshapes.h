// Splits and merges of the tablets of a shard, and the replicas that they make (docs/ranges.md).
#pragma once

#include <map>

#include "base/result.h"
#include "sharding/range_descriptor.h"
#include "storage/version/position.h"

namespace cairn::server {

class Shard;
struct NodeState;
class Replica;

// Thread safety: on the range loop.
class Reshapes {
 public:
  Reshapes(Shard& shard, const NodeState& node) : shard_(shard), node_(node) {}

  // `at`: the entry that splits.
  void split(Replica& parent, const sharding::RangeDescriptor& order, const storage::AppliedPosition& at);
  // True: the replica of this row comes from a merge of two that are here, which this call may begin.
  bool makes(const sharding::RangeDescriptor& row);

 private:
  void merged(const sharding::RangeDescriptor& row, const Result<void>& result);

  enum class Merge : uint8_t { kUnderWay, kDamaged };
  Shard& shard_;
  const NodeState& node_;
  std::map<RangeId, Merge> merges_;
};

}  // namespace cairn::server
