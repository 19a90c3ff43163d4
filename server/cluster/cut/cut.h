// One moment of the whole cluster (docs/internals/decisions/cut.md). Pure.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "sharding/range_descriptor.h"

namespace cairn::server {

struct CutPart {
  sharding::RangeDescriptor range;  // as of the mark
  LogIndex mark;                    // 0 in a convergent range
  // With a mark, any one of them will do. The leader comes first; another one may have been away, and lack it.
  // In a convergent range each has rows of its own, and all of them are to be merged.
  std::vector<NodeId> holders;

  bool convergent() const { return mark.value == 0; }
};

struct Cut {
  uint64_t id = 0;
  uint64_t wall_ms = 0;        // keys that are due by then are not part of it
  std::vector<CutPart> parts;  // group 0, then the ranges of each keyspace in their order

  std::string encode() const;
  static std::optional<Cut> decode(std::string_view bytes);
};

}  // namespace cairn::server
