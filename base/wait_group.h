// Waits for several pieces of asynchronous work.
#pragma once

#include <cstddef>
#include <functional>
#include <string>
#include <utility>

#include "base/assert.h"

namespace cairn {

// Runs `done` once: when all tasks of the group have ended, or when its owner gives up. The creator of the group counts
// as a task too, and calls end() after it has begun all others.
// Invariant: no task begins after all have ended, and each ends once. Thread safety: on one loop.
class WaitGroup {
 public:
  struct Outcome {
    bool ok = true;                       // Every task has ended, and has succeeded.
    std::string error;                    // The first error that fail() has got.
    operator bool() const { return ok; }  // Most callers take only the flag.
  };
  using Done = std::move_only_function<void(const Outcome&)>;

  explicit WaitGroup(Done done) : done_(std::move(done)) {}
  void begin() {
    CAIRN_ASSERT_MSG(left_ > 0, "no task begins after the group has ended");
    ++left_;
  }
  void end(bool ok) {
    CAIRN_ASSERT_MSG(left_ > 0, "each task ends once");
    if (!over_) outcome_.ok = outcome_.ok && ok;
    if (--left_ == 0) finish();
  }
  void fail(std::string error) {  // Ends a task that has failed.
    if (!over_ && outcome_.error.empty()) outcome_.error = std::move(error);
    end(false);
  }
  // Runs `done` now, unless it has run. A timer calls this at a deadline. Tasks may still end, and count no longer.
  void give_up() {
    if (!over_) outcome_.ok = false;
    finish();
  }
  bool is_over() const { return over_; }

 private:
  void finish() {
    if (!std::exchange(over_, true)) done_(outcome_);
  }

  Done done_;
  size_t left_ = 1;
  Outcome outcome_;
  bool over_ = false;
};

}  // namespace cairn
