// The ways to replicate a keyspace.
#pragma once

#include <cstdint>
#include <string_view>

namespace cairn::consensus {

enum class Protocol : uint8_t { kRaft, kMultiPaxos, kZab };

constexpr std::string_view to_string(Protocol protocol) {
  switch (protocol) {
    case Protocol::kRaft: return "raft";
    case Protocol::kMultiPaxos: return "multipaxos";
    case Protocol::kZab: return "zab";
  }
  return {};
}

}  // namespace cairn::consensus
