// The event that frames to or from a peer may have been lost.
#pragma once

#include <cstdint>

#include "base/types.h"

namespace cairn::server {

struct PeerLoss {
  enum class Cause : uint8_t {
    kUnreachable,   // The peer's heartbeats have stopped. Its connections may still stand.
    kDisconnected,  // A connection has broken, so what was sent on it may or may not have arrived.
    kUnsent,        // No connection could be made, so what was queued for it has certainly not left.
  };

  NodeId peer;
  Cause cause = Cause::kUnreachable;
  // These flags name the channels whose frames are concerned. The data connection may carry those of the other two.
  bool data = true, large = true, bulk = true;

  bool concerns_commands() const { return data || large; }
};

}  // namespace cairn::server
