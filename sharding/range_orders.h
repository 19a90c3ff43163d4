// How an order changes the descriptor of a range: when group 0 gives it, and when it is carried out
// (docs/design/replication.md). Pure. A range has one order at a time. A split is never replaced. A freeze replaces the
// preparation of a merge, and a move takes any other order back.
#pragma once

#include <span>
#include <utility>
#include <vector>

#include "sharding/range_descriptor.h"

namespace cairn::sharding {

std::vector<NodeId> nodes_of(const Members& members);

// `nodes`: different ones. A node that may have a replica keeps its id. A move to the present members takes another
// order back.
RangeDescriptor order_move(RangeDescriptor range, std::span<const NodeId> nodes);
// Requires: first_slot < slot <= last_slot.
RangeDescriptor order_split(RangeDescriptor range, uint32_t slot, RangeId right, std::string key = {});
// A move that changes no member, and brings the range other fences. Requires: it has no order.
RangeDescriptor order_fences(RangeDescriptor range, std::vector<std::string> prefixes);
RangeDescriptor order_prepare_merge(RangeDescriptor range, RangeId neighbour);
RangeDescriptor order_freeze(RangeDescriptor range, RangeId neighbour);

RangeDescriptor after_move(RangeDescriptor range);
// The left half keeps the id. (`index`, `term`): of the entry that splits.
std::pair<RangeDescriptor, RangeDescriptor> after_split(RangeDescriptor range, LogIndex index = {}, Term term = {});
// Requires: both are frozen, on the same nodes. `index`: above all entries that have written their rows.
RangeDescriptor after_merge(const RangeDescriptor& left, const RangeDescriptor& right, RangeId id, LogIndex index,
                            Term term);

}  // namespace cairn::sharding
