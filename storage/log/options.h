// What a shared log is opened with.
#pragma once

#include <cstdint>

namespace cairn::storage {

struct SharedLogOptions {
  uint64_t first_segment_bytes = 4u << 20;  // written with zeros before use while the node starts
  // The size limit of later segments, which are preallocated in the background. See segment_sizes.h.
  uint64_t segment_bytes = 16u << 20;
  uint64_t batch_bytes_max = 4u << 20;  // a fuller batch is split over several durable writes
  uint32_t recycled_segments_max = 4;
};

}  // namespace cairn::storage
