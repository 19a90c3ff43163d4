// What a follower needs for a linearizable read.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "base/types.h"

namespace cairn::server {

// Everything acknowledged before it was given is in the log up to `index`.
struct ReadIndex {
  LogIndex index;
  uint64_t time_ms = 0;  // by which the leader judges expiry
  std::string encode() const;
  static std::optional<ReadIndex> decode(std::string_view bytes);
};

}  // namespace cairn::server
