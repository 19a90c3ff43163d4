// A lane is a way on which commands of one connection keep their order without waiting for each other's replies
// (docs/design/commands.md#the-order-of-a-pipeline).
#pragma once

#include <cstdint>

#include "base/types.h"

namespace cairn::server {

struct Lane {
  enum class Kind : uint8_t {
    kAlone,  // Nothing may be under way beside the command, as when its range is not known yet.
    kRange,  // The leader of `range` keeps the order.
    kSlots,  // The client spreads its commands over the nodes, and so can rely only on the order within each slot.
    kKeys,   // The client or the keyspace has chosen speed, and only commands on the same key keep their order.
  };

  Kind kind = Kind::kAlone;
  RangeId range = {};
  // This node is the only voter of the range. All such ranges commit together, with one write of the node's log.
  bool is_local = false;
  bool has_all_keys = false;  // The keyspace has no other range.

  bool orders_connection() const { return kind == Kind::kAlone || kind == Kind::kRange; }
};

}  // namespace cairn::server
