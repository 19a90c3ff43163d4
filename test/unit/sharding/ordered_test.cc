// Ordered keyspaces: their rows, bounds and maps.
#include <algorithm>
#include <catch2/catch.hpp>

#include "sharding/range_map.h"
#include "sharding/range_orders.h"

namespace cairn::sharding {
namespace {
using namespace std::string_literals;
constexpr KeyspaceId kSorted{kOrderedKeyspace | 3};

std::vector<std::string> awkward_keys() {
  return {""s, "\0"s, "\0\0"s, "\0\1"s, "\0\xff"s, "\1"s, "a"s, "a\0"s, "ab"s, "\xff"s};
}

TEST_CASE("the rows of an ordered keyspace lie in the order of their keys, and no bound cuts a key") {
  for (const std::string& key : awkward_keys()) {
    std::string meta, element;
    append_meta_key(meta, kSorted, 7, key);
    append_element_key(element, kSorted, 7, key, 1, "field");
    CHECK(decode_row_key(element).value_or(DecodedKey()).user_key == key);
    CHECK(meta_row_behind(element) == meta);
    CHECK(key_of_bound(element) == key);
    CHECK(key_of_bound(key_bound(kSorted, key)) == key);
    CHECK(meta < ordered_end(kSorted));
    for (const std::string& other : awkward_keys()) {
      CHECK((meta < key_bound(kSorted, other)) == (key < other));
      CHECK((element < key_bound(kSorted, other)) == (key < other));
    }
  }
  CHECK_FALSE(key_of_bound(ordered_end(kSorted)));
}

TEST_CASE("a map finds the ranges of an ordered keyspace by key, and the newer of two that overlap") {
  const RangeDescriptor first = make_ordered_range({1}, "sorted", kSorted, {{{1}, {1}}});
  const auto [left, right] = after_split(order_split(first, 0, {2}, "a\0"s));
  const std::array<const RangeDescriptor*, 1> newer{&right};
  const RangeMap half({{first.id, first}}, newer), both({{left.id, left}, {right.id, right}});
  CHECK_FALSE(half.covers(kSorted));
  CHECK(both.covers(kSorted));
  CHECK(half.find({kSorted, 0}, "a") == RangeId{});
  for (const std::string& key : awkward_keys()) {
    CHECK(both.find({kSorted, 9}, key) == (key <= "a" ? left.id : right.id));
    CHECK(left.holds(9, key) == (key <= "a"));
  }
  CHECK(both.span_behind(left)->range == right.id);
  CHECK(both.span_behind(right) == nullptr);
  CHECK(both.span_below(kSorted, right.start_key)->range == left.id);
  CHECK(both.changed_since(RangeMap({{first.id, first}})) == std::vector{first.id});
  CHECK(bounds_text(right) == R"(keys from "a\x00" on)");
}

TEST_CASE("a descriptor keeps the key of its split and its fences") {
  RangeDescriptor range = make_ordered_range({1}, "sorted", kSorted, {{{1}, {1}}});
  range.number = 5;
  range = order_split(order_fences(range, {"a", "b"}), 0, {2}, "m");
  CHECK(range.order.fences);  // the order that brought them was not carried out
  std::string bytes;
  encode(bytes, range);
  CHECK(decode_range_descriptor(bytes) == range);
  range.order.key.clear();
  encode(bytes = {}, range);
  CHECK_FALSE(decode_range_descriptor(bytes));
}

}  // namespace
}  // namespace cairn::sharding
