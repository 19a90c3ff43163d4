// Waits for several pieces of asynchronous work.
#pragma once

#include <cstddef>
#include <functional>
#include <utility>

#include "base/assert.h"

namespace cairn::server {

// Runs `done` once, when all tasks of the group have ended. `done` gets true if all of them have succeeded.
// Invariant: no task begins or ends after `done` has run.
class WaitGroup {
 public:
  explicit WaitGroup(std::move_only_function<void(bool ok)> done) : done_(std::move(done)) {}
  void begin() {
    CAIRN_ASSERT_MSG(left_ > 0, "no piece begins after the group has ended");
    ++left_;
  }
  // Reports that one task has ended. The creator of the WaitGroup counts as a task too, and calls end() after it has
  // begun all others.
  void end(bool ok) {
    CAIRN_ASSERT_MSG(left_ > 0, "each piece ends once");
    ok_ = ok_ && ok;
    if (--left_ == 0) done_(ok_);
  }

 private:
  std::move_only_function<void(bool)> done_;
  size_t left_ = 1;
  bool ok_ = true;
};

}  // namespace cairn::server
