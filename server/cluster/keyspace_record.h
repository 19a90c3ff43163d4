// The row of a keyspace in the system range (docs/formats/system-range.md).
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "base/types.h"
#include "sharding/rebalancing.h"
#include "storage/compaction/options.h"
#include "storage/rows/compression.h"

namespace cairn::server {

enum class Sharding : uint8_t { kHash, kWhole, kRange };
std::string_view to_string(Sharding sharding);

// The keys with this prefix belong to the keyspace that has the rule.
struct PrefixRule {
  // It goes on when a search has found no such key in `from`, and is dropped when it has found one.
  enum class State : uint8_t {
    kAsked,
    kFenced,  // the ranges of `from` refuse these keys
    kActive,
  };
  std::string prefix;
  KeyspaceId from = {};  // had them before
  State state = State::kAsked;
  bool active() const { return state == State::kActive; }
  friend bool operator==(const PrefixRule&, const PrefixRule&) = default;
};

// What the owner of a keyspace has chosen; what it has not, each node's configuration says.
struct KeyspaceRecord {
  std::optional<storage::StrategyKind> strategy;
  std::optional<storage::Compression> compression = std::nullopt;
  std::optional<sharding::Rebalancing> rebalancing = std::nullopt;
  uint32_t replication_factor = 0;  // 0: as the cluster was created

  // The row of `default` has none of these.
  std::string name = {};
  uint32_t number = 0;  // 0: SELECT cannot choose it
  Sharding sharding = Sharding::kHash;
  uint32_t ranges = 0;  // at its creation
  std::vector<PrefixRule> rules = {};

  std::string encode() const;
  static std::optional<KeyspaceRecord> decode(std::string_view bytes);
  friend bool operator==(const KeyspaceRecord&, const KeyspaceRecord&) = default;
};

}  // namespace cairn::server
