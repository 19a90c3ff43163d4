// Describes a cut, a consistent snapshot of the whole cluster: where it lies in the log of each range, and which nodes
// hold the rows (docs/internals/decisions/cut.md). Pure.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "sharding/range_descriptor.h"

namespace cairn::server {

// One range of a cut.
struct CutPart {
  sharding::RangeDescriptor range;  // The bounds and members of the range at the mark.
  LogIndex mark;                    // The log entry at which the range was cut. 0 in a convergent range.
  // The nodes that may have an image of the range. With a mark, one holder is enough: the leader comes first, and
  // another one may lack the image. In a convergent range the rows of all holders have to be merged.
  std::vector<NodeId> holders;

  bool convergent() const { return mark.value == 0; }
};

struct Cut {
  uint64_t id = 0;
  uint64_t wall_ms = 0;        // Keys that have expired by this time are not part of the cut.
  std::vector<CutPart> parts;  // Group 0 comes first. The ranges of each keyspace follow in their order.

  std::string encode() const;
  static std::optional<Cut> decode(std::string_view bytes);
};

}  // namespace cairn::server
