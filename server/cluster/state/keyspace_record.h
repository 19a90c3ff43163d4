// The row of a keyspace in the system range (docs/internals/formats/system-range.md).
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "base/types.h"
#include "consensus/protocol.h"
#include "server/commands/rows/size_limit.h"
#include "server/replica/commit/ack_gate.h"
#include "sharding/rebalancing.h"

namespace cairn::storage {
enum class StrategyKind : uint8_t;
enum class Compression : uint8_t;
}  // namespace cairn::storage

namespace cairn::server {

enum class Sharding : uint8_t { kHash, kWhole, kRange, kCompound };
std::string_view to_string(Sharding sharding);

// The keys with this prefix belong to the keyspace that has the rule.
struct PrefixRule {
  // A rule moves to its next state when a search finds no key with its prefix in `from`. It is dropped if the search
  // finds one.
  enum class State : uint8_t {
    kAsked,
    kFenced,  // The ranges of the old keyspace, `from`, have been told to refuse keys with the prefix.
    kActive,
  };
  std::string prefix;
  KeyspaceId from = {};  // The keyspace to which these keys belonged before.
  State state = State::kAsked;
  // A rule from before kRuleUpkeepLevel has promised that FLUSHDB and the users of `from` do not reach its keys. That
  // holds until the operator confirms the rule.
  bool is_confirmed = false;
  bool active() const { return state == State::kActive; }
  friend bool operator==(const PrefixRule&, const PrefixRule&) = default;
};

// How a keyspace is replicated (docs/using/consistency.md#choose-a-protocol).
struct Replication {
  consensus::Protocol protocol = consensus::Protocol::kRaft;
  std::optional<AckGate> gate = std::nullopt;
  uint32_t read_quorum = 0, write_quorum = 0;  // 0: a majority
  bool sloppy = false;
  bool siblings = false;
  friend bool operator==(const Replication&, const Replication&) = default;
};
// The name of the keyspace's durability setting. The default, `quorum`, is shown as "always", its name in the first
// version.
inline std::string_view durability_name(const Replication& chosen) {
  return chosen.gate ? to_string(chosen.gate->mode) : "always";
}

// The settings that the owner of a keyspace has chosen. For the others, each node's configuration decides.
struct KeyspaceRecord {
  std::optional<storage::StrategyKind> strategy;
  std::optional<storage::Compression> compression = std::nullopt;
  std::optional<sharding::Rebalancing> rebalancing = std::nullopt;
  uint32_t replication_factor = 0;  // 0: the factor with which the cluster was created.

  // The row of the keyspace `default` leaves name, number, sharding, ranges and rules unset.
  std::string name = {};
  uint32_t number = 0;  // The number by which SELECT chooses the keyspace. 0: it has none.
  Sharding sharding = Sharding::kHash;
  uint32_t ranges = 0;  // The number of ranges with which the keyspace was created.
  std::vector<PrefixRule> rules = {};

  Replication replication = {};

  // The time window of the compaction strategy twcs. 0: it follows from the retention, or is a day.
  uint64_t window_ms = 0;
  uint64_t retention_ms = 0;  // For how long the samples of time series stay. 0: for ever.

  // The least number of ranges that merges leave. 0: as many as at creation.
  uint32_t ranges_min = 0;

  SizeLimit limit = {};

  // The zones in which its leaders belong, in the order of preference.
  std::vector<std::string> leader_zones = {};

  // The prefixes of rules that it has lost. Its ranges keep refusing their keys. Otherwise a node that has missed the
  // move would write them here, where no other node looks.
  std::vector<std::string> former_prefixes = {};

  std::string encode() const;
  static std::optional<KeyspaceRecord> decode(std::string_view bytes);
  friend bool operator==(const KeyspaceRecord&, const KeyspaceRecord&) = default;
};

}  // namespace cairn::server
