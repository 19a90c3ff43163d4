// A script that meets a key of another slot changes nothing, and its leader sends it back. It then runs as a
// transaction across ranges (docs/internals/decisions/across-ranges.md).
#pragma once

#include <string_view>

namespace cairn::server {

// No reply of RESP begins so. The script's identity (u64) follows. The leader adds keyspace (u32), consistency (u8),
// protocol (u8) and the words of the call, which may be an EXEC. So the node of the connection need not keep them.
inline constexpr char kLeavesSlot = 'L';
inline bool leaves_slot(std::string_view reply) { return reply.starts_with(kLeavesSlot); }

}  // namespace cairn::server
