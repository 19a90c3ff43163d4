// The checker of range maps accepts a correct split, and names what is wrong with a broken one.
#include "sharding/range_map_invariants.h"

#include <catch2/catch.hpp>

namespace cairn::sharding {
namespace {

using RecordedRanges = std::map<RangeId, RangeDescriptor>;

// Range 1 keeps the slots up to `last_kept`, and range 2 takes those from `first_given` on.
RecordedRanges ranges_after_split(uint32_t last_kept, uint32_t first_given) {
  RecordedRanges ranges;
  ranges[{1}] = make_slot_range({1}, "default", {}, 0, last_kept, {});
  ranges[{2}] = make_slot_range({2}, "default", {}, first_given, 16383, {});
  return ranges;
}

std::string violation_of_map(const RangeMap& map, const RecordedRanges& ranges) {
  const char* violation = check_invariants(map, ranges);
  return violation != nullptr ? violation : "none";
}

TEST_CASE("a split that loses a slot or gives it to both ranges breaks an invariant of the range map") {
  const auto violation = [](const RecordedRanges& ranges) { return violation_of_map(RangeMap(ranges), ranges); };
  CHECK(violation(ranges_after_split(99, 100)) == "none");
  CHECK(violation(ranges_after_split(99, 101)) == "the ranges of a keyspace leave a gap");
  CHECK(violation(ranges_after_split(100, 100)) == "two ranges overlap, or the map lacks one");
}

TEST_CASE("a range map that has missed a change of its ranges breaks an invariant") {
  const RangeMap map(ranges_after_split(99, 100));
  CHECK(violation_of_map(map, ranges_after_split(49, 50)) == "the map has an outdated descriptor of a range");
}

}  // namespace
}  // namespace cairn::sharding
