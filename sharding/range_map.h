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
    std::string start_key = {}, end_key = {};  // in an ordered keyspace: as in the descriptor
    friend bool operator==(const Span&, const Span&) = default;
  };

  RangeMap() = default;
  // `others`: what replicas know. Of two descriptors that overlap or name one range, the higher generation counts.
  explicit RangeMap(const std::map<RangeId, RangeDescriptor>& ranges,
                    std::span<const RangeDescriptor* const> others = {});

  // `key` counts in an ordered keyspace. Range 0, which holds the records of the cluster, is in no map.
  std::optional<RangeId> locate(KeyPlace place, std::string_view key = {}) const;
  // The same with 0 for none, which a caller can mistake for that range. Released programs use it; the server does not.
  RangeId find(KeyPlace place, std::string_view key = {}) const;
  bool covers(KeyspaceId keyspace) const;  // each of its keys belongs to a range
  bool has(RangeId range) const;
  std::span<const Span> spans(KeyspaceId keyspace) const;         // in the order of their rows
  const Span* span_at(KeyspaceId keyspace, uint32_t slot) const;  // null: none
  const Span* span_at_start(const RangeDescriptor& range) const;
  const Span* span_behind(const RangeDescriptor& range) const;
  const Span* span_below(KeyspaceId ordered, std::string_view bound) const;  // with the last rows below the bound
  // The ranges of `earlier` that have other slots here, or none.
  std::vector<RangeId> changed_since(const RangeMap& earlier) const;

 private:
  const Span* overlapping(KeyspaceId keyspace, const Span& wanted) const;  // the first one

  struct Slots {
    std::vector<Span> spans;
    bool covered = false;
  };
  std::map<KeyspaceId, Slots> by_slot_;
  std::vector<RangeId> ids_;  // sorted
};

}  // namespace cairn::sharding
