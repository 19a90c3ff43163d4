// Unions, intersections and differences of sets and sorted sets. Their work grows with the members that they read.
#pragma once

#include <deque>
#include <functional>
#include <span>

#include "server/commands/collection/collection.h"

namespace cairn::server {

enum class Algebra : uint8_t { kUnion, kIntersection, kDifference };

// The value that one of the combined collections has for a member.
struct SourceValue {
  size_t source = 0;
  std::string_view value;
};
// The visitor gets each member of the result once, with the sources that have it, which it may reorder. It returns
// false to stop.
using CombinedVisit = std::function<bool(std::string_view member, std::span<SourceValue> values)>;

void visit_set_operation_result(Algebra algebra, std::deque<Collection>& sources, const CombinedVisit& visit);

}  // namespace cairn::server
