// What a snapshot or a backup lacks because nodes were down (docs/design/backups.md#incomplete-snapshots). Pure.
#pragma once

#include <cstdint>
#include <span>
#include <string>
#include <vector>

#include "base/types.h"

namespace cairn {
template <class Io>
void fields(Io& io, KeyspaceId& id) {
  io(id.value);
}
}  // namespace cairn

namespace cairn::server {

// What is missing of one keyspace. At least one of the two lists is not empty.
struct KeyspaceGap {
  KeyspaceId keyspace;
  std::string name = {};
  std::vector<RangeId> missing_ranges = {};  // All keys of these ranges are missing.
  // These replicas of eventually consistent ranges are missing, and may have acknowledged writes without the others.
  std::vector<NodeId> absent_nodes = {};
  bool awaits_node = false;  // A node with a replica was unreachable, so its return may close the gap.
};

// Whether keys are certainly missing, and not only possibly some recent writes.
bool lacks_ranges(std::span<const KeyspaceGap> gaps);
// Returns a text of bounded length such as "keyspace carts may lack writes that only node 3 has". Empty: no gaps.
std::string describe_gaps(std::span<const KeyspaceGap> gaps);
// Returns "is complete", or "is incomplete" or "may be incomplete" with the reason.
std::string describe_completeness(std::span<const KeyspaceGap> gaps);

template <class Io>
void fields(Io& io, KeyspaceGap& gap) {
  io(gap.keyspace, gap.name, gap.missing_ranges, gap.absent_nodes, gap.awaits_node);
}

}  // namespace cairn::server
