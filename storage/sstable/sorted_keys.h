// An ascending list of keys, laid out for searching.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

namespace cairn::storage {

// A search compares 8-byte key prefixes ("heads", see key_head.h), and whole keys only on a tie. Immutable and thread
// safe.
class SortedKeys {
 public:
  SortedKeys() = default;
  // `bytes` has the keys back to back, and `ends` says where each one ends. Requires: the keys ascend strictly.
  SortedKeys(std::string_view bytes, const std::vector<uint32_t>& ends);

  uint32_t size() const { return static_cast<uint32_t>(ends_.size()); }
  struct Below {
    uint32_t count = 0;  // The number of keys less than the search key.
    size_t matched = 0;  // The length of the prefix that the greatest of them shares with the search key.
  };
  Below below(std::string_view wanted) const;
  std::string key(uint32_t i) const { return shared_ + std::string(rest(i)); }
  size_t memory_bytes() const;

 private:
  // A long sequence of keys with the same head, such as the rows of a large collection. It gets a second level of
  // heads, taken after the keys' common prefix.
  struct Stretch {
    uint32_t low = 0, high = 0;
    uint32_t shared = 0;  // The length of that common prefix, not counting `shared_`.
    std::vector<uint64_t> heads;
  };

  std::string_view rest(uint32_t i) const {  // The key without `shared_`.
    const size_t start = i == 0 ? 0 : ends_[i - 1];
    return {rests_.data() + start, ends_[i] - start};
  }
  // Counts the key suffixes less than `key`. `low` is the first suffix with the same head as `key`.
  uint32_t count_suffixes_below(std::string_view key, uint32_t low) const;
  void index_equal_prefix_groups(uint32_t first, const std::vector<uint64_t>& heads, int levels);
  const Stretch* find_equal_prefix_group(uint32_t low, uint32_t high) const;  // Null: there is none.

  std::vector<uint64_t> heads_;     // The head of each key's suffix after `shared_`.
  std::vector<Stretch> stretches_;  // Sorted by position, with an enclosing stretch before the nested ones.
  std::vector<uint32_t> ends_;      // The end offset of each key's suffix in `rests_`.
  std::string shared_, rests_;      // All keys begin with `shared_`.
};

}  // namespace cairn::storage
