// Ordered and compound keyspaces: their rows, bounds and maps.
#include <algorithm>
#include <catch2/catch.hpp>

#include "sharding/key_encoding.h"
#include "sharding/range_map.h"
#include "sharding/range_orders.h"
#include "sharding/slot.h"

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

TEST_CASE("the rows of one tag lie in the order of their keys, within their slot") {
  constexpr KeyspaceId kTagged{kCompoundKeyspace | 3};
  for (const std::string& tag : {"7"s, "a{b"s, "\0"s}) {
    const std::string braced = "{" + tag + "}";
    const uint16_t slot = key_slot(braced);
    CHECK(slot_bound(kTagged, slot) < tag_bound(kTagged, tag, ""));
    CHECK(tag_end(kTagged, tag) <= slot_bound(kTagged, slot + 1U));
    std::vector<std::string> keys;
    for (const std::string& part : awkward_keys()) keys.insert(keys.end(), {part + braced, braced + part});
    for (const std::string& key : keys) {
      std::string meta, element;
      append_meta_key(meta, kTagged, slot, key);
      append_element_key(element, kTagged, slot, key, 1, "field");
      CHECK(hash_tag(key) == tag);
      CHECK(decode_row_key(element).value_or(DecodedKey()).slot == slot);
      CHECK(key_of_bound(element) == key);
      CHECK(meta.starts_with(tag_bound(kTagged, tag, "")));
      CHECK(meta < tag_end(kTagged, tag));
      for (const std::string& other : keys) {
        CHECK((meta < tag_bound(kTagged, tag, other)) == (key < other));
        CHECK((element < tag_bound(kTagged, tag, other)) == (key < other));
      }
    }
  }
  // Other tests take these two for tags that collide.
  CHECK(tag_bound(kTagged, "23212703", "") == tag_bound(kTagged, "27308578", ""));
  CHECK(key_hash(kTagged, "{}a") == key_hash({3}, "{}a"));
  CHECK(key_hash(kTagged, "{7}a") != key_hash({3}, "{7}a"));
  CHECK_FALSE(key_of_bound(slot_bound(kTagged, 5)));
}

TEST_CASE("a keyspace's id says whether it is ordered or compound") {
  for (const uint32_t rest : {1U, kWholeKeyspace - 1}) {
    for (const uint32_t bits : {0U, kWholeKeyspace, kOrderedKeyspace, kCompoundKeyspace}) {
      CHECK(is_ordered({bits | rest}) == (bits == kOrderedKeyspace));
      CHECK(is_compound({bits | rest}) == (bits == kCompoundKeyspace));
      CHECK_FALSE(is_compound({kDatabaseOfDefault | bits | rest}));
    }
  }
}

TEST_CASE("a map finds the ranges of an ordered keyspace by key, and the newer of two that overlap") {
  const RangeDescriptor first = make_ordered_range({1}, "sorted", kSorted, {{{1}, {1}}});
  const auto [left, right] = after_split(order_split(first, 0, {2}, "a\0"s));
  const std::array<const RangeDescriptor*, 1> newer{&right};
  const RangeMap half({{first.id, first}}, newer), both({{left.id, left}, {right.id, right}});
  CHECK_FALSE(half.covers(kSorted));
  CHECK(both.covers(kSorted));
  CHECK(!half.locate({kSorted, 0}, "a"));
  for (const std::string& key : awkward_keys()) {
    CHECK(both.locate({kSorted, 9}, key) == (key <= "a" ? left.id : right.id));
    CHECK(left.holds(9, key) == (key <= "a"));
  }
  CHECK(both.span_behind(left)->range == right.id);
  CHECK(both.span_behind(right) == nullptr);
  CHECK(both.span_below(kSorted, right.start_key)->range == left.id);
  CHECK(both.changed_since(RangeMap({{first.id, first}})) == std::vector{first.id});
  CHECK(bounds_text(right) == R"(keys from "a\x00" on)");
}

TEST_CASE("a range descriptor round-trips with its split key and its fences") {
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
