// The common end of several pieces of work.
#pragma once

#include <cstddef>
#include <functional>
#include <utility>

namespace cairn::server {

// Runs `done` when all that were begun have ended.
class WaitGroup {
 public:
  explicit WaitGroup(std::move_only_function<void(bool ok)> done) : done_(std::move(done)) {}
  void begin() { ++left_; }
  // Its maker ends one too, after beginning the others.
  void end(bool ok) {
    ok_ = ok_ && ok;
    if (--left_ == 0) done_(ok_);
  }

 private:
  std::move_only_function<void(bool)> done_;
  size_t left_ = 1;
  bool ok_ = true;
};

}  // namespace cairn::server
