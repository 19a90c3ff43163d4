// The keys of a command that has many of them: quick to make, quick to ask.
#pragma once

#include <bit>
#include <cstdint>
#include <string_view>
#include <vector>

#include "base/checksum.h"

namespace cairn::server {

// A Bloom filter whose bits of one key lie in one word: about one in 2,000 other keys is taken for one of these, which
// makes its command wait in vain. Thread safety: none.
class KeySet {
 public:
  explicit KeySet(size_t keys) : words_(std::bit_ceil(keys / 2 + 1), 0) {}
  void add(std::string_view key) {
    const uint64_t hash = hash64(key);
    words_[place_of(hash)] |= bits_of(hash);
  }
  bool contains(std::string_view key) const {
    const uint64_t hash = hash64(key), bits = bits_of(hash);
    return (words_[place_of(hash)] & bits) == bits;
  }

 private:
  // The lower half of the hash picks the word, the upper one five bits of it.
  size_t place_of(uint64_t hash) const { return (hash & 0xffffffff) & (words_.size() - 1); }
  static uint64_t bits_of(uint64_t hash) {
    uint64_t bits = 0;
    for (int shift = 34; shift < 64; shift += 6) bits |= uint64_t{1} << (hash >> shift & 63);
    return bits;
  }

  std::vector<uint64_t> words_;
};

}  // namespace cairn::server
