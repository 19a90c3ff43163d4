// The durability of a keyspace: the rule for when the leader of a range may answer a write (docs/using/consistency.md,
// "Durability"). The log and the elections are the same in all modes, so a weak mode can lose only the end of the log.
// Pure.
#pragma once

#include <array>
#include <cstdint>
#include <map>
#include <string_view>

#include "base/types.h"
#include "consensus/replicated_log.h"
#include "server/commands/consistency.h"

namespace cairn::server {

enum class Durability : uint8_t { kQuorum, kAll, kSemiSync, kOwnDisk, kMemory };
inline constexpr std::array<std::string_view, 5> kDurabilityNames{"quorum", "all", "semi-sync", "own-disk", "memory"};
constexpr std::string_view to_string(Durability mode) { return kDurabilityNames.at(static_cast<size_t>(mode)); }
// True: in this mode a reply may leave before its write is committed.
constexpr bool is_weak(Durability mode) { return mode >= Durability::kSemiSync; }

struct AckGate {
  static constexpr uint32_t kUsualLimitMs = 2000;
  // For each Durability, the last log entry that has reached it.
  using Reach = std::array<LogIndex, kDurabilityNames.size()>;

  Durability mode = Durability::kQuorum;
  uint32_t followers = 1;  // In kSemiSync, this many followers must have a write in memory.
  uint32_t limit_ms = 0;   // How long a write may wait for its durability. 0: the default of ack_timeout() holds.

  // Returns the durability that a reply waits for. `writes` is false for a command that has only seen a write.
  Durability required_durability(Consistency level, bool writes) const;
  // Returns after how long a write that lacks this durability gets an error. kNever: there is no limit.
  Duration ack_timeout(Durability durability) const;
  // Requires: `core` leads. `in_memory` says how far each follower has the log in memory.
  Reach reached_index_per_durability(const consensus::ReplicatedLog& core,
                                     const std::map<NodeId, LogIndex>& in_memory) const;
  friend bool operator==(const AckGate&, const AckGate&) = default;
};

}  // namespace cairn::server
