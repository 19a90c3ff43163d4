#include "sharding/range_orders.h"

#include <array>
#include <catch2/catch.hpp>

#include "sharding/range_map.h"

using namespace cairn;
using namespace cairn::sharding;

namespace {
RangeDescriptor first_range() {
  return make_slot_range({1}, "default", {}, 0, 16'383, {{{1}, {1}}, {{2}, {2}}, {{3}, {3}}});
}

std::string stored_form(const RangeDescriptor& range) {
  std::string out;
  encode(out, range);
  return out;
}
}  // namespace

TEST_CASE("a range descriptor uses its first format until it holds a pending change") {
  CHECK(stored_form(first_range()).front() == 1);
  RangeDescriptor ordered = order_split(first_range(), 100, {2});
  ordered.decision = {5, true, "why"};
  const std::string bytes = stored_form(ordered);
  CHECK(bytes.front() == 2);
  CHECK(decode_range_descriptor(bytes) == ordered);
  for (size_t size = 0; size < bytes.size(); ++size) CHECK(!decode_range_descriptor(bytes.substr(0, size)));
  ordered.order.slot = 0;
  CHECK(!decode_range_descriptor(stored_form(ordered)));
}

TEST_CASE("a replica counts as removed only when its range has carried the move out") {
  const RangeDescriptor moving = order_move(first_range(), std::vector<NodeId>{{2}, {3}, {4}});
  CHECK(moving.replica_on({4}) == ReplicaId{4});
  CHECK(!moving.has_removed({1}, {1}));
  const RangeDescriptor back = order_move(moving, nodes_of(moving.members));
  CHECK(!back.has_removed({4}, {4}));
  CHECK(after_move(back).has_removed({4}, {4}));

  const RangeDescriptor moved = after_move(moving);
  CHECK(moved.has_removed({1}, {1}));
  CHECK(moved.preferred == NodeId{4});
  const RangeDescriptor returning = order_move(moved, std::vector<NodeId>{{1}, {2}, {3}});
  CHECK(returning.replica_on({1}) == ReplicaId{5});
  CHECK(returning.has_removed({1}, {1}));
  CHECK(!moved.has_removed({1}, {5}));  // an old row knows nothing of it
}

TEST_CASE("split and merged ranges cover all slots, and the range map prefers newer generations") {
  const auto [left, right] = after_split(order_split(first_range(), 100, {2}), {7}, {3});
  CHECK((left.last_slot == 99 && right.first_slot == 100 && left.end_key == right.start_key));
  CHECK((!right.is_first() && right.begins_at == LogIndex{7}));

  const RangeMap rows({{RangeId{1}, first_range()}});
  const std::array<const RangeDescriptor*, 1> only_left{&left};
  const RangeMap in_part({{RangeId{1}, first_range()}}, only_left);
  CHECK(in_part.locate({{}, 99}) == RangeId{1});
  CHECK(!in_part.locate({{}, 100}));
  CHECK(!in_part.covers({}));
  CHECK(in_part.changed_since(rows) == std::vector<RangeId>{{1}});

  const RangeDescriptor merged = after_merge(order_freeze(left, right.id), order_freeze(right, left.id), {3}, {9}, {4});
  const RangeMap whole({{merged.id, merged}}, only_left);
  CHECK((whole.covers({}) && whole.locate({{}, 0}) == RangeId{3} && !whole.has({1})));
  CHECK((merged.start_key == first_range().start_key && merged.end_key == first_range().end_key));
}
