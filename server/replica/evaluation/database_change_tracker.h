// Remembers when each database of a range was last flushed or swapped. What a command has read of a database before
// that moment no longer counts. A range without databases has only the number 0. Pure.
#pragma once

#include <array>
#include <cstdint>
#include <limits>

#include "base/assert.h"
#include "server/commands/rows/row_view.h"

namespace cairn::server {

// A moment is the number of an evaluation. Invariant: moments begin at 1 and never fall.
class DatabaseChangeTracker {
 public:
  static constexpr DatabaseSet kAll = std::numeric_limits<DatabaseSet>::max();

  DatabaseChangeTracker() { changed(kAll, 1); }

  // Notes that these databases were flushed or swapped in the evaluation number `moment`. An empty set says that only
  // the row that maps the database numbers was written.
  void changed(DatabaseSet databases, uint64_t moment) {
    CAIRN_ASSERT(moment >= last_);
    last_ = moment;
    for (size_t number = 0; number < of_.size(); ++number) {
      if ((databases >> number & 1) != 0) of_.at(number) = moment;
    }
  }
  uint64_t last() const { return last_; }
  bool changed_since(DatabaseSet databases, uint64_t moment) const {
    for (size_t number = 0; last_ > moment && number < of_.size(); ++number) {
      if ((databases >> number & 1) != 0 && of_.at(number) > moment) return true;
    }
    return false;
  }

 private:
  uint64_t last_ = 0;
  std::array<uint64_t, std::numeric_limits<DatabaseSet>::digits> of_ = {};
};

}  // namespace cairn::server
