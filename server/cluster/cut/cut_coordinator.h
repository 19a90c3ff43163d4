// Takes cuts, and keeps what the replicas of this node had at their marks (docs/internals/decisions/cut.md).
#pragma once

#include "server/cluster/backups/census.h"
#include "server/cluster/cut/cut_requests.h"

namespace cairn::server {

class RangeRouter;

// Shard::cuts() has it. No `done` runs inside the call that it belongs to. Thread safety: on the range loop.
class CutCoordinator : ShardPart {
 public:
  using Image = CutImages::Image;  // storage/tablet/tablet_image.h; for any thread
  CutCoordinator(const ShardPart& part, const Ranges& ranges, RangeRouter& router, CutImages& cut_images)
      : ShardPart(part), ranges_(ranges), router_(router), cut_images_(cut_images) {}

  // It tries again while ranges split, merge or lack a leader, for 15 s. Then the error says why.
  void take(std::function<void(Result<Cut>)> done);
  // Any node may call these two, which tell all nodes. A node drops a cut kCutLease after it has last heard of it, when
  // its disk is full, and when it stops.
  void keep(uint64_t id) { calls_.tell_all(CutRequest::Kind::kKeep, id); }
  void release(uint64_t id) { calls_.tell_all(CutRequest::Kind::kRelease, id); }

  // On a holder of the part. It waits some seconds for a replica that is behind. kNotFound: this node lacks it.
  void open(uint64_t id, const CutPart& part, std::function<void(Result<Image>)> done) {
    cut_images_.open(id, part.range.id, part.mark, std::move(done));
  }
  // Group 0 as of its mark: keyspaces, indexes, users and libraries. Null: this node lacks it. The node that has taken
  // the cut has it.
  std::shared_ptr<const Directory> directory(const Cut& cut) const {
    return cut_images_.directory(cut.id, cut.parts.front().mark);
  }

  // Has the holders count the keys of `cut.parts` that are not due at `now_ms`. Requires: kSafetyLevel, and a part.
  void count(Cut cut, uint64_t now_ms, std::function<void(Result<Census>)> done);

  CutRequests& calls() { return calls_; }

 private:
  class Attempt;
  class Count;

  const Ranges& ranges_;
  RangeRouter& router_;
  CutImages& cut_images_;
  CutRequests calls_{*this, cut_images_};
};

}  // namespace cairn::server
