// When the leader of a range may answer a write (docs/using/consistency.md, "Durability"). The log and the elections
// are the same in all modes, so a weak mode can lose only the end of the log. Pure.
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
constexpr bool is_weak(Durability mode) { return mode >= Durability::kSemiSync; }  // a reply may precede the commit

struct AckGate {
  static constexpr uint32_t kUsualLimitMs = 2000;
  // How far the log has come in each mode.
  using Reach = std::array<LogIndex, kDurabilityNames.size()>;

  Durability mode = Durability::kQuorum;
  uint32_t followers = 1;  // kSemiSync: that have the write in memory
  uint32_t limit_ms = 0;   // 0: not chosen

  // What a reply waits for. `writes` false: it has only seen a write.
  Durability mode_for(Consistency level, bool writes) const;
  Duration limit(Durability of) const;  // then the reply says that it was not reached; kNever: there is none
  // `core` leads. `in_memory`: what followers have said.
  Reach reach(const consensus::ReplicatedLog& core, const std::map<NodeId, LogIndex>& in_memory) const;
  friend bool operator==(const AckGate&, const AckGate&) = default;
};

}  // namespace cairn::server
