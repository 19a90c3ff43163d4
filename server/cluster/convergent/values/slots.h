// Things that wait for their end under a number. No number is given twice, and none is 0.
#pragma once

#include <cstdint>
#include <deque>
#include <optional>
#include <utility>
#include <vector>

namespace cairn::server {

// Thread safety: none. A thing stays where it is until it is taken.
template <class Thing>
class Slots {
 public:
  uint64_t add(Thing thing) {
    if (free_.empty()) {
      free_.push_back(slots_.size());
      slots_.push_back({slots_.size(), std::nullopt});
    }
    Slot& slot = slots_[free_.back()];
    free_.pop_back();
    slot.thing = std::move(thing);
    return slot.id += kPlaces;
  }
  Thing* find(uint64_t id) {
    if (id % kPlaces >= slots_.size()) return nullptr;
    Slot& slot = slots_[id % kPlaces];
    return slot.id == id && slot.thing ? &*slot.thing : nullptr;
  }
  std::optional<Thing> take(uint64_t id) {
    if (find(id) == nullptr) return std::nullopt;
    free_.push_back(id % kPlaces);
    return std::exchange(slots_[id % kPlaces].thing, std::nullopt);
  }
  template <class Test>
  std::vector<uint64_t> ids_where(Test test) const {
    std::vector<uint64_t> ids;
    for (size_t i = 0; size() > 0 && i < slots_.size(); ++i) {
      const std::optional<Thing>& thing = slots_[i].thing;
      if (thing && test(*thing)) ids.push_back(slots_[i].id);
    }
    return ids;
  }
  size_t size() const { return slots_.size() - free_.size(); }

 private:
  static constexpr uint64_t kPlaces = uint64_t{1} << 24;
  struct Slot {
    uint64_t id = 0;  // its place, and how often that was used
    std::optional<Thing> thing;
  };
  std::deque<Slot> slots_;
  std::vector<size_t> free_;
};

}  // namespace cairn::server
