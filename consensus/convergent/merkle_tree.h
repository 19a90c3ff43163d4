// A summary of the rows of a replica, by which two replicas find where they differ. Every node of the tree is the XOR
// of the hashes of the rows below it. So a write changes three numbers, and changes may come in any order. Pure.
#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <vector>

#include "base/assert.h"

namespace cairn::consensus {

class MerkleTree {
 public:
  static constexpr size_t kFanOut = 64, kLeaves = kFanOut * kFanOut;

  // Adds a row, or takes it out again.
  void toggle(size_t leaf, uint64_t hash) {
    if (leaves_.empty()) leaves_.resize(kLeaves);
    leaves_[leaf] ^= hash;
    branches_.at(leaf / kFanOut) ^= hash;
    root_ ^= hash;
  }
  void toggle(const MerkleTree& rows) {
    for (size_t leaf = 0; leaf < rows.leaves_.size(); ++leaf) toggle(leaf, rows.leaves_[leaf]);
  }

  uint64_t root() const { return root_; }
  uint64_t branch(size_t number) const { return branches_.at(number); }
  uint64_t leaf(size_t number) const {
    CAIRN_ASSERT(number < kLeaves);
    return leaves_.empty() ? 0 : leaves_[number];
  }

 private:
  uint64_t root_ = 0;
  std::array<uint64_t, kFanOut> branches_{};
  std::vector<uint64_t> leaves_;  // empty while there was no row
};

}  // namespace cairn::consensus
