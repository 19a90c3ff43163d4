// Pure functions that update a range descriptor when the system range orders a move, split or merge, and when the order
// completes (docs/design/replication.md). A range has one order at a time. A split is never replaced, a freeze replaces
// the preparation of a merge, and a move cancels any other order.
#pragma once

#include <span>
#include <utility>
#include <vector>

#include "sharding/range_descriptor.h"

namespace cairn::sharding {

std::vector<NodeId> nodes_of(const Members& members);

// Orders a move to `nodes`, which must be distinct. A node that may already have a replica keeps its replica id. Moving
// to the current members just cancels the pending order.
RangeDescriptor order_move(RangeDescriptor range, std::span<const NodeId> nodes);
// Requires: first_slot < slot <= last_slot.
RangeDescriptor order_split(RangeDescriptor range, uint32_t slot, RangeId right, std::string key = {});
// Changes the range's fenced key prefixes, by a move that keeps all members. Requires: the range has no pending order.
RangeDescriptor order_fences(RangeDescriptor range, std::vector<std::string> prefixes);
RangeDescriptor order_prepare_merge(RangeDescriptor range, RangeId neighbour);
RangeDescriptor order_freeze(RangeDescriptor range, RangeId neighbour);

RangeDescriptor after_move(RangeDescriptor range);
// Returns both halves, of which the left keeps the id. `index` and `term` identify the log entry of the split.
std::pair<RangeDescriptor, RangeDescriptor> after_split(RangeDescriptor range, LogIndex index = {}, Term term = {});
// Requires: both ranges are frozen and on the same nodes, and `index` is above every entry that wrote to either.
RangeDescriptor after_merge(const RangeDescriptor& left, const RangeDescriptor& right, RangeId id, LogIndex index,
                            Term term);

}  // namespace cairn::sharding
