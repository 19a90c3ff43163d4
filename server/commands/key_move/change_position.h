// A position in the changes of one range, up to which a key move has copied them (docs/design/key-moves.md). Pure.
#pragma once

#include <cstdint>

#include "base/types.h"

namespace cairn::server {

// All replicas of a range record the same changes for each log entry, so a position is valid on any of them.
struct ChangePosition {
  LogIndex index;       // The changes of all entries up to this one are copied.
  uint64_t offset = 0;  // So many bytes of the next entry with changes are copied too.
  Term term;            // The term of the leader that has reported the position.
};

template <class Io>
void fields(Io& io, ChangePosition& position) {
  io(position.index, position.offset, position.term);
}

}  // namespace cairn::server
