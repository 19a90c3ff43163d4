// Keeps this node's part of each cut (cluster-wide snapshot). An image is the rows that one replica had when it applied
// the log entry that marks the cut.
#pragma once

#include <functional>
#include <map>
#include <memory>
#include <optional>

#include "base/result.h"
#include "server/cluster/state/data_plane_part.h"

namespace cairn::storage {
class TabletImage;
}

namespace cairn::server {

class ConvergentRanges;
class Directory;
class Ranges;
class Replica;

// A node drops its data of a cluster-wide snapshot whose lease nobody has renewed for this long.
inline constexpr Duration kCutLease = 30 * kSecond;

// Invariant: an image never changes, whatever happens to its replica later. Only memory refers to the images, so a
// restart drops them. Thread safety: on the range loop.
class CutImages : DataPlanePart {
 public:
  using Image = std::shared_ptr<const storage::TabletImage>;
  using Opened = std::function<void(Result<Image>)>;
  CutImages(const DataPlanePart& part, const Ranges& ranges, ConvergentRanges& convergent)
      : DataPlanePart(part), ranges_(ranges), convergent_(convergent) {}

  // Snapshots the replica's rows. It has just applied the log entry that marks the cluster-wide snapshot `cut`.
  void snapshot_replica_at_marker(Replica& replica, uint64_t cut);
  // Snapshots this node's replica of a convergent range as it is now, and keeps the result under the log index 0.
  // If `fence_index` is not 0, the replica stores it first, so it acknowledges no client's write that the image lacks.
  void capture_convergent_image(uint64_t cut, RangeId convergent, LogIndex fence_index, Opened done);
  // Renews the lease of the cluster-wide snapshot `cut`, so that its data is not dropped.
  void renew_lease(uint64_t cut);
  void release(uint64_t cut) { held_.erase(cut); }
  // Drops the snapshots whose lease is over, and all snapshots if the disk is full.
  void drop_images_if_expired_or_full(bool has_free_space);

  // ConsistentCutCoordinator::open() and ConsistentCutCoordinator::directory() describe these two functions.
  void await_image(uint64_t cut, RangeId range, LogIndex mark, Opened done);
  std::shared_ptr<const Directory> directory_at_snapshot(uint64_t cut, LogIndex mark) const;

 private:
  struct Part {
    std::optional<Result<Image>> image;  // None: the flush that makes the image is under way.
    // The cluster's metadata as of the snapshot. It is set only for the system range.
    std::shared_ptr<const Directory> directory;
  };
  struct Held {
    Instant lease_end = 0;
    // The snapshots of the replicas, by range and log index. A repeated request may snapshot one range twice.
    std::map<std::pair<RangeId, LogIndex>, std::shared_ptr<Part>> parts;
  };
  void capture_image(Replica& replica, uint64_t cut, LogIndex mark);
  const Part* find_range_snapshot(uint64_t cut, RangeId range, LogIndex mark) const;

  const Ranges& ranges_;
  ConvergentRanges& convergent_;
  std::map<uint64_t, Held> held_;
};

}  // namespace cairn::server
