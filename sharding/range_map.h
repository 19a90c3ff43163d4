// Which range a key belongs to.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "base/key_place.h"
#include "base/types.h"
#include "sharding/range_descriptor.h"

namespace cairn::sharding {

// Thread safety: immutable.
class RangeMap {
 public:
  struct Span {
    uint32_t first_slot = 0, last_slot = 0;  // inclusive
    RangeId range;
    uint64_t generation = 0;
    std::string start_key = {}, end_key = {};  // The key bounds, in an ordered keyspace.
    friend bool operator==(const Span&, const Span&) = default;
  };

  RangeMap() = default;
  // `others` adds the descriptors that replicas hold. If two descriptors overlap or have the same id, the higher
  // generation wins.
  explicit RangeMap(const std::map<RangeId, RangeDescriptor>& ranges,
                    std::span<const RangeDescriptor* const> others = {});

  // Returns the range that owns a key. `key` matters only in an ordered keyspace. The system range is never returned.
  std::optional<RangeId> locate(KeyPlace place, std::string_view key = {}) const;
  bool covers(KeyspaceId keyspace) const;  // Whether the ranges cover the keyspace without a gap.
  bool has(RangeId range) const;
  std::span<const Span> spans(KeyspaceId keyspace) const;         // in the order of their rows
  const Span* span_at(KeyspaceId keyspace, uint32_t slot) const;  // Returns null if no range has the slot.
  const Span* span_at_start(const RangeDescriptor& range) const;
  const Span* span_behind(const RangeDescriptor& range) const;
  // Returns the span that holds the keys just below `bound`.
  const Span* span_below(KeyspaceId ordered, std::string_view bound) const;
  // Returns the ranges of `earlier` whose bounds have changed, or that no longer exist.
  std::vector<RangeId> changed_since(const RangeMap& earlier) const;

 private:
  // Returns the first span that overlaps `wanted`.
  const Span* overlapping(KeyspaceId keyspace, const Span& wanted) const;

  struct Slots {
    std::vector<Span> spans;
    bool covered = false;
  };
  std::map<KeyspaceId, Slots> by_slot_;
  std::vector<RangeId> ids_;  // sorted
};

}  // namespace cairn::sharding
