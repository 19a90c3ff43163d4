// What a node says of the disk under its log (disk_watch.h).
#pragma once

#include <cstdint>

namespace cairn::server {

enum class DiskPace : uint8_t {
  kFine = 0,
  kStrained = 1,  // some writes are late: it keeps its leaderships, and gets none from a slow node
  kSlow = 2,      // writes are late for much of the time
  kHung = 3,      // a write has not ended for seconds
};

}  // namespace cairn::server
