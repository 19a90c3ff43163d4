// What a follower needs for a linearizable read.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "base/types.h"

namespace cairn::server {

// The leader's answer to a follower: every write that a client or a transaction has seen before this answer is in the
// log up to `index`.
struct ReadIndex {
  // No follower gets so far, so it passes the read on. It stands for a write that has no index yet.
  static constexpr LogIndex kUnreachable{UINT64_MAX};

  LogIndex index;
  uint64_t time_ms = 0;  // The time by which the leader decides what has expired.
  std::string encode() const;
  static std::optional<ReadIndex> decode(std::string_view bytes);
};

}  // namespace cairn::server
