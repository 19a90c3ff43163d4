// Takes cuts. A cut is a consistent snapshot of the whole cluster, for an export or a backup
// (docs/design/backups.md). The coordinator locks every range against writes for an instant, and each leader
// puts a mark into its log. Every replica that applies the mark keeps an image of its rows, and is a holder of the cut.
//
// Invariant: a cut is reported only if all its ranges with a leader were locked at one moment, and none had an intent
// then. So these ranges agree on every transaction. Convergent ranges have no common log, and are copied just after
// that moment.
// Invariant: a keyspace in the scope that lacks a range has an entry in Cut::gaps.
//
// Example: node 1 takes a cut of the system range and of the ranges 4 and 9, while a client runs MSET a 1 b 2 across
// both.
// 1. Drain: the leaders refuse new transactions. Range 4 still has the intent of the MSET, so it is asked again every 2
//    ms until that is resolved.
// 2. Mark: each leader locks its range and proposes a mark, as entry 17 in the system range, 120 in range 4 and 87 in
// range 9.
//    SET a 5 now waits. The moment of the cut comes when all three have answered.
// 3. Unmark: the SET continues, as entry 121. Each leader confirms that it held its lock and that its mark is
// committed.
// 4. The cut is (17, 120, 87). It has a = 1 and b = 2, and not a = 5.
// Had range 9 changed its leader before step 3, it would not confirm, and node 1 would begin again with a new id.
#pragma once

#include "server/cluster/backups/census.h"
#include "server/coordination/cut/consistent_cut_rpc.h"

namespace cairn::server {

class RangeRouter;

// DataPlane::cuts() returns the coordinator of a node. No `done` runs inside the call that it was given to. Thread
// safety: on the range loop.
class ConsistentCutCoordinator : DataPlanePart {
 public:
  using Image = CutImages::Image;  // Any thread may read an image (storage/tablet/snapshots/tablet_image.h).
  ConsistentCutCoordinator(const DataPlanePart& part, const Ranges& ranges, RangeRouter& router, CutImages& cut_images)
      : DataPlanePart(part), ranges_(ranges), router_(router), cut_images_(cut_images) {}

  // Takes a cut, a consistent snapshot of the whole cluster. It tries again for 15 s while ranges split, merge or lack
  // a leader. Then the error says why. If the scope allows gaps, it leaves out what stays unavailable.
  void take_cluster_snapshot(std::function<void(Result<Cut>)> done, CutScope scope = {});
  // keep() renews the lease of a cut (a cluster-wide snapshot) on all nodes, and release() ends it. Any node may call
  // them. A node drops a cut kCutLease after it has last heard of it, when its disk is full, and when it stops.
  void keep(uint64_t id) { calls_.send_to_all_nodes(CutRequest::Kind::kKeep, id); }
  void release(uint64_t id) { calls_.send_to_all_nodes(CutRequest::Kind::kRelease, id); }

  // Opens this node's copy of one range in a cluster-wide snapshot. It waits some seconds for a replica that lags. The
  // error kNotFound says that this node has no such copy.
  void open(uint64_t id, const CutPart& part, std::function<void(Result<Image>)> done) {
    cut_images_.await_image(id, part.range.id, part.mark, std::move(done));
  }
  // Returns the cluster's metadata as of the snapshot `cut`: keyspaces, indexes, users and libraries. Null: this node
  // lacks it. The node that has taken the snapshot always has it.
  std::shared_ptr<const Directory> directory(const Cut& cut) const {
    return cut_images_.directory_at_snapshot(cut.id, cut.parts.front().mark);
  }

  // Asks the nodes that hold the snapshot `cut` for a count and a digest of its keys that have not expired by `now_ms`.
  // Requires: `cut.parts` is not empty. For `prefixes` see ExportPageRequest.
  void count_and_digest_snapshot_keys(Cut cut, uint64_t now_ms, std::function<void(Result<Census>)> done,
                                      std::vector<std::string> prefixes = {});

  ConsistentCutRpc& calls() { return calls_; }

 private:
  class Attempt;
  class Count;

  const Ranges& ranges_;
  RangeRouter& router_;
  CutImages& cut_images_;
  ConsistentCutRpc calls_{*this, cut_images_};
};

}  // namespace cairn::server
