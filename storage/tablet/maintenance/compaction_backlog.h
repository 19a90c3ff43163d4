// Knows the tablet of a store whose compactions lag most. Pure.
#pragma once

#include <cstddef>
#include <map>
#include <set>

#include "base/types.h"

namespace cairn::storage {

// Invariant: `counts_` has just the values of `runs_`, and none of them is 0. Thread safety: event loop only.
class CompactionBacklog {
 public:
  // Records how many sorted runs of a tablet wait to be merged. 0 removes the tablet.
  void note(RangeId range, size_t runs) {
    if (const auto known = runs_.extract(range)) counts_.erase(counts_.find(known.mapped()));
    if (runs == 0) return;
    runs_.emplace(range, runs);
    counts_.insert(runs);
  }
  size_t most_runs() const { return counts_.empty() ? 0 : *counts_.rbegin(); }

 private:
  std::map<RangeId, size_t> runs_;
  std::multiset<size_t> counts_;
};

}  // namespace cairn::storage
