// The ways to replicate a keyspace.
#pragma once

#include <cstdint>
#include <string_view>

namespace cairn::consensus {

enum class Protocol : uint8_t { kRaft };

constexpr std::string_view to_string(Protocol protocol) {
  switch (protocol) {
    case Protocol::kRaft: return "raft";
  }
  return {};
}

}  // namespace cairn::consensus
