// The ways to replicate a keyspace (docs/using/consistency.md#choose-a-protocol).
#pragma once

#include <array>
#include <cstdint>
#include <string_view>

#include "base/key_place.h"

namespace cairn::consensus {

enum class Protocol : uint8_t { kRaft, kMultiPaxos, kZab, kQuorum, kSites };
inline constexpr std::array<std::string_view, 5> kProtocolNames{"raft", "multipaxos", "zab", "quorum", "sites"};

constexpr std::string_view to_string(Protocol protocol) { return kProtocolNames.at(static_cast<size_t>(protocol)); }

// The protocol is encoded in the keyspace id, because replicas start before their node has read the system range.
constexpr Protocol protocol_of(KeyspaceId keyspace) {
  if ((keyspace.value & kDatabaseOfDefault) != 0) return Protocol::kRaft;
  return static_cast<Protocol>(keyspace.value % kWholeKeyspace / kProtocolUnit);
}

// The replicas of a range share no log. Each takes writes, and they merge what they have.
constexpr bool is_convergent(Protocol protocol) { return protocol >= Protocol::kQuorum; }
constexpr bool is_convergent(KeyspaceId keyspace) { return is_convergent(protocol_of(keyspace)); }

}  // namespace cairn::consensus
