// Describes a cut, a consistent snapshot of the whole cluster: where it lies in the log of each range, and which nodes
// hold the rows (docs/design/backups.md#consistent-snapshots). Pure.
#pragma once

#include <algorithm>
#include <optional>
#include <string>
#include <vector>

#include "server/cluster/backups/keyspace_gap.h"
#include "sharding/range_descriptor.h"

namespace cairn::server {

// One range in a cut, which is a consistent snapshot of the whole cluster.
struct CutPart {
  sharding::RangeDescriptor range;  // The bounds and members that the range had when the snapshot was taken.
  // The index of the log entry at which the snapshot was taken. 0 in a convergent range, which has no common log.
  LogIndex mark;
  // The nodes that may have a snapshot of the range. If the range has a leader, that comes first and one node is
  // enough, though a follower may lack the snapshot. In a convergent range the rows of all these nodes have to be
  // merged.
  std::vector<NodeId> holders;
  // A key move was copying the keys with these prefixes into the range's first database. The snapshot has them in their
  // source, so whoever reads the range skips them.
  std::vector<std::string> left_out = {};

  bool convergent() const { return mark.value == 0; }
};

// What a snapshot has to contain. Keyspaces are given by their numbers.
struct CutScope {
  enum class Gaps : uint8_t {
    kNone,            // Every range is needed, and enough eventually consistent replicas to overlap its write quorums.
    kAbsentReplicas,  // Every range is needed, but one replica of an eventually consistent range is enough.
    kAny,             // Unavailable ranges are left out too.
  };
  Gaps allowed_gaps = Gaps::kNone;
  // A restore is going to delete the keys of these keyspaces, so they must have no gap, whatever is allowed elsewhere.
  std::vector<uint64_t> replaced = {};
  std::vector<uint64_t> only = {};  // If this is not empty, no other keyspace takes part.
  // A key move asks for only this keyspace. It may share its number with another one.
  std::optional<KeyspaceId> of_key_move = {};

  bool includes(KeyspaceId keyspace, uint64_t database) const {
    return of_key_move ? keyspace == *of_key_move : only.empty() || std::ranges::count(only, database) != 0;
  }
  bool is_replaced(uint64_t database) const { return std::ranges::count(replaced, database) != 0; }
  bool may_omit_ranges_of(uint64_t database) const { return allowed_gaps == Gaps::kAny && !is_replaced(database); }
};

struct Cut {
  uint64_t id = 0;
  uint64_t wall_ms = 0;        // Keys that have expired by this time are not part of the snapshot.
  std::vector<CutPart> parts;  // The system range comes first. The ranges of each keyspace follow in their order.
  std::vector<KeyspaceGap> gaps = {};  // encode() leaves these out. A manifest stores them separately.

  // Says which replicas the snapshot lacks in eventually consistent keyspaces without a gap, or returns an empty
  // string. If `databases` is not empty, only their ranges count.
  std::string describe_absent_replicas(const std::vector<uint64_t>& databases = {}) const;

  std::string encode() const;
  static std::optional<Cut> decode(std::string_view bytes);
};

}  // namespace cairn::server
