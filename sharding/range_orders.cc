#include "sharding/range_orders.h"

#include <algorithm>

#include "sharding/key_encoding.h"

namespace cairn::sharding {
namespace {
RangeOrder& start_new_range_order(RangeDescriptor& range, RangeOrder::Kind kind) {
  ++range.serial;
  for (const auto& [node, replica] : range.members) range.last_replica = std::max(range.last_replica, replica);
  range.order.fences = std::exchange(range.order, {}).fences;
  range.order.kind = kind;
  return range.order;
}
}  // namespace

std::vector<NodeId> nodes_of(const Members& members) {
  std::vector<NodeId> nodes;
  nodes.reserve(members.size());
  for (const auto& [node, replica] : members) nodes.push_back(node);
  return nodes;
}

RangeDescriptor order_move(RangeDescriptor range, std::span<const NodeId> nodes) {
  RangeOrder& order = start_new_range_order(range, RangeOrder::Kind::kMove);
  for (const NodeId node : nodes) {
    if (range.replica_on(node).value == 0) {
      range.last_replica = range.last_replica.next();
      range.joining.emplace_back(node, range.last_replica);
    }
    order.members.emplace_back(node, range.replica_on(node));
  }
  std::ranges::sort(range.joining);
  std::ranges::sort(order.members);
  return range;
}

RangeDescriptor order_fences(RangeDescriptor range, std::vector<std::string> prefixes) {
  RangeOrder& order = start_new_range_order(range, RangeOrder::Kind::kMove);
  order.members = range.members;
  order.fences = true;
  range.fenced = std::move(prefixes);
  return range;
}

RangeDescriptor order_split(RangeDescriptor range, uint32_t slot, RangeId right, std::string key) {
  RangeOrder& order = start_new_range_order(range, RangeOrder::Kind::kSplit);
  order.slot = slot;
  order.key = std::move(key);
  order.other = right;
  return range;
}

RangeDescriptor order_prepare_merge(RangeDescriptor range, RangeId neighbour) {
  start_new_range_order(range, RangeOrder::Kind::kPrepareMerge).other = neighbour;
  return range;
}

RangeDescriptor order_freeze(RangeDescriptor range, RangeId neighbour) {
  start_new_range_order(range, RangeOrder::Kind::kFreeze).other = neighbour;
  return range;
}

RangeDescriptor after_move(RangeDescriptor range) {
  const Members& members = range.order.members;
  if (std::ranges::find(members, range.preferred, &Members::value_type::first) == members.end()) {
    range.preferred = std::ranges::max(members, {}, &Members::value_type::second).first;  // the newest one
  }
  range.members = std::move(range.order.members);
  range.joining.clear();
  range.order = {};
  return range;
}

std::pair<RangeDescriptor, RangeDescriptor> after_split(RangeDescriptor range, LogIndex index, Term term) {
  const RangeOrder order = std::exchange(range.order, {});
  ++range.generation;
  range.made_from.clear();
  RangeDescriptor right = range;
  if (is_ordered(range.keyspace_id)) {
    range.end_key = right.start_key = key_bound(range.keyspace_id, order.key);
  } else {
    range.last_slot = order.slot - 1;
    right.first_slot = order.slot;
    range.end_key = right.start_key = slot_bound(range.keyspace_id, order.slot);
  }
  right.id = order.other;
  right.serial = 0;
  right.begins_at = index;
  right.begins_term = term;
  return {std::move(range), std::move(right)};
}

RangeDescriptor after_merge(const RangeDescriptor& left, const RangeDescriptor& right, RangeId id, LogIndex index,
                            Term term) {
  RangeDescriptor merged = left;
  merged.id = id;
  merged.last_slot = right.last_slot;
  merged.end_key = right.end_key;
  merged.generation = std::max(left.generation, right.generation) + 1;
  merged.serial = 0;
  merged.order = {};
  merged.begins_at = index;
  merged.begins_term = term;
  merged.made_from = {{left.id, left.serial}, {right.id, right.serial}};
  return merged;
}

}  // namespace cairn::sharding
