// A table that stores values under ids that it chooses. No id is given twice, and none is 0.
#pragma once

#include <cstdint>
#include <deque>
#include <optional>
#include <utility>
#include <vector>

#include "base/assert.h"

namespace cairn::server {

// Thread safety: none. A value keeps its address until it is taken.
template <class Thing>
class IdTable {
 public:
  uint64_t add(Thing thing) {
    if (free_.empty()) {
      free_.push_back(entries_.size());
      entries_.push_back({entries_.size(), std::nullopt});
    }
    Entry& entry = entries_[free_.back()];
    free_.pop_back();
    CAIRN_ASSERT_MSG(!entry.thing, "a free place is empty");
    entry.thing = std::move(thing);
    return entry.id += kPlaces;
  }
  Thing* find(uint64_t id) {
    if (id % kPlaces >= entries_.size()) return nullptr;
    Entry& entry = entries_[id % kPlaces];
    return entry.id == id && entry.thing ? &*entry.thing : nullptr;
  }
  std::optional<Thing> take(uint64_t id) {
    if (find(id) == nullptr) return std::nullopt;
    free_.push_back(id % kPlaces);
    return std::exchange(entries_[id % kPlaces].thing, std::nullopt);
  }
  template <class Test>
  std::vector<uint64_t> ids_where(Test test) const {
    std::vector<uint64_t> ids;
    for (size_t i = 0; size() > 0 && i < entries_.size(); ++i) {
      const std::optional<Thing>& thing = entries_[i].thing;
      if (thing && test(*thing)) ids.push_back(entries_[i].id);
    }
    return ids;
  }
  size_t size() const { return entries_.size() - free_.size(); }

 private:
  static constexpr uint64_t kPlaces = uint64_t{1} << 24;
  struct Entry {
    uint64_t id = 0;  // The entry's index, plus kPlaces for each time that it was used.
    std::optional<Thing> thing;
  };
  std::deque<Entry> entries_;
  std::vector<size_t> free_;
};

}  // namespace cairn::server
