// How fast the disk that holds a node's log is, as measured by TimedLogWriter and reported to peers.
#pragma once

#include <cstdint>

namespace cairn::server {

enum class DiskPace : uint8_t {
  kFine = 0,
  kStrained = 1,  // Some writes are late. The node keeps its leaderships, but gets none from a slow node.
  kSlow = 2,      // Writes are late for much of the time.
  kHung = 3,      // A write has not ended for seconds.
};

}  // namespace cairn::server
