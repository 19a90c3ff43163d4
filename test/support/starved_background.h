// Background threads that have no time for compactions.
#pragma once

#include <utility>
#include <vector>

#include "base/executor.h"

namespace cairn::test {

// Passes jobs on to another executor. From starve() until release() it holds back those of low priority.
class StarvedBackground final : public BackgroundExecutor {
 public:
  explicit StarvedBackground(BackgroundExecutor& inner) : inner_(inner) {}

  void submit(JobPriority priority, Slice slice) override {
    if (priority == JobPriority::kLow && starves_) return held_.push_back(std::move(slice));
    inner_.submit(priority, std::move(slice));
  }
  void starve() { starves_ = true; }
  void release() {
    starves_ = false;
    for (Slice& slice : std::exchange(held_, {})) submit(JobPriority::kLow, std::move(slice));
  }

 private:
  BackgroundExecutor& inner_;
  std::vector<Slice> held_;
  bool starves_ = false;
};

}  // namespace cairn::test
