// Carries out the running key move while this node leads the system range (docs/design/key-moves.md).
#pragma once

#include <memory>

#include "server/cluster/state/data_plane_part.h"
#include "server/cluster/wire/requests.h"

namespace cairn::server {

class ConsistentCutCoordinator;
class KeyMoveRun;
class RangeRouter;
class Ranges;
struct KeyMoveReport;

// Invariant: a KeyMoveRun exists only for an epoch that has begun in this node's term as leader. So each epoch has one.
// Thread safety: on the range loop.
class KeyMover : DataPlanePart {
 public:
  KeyMover(const DataPlanePart& part, const Ranges& ranges, RangeRouter& router, ConsistentCutCoordinator& cuts);
  ~KeyMover();

  void advance_later();  // Call this at each tick, and when the directory has changed.
  void note_clients_paused(const Request& request);

 private:
  void advance();
  void submit(uint64_t serial, const KeyMoveReport& report);

  const Ranges& ranges_;
  RangeRouter& router_;
  ConsistentCutCoordinator& cuts_;
  std::unique_ptr<KeyMoveRun> run_;
  std::pair<uint64_t, uint64_t> run_id_;  // The serial number and the epoch of the newest run.
  bool is_scheduled_ = false, is_reporting_ = false;
};

}  // namespace cairn::server
