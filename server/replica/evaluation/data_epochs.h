// When the databases of a range last got other rows, by a flush or a swap. What a command has read of a database before
// that is void. A range without databases has only the number 0. Pure.
#pragma once

#include <array>
#include <cstdint>
#include <limits>

#include "server/commands/rows/row_view.h"

namespace cairn::server {

// Moments grow from 1 on.
class DataEpochs {
 public:
  static constexpr DatabaseSet kAll = std::numeric_limits<DatabaseSet>::max();

  DataEpochs() { changed(kAll, 1); }

  // Without databases: only the row that maps them was written.
  void changed(DatabaseSet databases, uint64_t moment) {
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
