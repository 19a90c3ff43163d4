// An ascending list of keys, laid out for searching.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

namespace cairn::storage {

// A search compares heads (key_head.h), and whole keys only where the heads are equal. Immutable; thread safe.
class SortedKeys {
 public:
  SortedKeys() = default;
  // `bytes` has the keys back to back, and `ends` says where each one ends. Requires: the keys ascend strictly.
  SortedKeys(std::string_view bytes, const std::vector<uint32_t>& ends);

  uint32_t size() const { return static_cast<uint32_t>(ends_.size()); }
  struct Below {
    uint32_t count = 0;  // So many keys are below the wanted one.
    size_t matched = 0;  // The last of them shares exactly so many bytes with it.
  };
  Below below(std::string_view wanted) const;
  std::string key(uint32_t i) const { return shared_ + std::string(rest(i)); }
  size_t memory_bytes() const;

 private:
  // A stretch is many keys with one head, as a large collection has them. They have further heads, behind what they
  // share.
  struct Stretch {
    uint32_t low = 0, high = 0;
    uint32_t shared = 0;  // The bytes that their rests share.
    std::vector<uint64_t> heads;
  };

  std::string_view rest(uint32_t i) const {  // The key without `shared_`.
    const size_t start = i == 0 ? 0 : ends_[i - 1];
    return {rests_.data() + start, ends_[i] - start};
  }
  // Counts the rests below `key`, if those from `low` on have its head.
  uint32_t rests_below(std::string_view key, uint32_t low) const;
  void add_stretches(uint32_t first, const std::vector<uint64_t>& heads, int levels);
  const Stretch* stretch(uint32_t low, uint32_t high) const;  // Null: there is none.

  std::vector<uint64_t> heads_;     // The heads of the rests.
  std::vector<Stretch> stretches_;  // They are in order, each before those inside it.
  std::vector<uint32_t> ends_;      // Where each rest ends.
  std::string shared_, rests_;      // All keys begin with `shared_`.
};

}  // namespace cairn::storage
