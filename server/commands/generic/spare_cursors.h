// On a full disk, SCAN stores the positions of its cursors in a ring of keys in the keyspace `cursors`. The ring has a
// fixed size, so its writes are admitted like deletions. An operator needs SCAN to find the keys to delete.
#pragma once

#include <cstdint>
#include <string_view>

namespace cairn::server {

// This key counts the cursors. Followed by a number below kSpareCursors, it is a key of the ring.
inline constexpr std::string_view kSpareCursorPrefix = "{spare}";
inline constexpr uint64_t kSpareCursors = 1024;

}  // namespace cairn::server
