// Which clients get MOVED.
#pragma once

#include <cstdint>

namespace cairn::config {

// Decides whether a session answers MOVED for a slot whose advertised owner is another node. kAuto redirects only
// connections that have behaved like cluster clients (CLUSTER SLOTS, SHARDS or NODES, READONLY, ASKING).
enum class RedirectMode : uint8_t { kAuto, kAlways, kNever };

}  // namespace cairn::config
