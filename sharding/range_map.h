// Which range a key belongs to.
#pragma once

#include <cstdint>
#include <map>
#include <span>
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
    friend bool operator==(const Span&, const Span&) = default;
  };

  RangeMap() = default;
  // `others`: what replicas know. Of two descriptors that overlap or name one range, the higher generation counts.
  explicit RangeMap(const std::map<RangeId, RangeDescriptor>& ranges,
                    std::span<const RangeDescriptor* const> others = {});

  // 0: none yet. Range 0, which holds the records of the cluster, is in no map.
  RangeId find(KeyPlace place) const;
  bool covers(KeyspaceId keyspace) const;  // each of its slots belongs to a range
  bool has(RangeId range) const;
  std::span<const Span> spans(KeyspaceId keyspace) const;         // by slot
  const Span* span_at(KeyspaceId keyspace, uint32_t slot) const;  // null: none
  // The ranges of `earlier` that have other slots here, or none.
  std::vector<RangeId> changed_since(const RangeMap& earlier) const;

 private:
  struct Slots {
    std::vector<Span> spans;
    bool covered = false;
  };
  std::map<KeyspaceId, Slots> by_slot_;
  std::vector<RangeId> ids_;  // sorted
};

}  // namespace cairn::sharding
