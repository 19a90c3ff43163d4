#include "server/cluster/planner/range_change_orders.h"

#include <fmt/format.h>

#include <algorithm>

#include "server/cluster/planner/jobs.h"
#include "sharding/range_orders.h"

namespace cairn::server {

using sharding::nodes_of;
using sharding::RangeDescriptor;

std::string comma_separated_node_ids(const std::vector<NodeId>& nodes) {
  std::string text;
  for (const NodeId node : nodes) text += fmt::format("{}{}", text.empty() ? "" : ", ", node.value);
  return text;
}

sharding::Decision RangeChangeOrders::record_decision(std::string what, const std::string& why) {
  change.events.push_back(why.empty() ? std::move(what) : what + ": " + why);
  return {facts_.wall_ms, by_operator_, change.events.back()};
}

// A merged range gets a higher id than the two that it replaces, so their ids are not reused.
RangeId RangeChangeOrders::allocate_range_id() {
  const Directory& directory = *facts_.directory;
  last_id_ = std::max({last_id_, directory.ranges().rbegin()->first, directory.cluster()->last_range});
  for (const RangeId range : directory.with_orders())
    last_id_ = std::max(last_id_, directory.find_range(range)->order.other);
  return last_id_ = last_id_.next();
}

void RangeChangeOrders::plan_replica_move(const RangeDescriptor& row, const std::vector<NodeId>& nodes,
                                          const std::string& why) {
  RangeDescriptor next = sharding::order_move(row, nodes);
  const std::string before = comma_separated_node_ids(nodes_of(row.members)),
                    after = comma_separated_node_ids(nodes_of(next.order.members));
  const Directory& directory = *facts_.directory;
  const bool replaces = directory.with_orders().contains(row.id);
  next.decision = record_decision(
      before == after ? fmt::format("range {} stays on nodes {}", row.id.value, before)
                      : fmt::format("range {} moves from nodes {} to {}", row.id.value, before, after),
      replaces ? why + cancelled_job_suffix(job_id(row.id, directory.find_range(row.id)->serial)) : why);
  put(std::move(next));
}

void RangeChangeOrders::plan_split(const RangeDescriptor& row, uint32_t slot, const std::string& key,
                                   const std::string& why) {
  RangeDescriptor next = sharding::order_split(row, slot, allocate_range_id(), key);
  next.decision =
      record_decision(fmt::format("range {} gives {} to the new range {}", row.id.value,
                                  sharding::bounds_text(sharding::after_split(next).second), next.order.other.value),
                      why);
  put(std::move(next));
}

void RangeChangeOrders::order_keyspace_rules_update(const RangeDescriptor& row,
                                                    const std::vector<std::string>& prefixes) {
  RangeDescriptor next = sharding::order_fences(row, prefixes);
  const KnownIndexes& indexes = facts_.directory->indexes(row.keyspace_id);
  next.index_version = indexes.record.version;
  next.indexes = indexes.catalog_bytes;
  next.feed = facts_.directory->feed(row.keyspace_id);
  next.number = facts_.directory->keyspace(row.keyspace_id).number;
  const std::string_view what = row.fenced != prefixes      ? "the prefix rules"
                                : row.feed != next.feed     ? "its feed"
                                : row.number != next.number ? "its number"
                                                            : "its indexes";
  // Keep the mark of a recent operator decision, so that the planner does not undo that decision.
  const bool pinned =
      row.decision.by_operator && facts_.wall_ms < row.decision.time_ms + facts_.settings->settle_time / kMillisecond;
  next.decision = {facts_.wall_ms, pinned, fmt::format("the ranges of {} follow {}", row.keyspace, what)};
  put(std::move(next));
}

void RangeChangeOrders::plan_merge(const RangeDescriptor& left, const RangeDescriptor& right, const std::string& why) {
  const std::vector<NodeId> nodes = nodes_of(left.members);
  RangeDescriptor decided = right;
  decided.decision = record_decision(
      fmt::format("ranges {} and {} merge on nodes {}", left.id.value, right.id.value, comma_separated_node_ids(nodes)),
      why);
  if (nodes_of(right.members) == nodes) return plan_merge_prepare_or_freeze(left, decided);
  decided = sharding::order_move(std::move(decided), nodes);
  decided.order.other = left.id;
  put(std::move(decided));
}

void RangeChangeOrders::plan_merge_prepare_or_freeze(const RangeDescriptor& left, const RangeDescriptor& right) {
  const bool freezes = left.order.kind == sharding::RangeOrder::Kind::kPrepareMerge;
  const auto order = freezes ? &sharding::order_freeze : &sharding::order_prepare_merge;
  RangeDescriptor next_left = order(left, right.id);
  next_left.decision = right.decision;
  put(std::move(next_left));
  put(order(right, left.id));
}

void RangeChangeOrders::set_preferred_leader(const RangeDescriptor& row, NodeId node, const std::string& why) {
  RangeDescriptor next = row;
  next.preferred = node;
  const std::string_view role = consensus::is_convergent(row.keyspace_id) ? "is asked first for" : "leads";
  next.decision = record_decision(fmt::format("node {} {} range {}", node.value, role, row.id.value), why);
  put(std::move(next));
}

}  // namespace cairn::server
