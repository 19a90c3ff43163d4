// The order in which a command with many items reads and writes their rows.
#pragma once

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <utility>
#include <vector>

#include "base/checksum.h"
#include "server/commands/command.h"
#include "sharding/key_encoding.h"
#include "sharding/slot.h"

namespace cairn::server {

// Sorts the items of a large command into the order of their rows, which are stored by the hash of their key or field.
// For half a million items, lookups in that order take a third of the time. Items with the same hash keep their order.
class RowOrder {
 public:
  // `number_of(i)` gives a number for item i that sorts as its row does.
  template <class NumberOf>
  RowOrder(size_t items, NumberOf number_of) {
    if (items < kItemsMin) return;
    sorted_.reserve(items);
    for (size_t i = 0; i < items; ++i) sorted_.emplace_back(number_of(i), i);
    std::sort(sorted_.begin(), sorted_.end());
  }
  // The item to take as the i-th one.
  size_t operator[](size_t i) const { return sorted_.empty() ? i : sorted_[i].second; }

 private:
  static constexpr size_t kItemsMin = 256;  // Fewer items are taken in the order of the request.
  std::vector<std::pair<uint64_t, size_t>> sorted_;
};

// Returns the order in which the rows of `keys`, or of every `step`-th key, are stored. With keyspace notifications the
// keys keep their order, because the events show it.
inline RowOrder order_of_keys(const EvalContext& ctx, Argv keys, size_t step = 1) {
  return {ctx.rows.events != 0 ? 0 : keys.size() / step, [&](size_t i) {
            const std::string_view key = keys[i * step];
            return uint64_t{sharding::key_slot(key)} << 32 | sharding::key_hash(ctx.keyspace, key);
          }};
}
// Returns the order in which the rows of these fields of one hash are stored.
inline RowOrder order_of_fields(Argv names, size_t step = 1) {
  return {names.size() / step, [&](size_t i) { return uint64_t{hash32(names[i * step])}; }};
}

}  // namespace cairn::server
