// How large the next segment of the log is. Pure.
#pragma once

#include <algorithm>
#include <cstdint>

#include "storage/log/shared_log.h"

namespace cairn::storage {

// A new segment is about as large as the whole live log, so a short log uses little disk and a long one has few files.
// The size doubles from the smallest one, but not beyond 1/64 of the free space.
inline uint64_t next_segment_bytes(const SharedLogOptions& options, uint64_t live_bytes, uint64_t free_bytes) {
  const uint64_t most = std::min(std::max(live_bytes, options.first_segment_bytes), options.segment_bytes);
  uint64_t bytes = std::min(options.first_segment_bytes, options.segment_bytes);
  while (bytes < most && 2 * bytes <= free_bytes / 64) bytes = std::min(2 * bytes, options.segment_bytes);
  return bytes;
}

}  // namespace cairn::storage
