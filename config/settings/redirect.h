// Which clients get MOVED.
#pragma once

#include <cstdint>

namespace cairn::config {

// MOVED is answered by the session from this alone: the advertised owner of a slot.
// kAuto: only connections that showed themselves to be cluster clients (CLUSTER SLOTS, SHARDS or NODES,
// READONLY, ASKING).
enum class RedirectMode : uint8_t { kAuto, kAlways, kNever };

}  // namespace cairn::config
