// Divides one memory limit among the expiry indexes of all tablets.
#pragma once

#include <cstddef>
#include <set>

#include "storage/census/due_rows.h"

namespace cairn::storage {

// An index may take all that the others leave. Once they are too large together, the largest ones shrink to a common
// size, so an index with less than an even share never forgets a row.
//
// Thread safety: none. The indexes are measured only after some growth, so they can exceed the limit by a sixteenth.
class DueShares {
 public:
  explicit DueShares(size_t bytes_max) : bytes_max_(bytes_max), room_(bytes_max) {}

  // An index must be removed before it is destroyed.
  void join(DueRows& index) { indexes_.insert(&index); }
  void leave(DueRows& index) { indexes_.erase(&index); }
  // Tells that rows were added to `index`, which had `bytes_before`. Any index may shrink.
  void charge_growth_and_trim_indexes(const DueRows& index, size_t bytes_before);
  // Returns the size to which `index` could grow, given the other indexes.
  size_t max_bytes_for_index(const DueRows& index) const;
  size_t total_index_bytes() const;

 private:
  size_t fair_size_limit(const DueRows* unbounded_index) const;

  const size_t bytes_max_;
  size_t room_;  // After this growth the indexes are measured again.
  std::set<DueRows*> indexes_;
};

}  // namespace cairn::storage
