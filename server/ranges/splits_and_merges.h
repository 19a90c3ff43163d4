// Splits and merges of the tablets of a node, and the replicas that they make (docs/design/replication.md).
#pragma once

#include <map>

#include "server/ranges/ranges.h"
#include "storage/version/position.h"

namespace cairn::server {

class SplitsAndMerges : DataPlanePart {
 public:
  SplitsAndMerges(const DataPlanePart& part, NodeStorage& storage, Ranges& ranges, ReplicaHost& host)
      : DataPlanePart(part), storage_(storage), ranges_(ranges), host_(host) {}

  // Splits the parent's tablet as the planned split in `order` says. `at` is the position of the log entry that splits.
  void split_local_replica(Replica& parent, const sharding::RangeDescriptor& order, const storage::AppliedPosition& at);
  // Whether the local replica of the range `row` is to come from merging two local replicas. The call may begin that
  // merge.
  bool try_create_by_local_merge(const sharding::RangeDescriptor& row);

 private:
  void on_local_merge_finished(const sharding::RangeDescriptor& row, const Result<void>& result);

  enum class Merge : uint8_t { kUnderWay, kDamaged };
  NodeStorage& storage_;
  Ranges& ranges_;
  ReplicaHost& host_;
  std::map<RangeId, Merge> merges_;
};

}  // namespace cairn::server
