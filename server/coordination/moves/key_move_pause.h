// Holds back this node's commands on the keys that move while a key move switches, and tells the leader of the system
// range when the earlier ones are answered (docs/design/key-moves.md#the-pause).
#pragma once

#include "server/cluster/state/data_plane_part.h"

namespace cairn::server {

class RangeRouter;
class SessionHub;

// The pause only spares clients errors. The fences of the source and the target keep the data safe without it.
// Thread safety: on the range loop.
class KeyMovePause : DataPlanePart {
 public:
  KeyMovePause(const DataPlanePart& part, RangeRouter& router, SessionHub& hub)
      : DataPlanePart(part), router_(router), hub_(hub) {}

  // Call this at each tick, and when the hub has learned a change of the directory.
  void follow_directory();

 private:
  using PauseId = std::pair<uint64_t, uint64_t>;  // The serial number of the job and the epoch.
  void confirm_when_drained(PauseId pause);

  RangeRouter& router_;
  SessionHub& hub_;
  PauseId pause_;              // The newest pause that this node has seen begin.
  Instant began_at_ = kNever;  // When the directory began to ask for the present pause.
  uint64_t switches_ = 0;
};

}  // namespace cairn::server
