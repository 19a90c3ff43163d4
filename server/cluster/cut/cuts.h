// Takes cuts, and keeps what the replicas of this node had at their marks (docs/internals/decisions/cut.md).
#pragma once

#include <functional>
#include <memory>

#include "base/result.h"
#include "server/cluster/cut/cut.h"
#include "server/cluster/state/shard_part.h"

namespace cairn::storage {
class TabletImage;
}

namespace cairn::server {

class Directory;

inline constexpr Duration kCutLease = 30 * kSecond;

// Shard::cuts() has it. No `done` runs inside the call that it belongs to. Thread safety: on the range loop.
class Cuts : ShardPart {
 public:
  using Image = std::shared_ptr<const storage::TabletImage>;  // storage/tablet/tablet_image.h; for any thread

  // It tries again while ranges split, merge or lack a leader, for cluster.wait_for_leader. Then the error says why.
  void take(std::function<void(Result<Cut>)> done);
  // Any node may call these two, which tell all nodes. A node drops a cut kCutLease after it has last heard of it, when
  // its disk is full, and when it stops.
  void keep(uint64_t id);
  void release(uint64_t id);

  // On a holder of the part. It waits some seconds for a replica that is behind. kNotFound: this node lacks it.
  void open(uint64_t id, const CutPart& part, std::function<void(Result<Image>)> done);
  // Group 0 as of its mark: keyspaces, indexes, users and libraries. Null: this node lacks it. The node that has taken
  // the cut has it.
  std::shared_ptr<const Directory> directory(const Cut& cut) const;
};

}  // namespace cairn::server
