// How much work one evaluation may do on the event loop. A command that needs more runs again in the background.
#pragma once

#include <cstddef>
#include <cstdint>

namespace cairn::server {

// Limits the work of one evaluation. The unit is the cost of one small row of a scan, about 0.1 us.
class WorkBudget {
 public:
  static constexpr uint64_t kRow = 8;                         // The cost of looking a row up, or of writing one.
  static constexpr uint64_t kSeek = 16;                       // The cost of beginning a scan.
  static constexpr uint64_t kBackground = uint64_t{1} << 40;  // A budget that is larger than any loop allows.
  static constexpr uint64_t kUnlimited = uint64_t{1} << 62;
  static constexpr uint64_t of_scanned(size_t bytes) { return 1 + bytes / 256; }

  WorkBudget() = default;
  explicit WorkBudget(uint64_t units) : left_(units), steps_left_(units * kStepsOfUnit), per_argument_(units / 256) {}

  // Whether this many units are left. If not, the evaluator gives up as if rows were missing.
  bool expect(uint64_t units) {
    exceeded_ = exceeded_ || units > left_;
    return !exceeded_;
  }
  [[gnu::always_inline]] bool spend(uint64_t units) {
    if (expect(units)) left_ -= units;
    return !exceeded_;
  }
  // Charges Lua steps to a separate budget, which allow_arguments() does not raise. Returns false if that is used up.
  bool spend_steps(uint64_t steps) {
    per_argument_ = per_argument_ < kRow ? per_argument_ : kRow;
    exceeded_ = exceeded_ || steps > steps_left_;
    if (!exceeded_) steps_left_ -= steps;
    return !exceeded_;
  }
  // A command with some hundred arguments may do as much as a pipeline of as many commands. The commands of a
  // transaction share this allowance.
  void allow_arguments(size_t count) {
    const size_t allowed = count < arguments_left_ ? count : arguments_left_;
    arguments_left_ -= allowed;
    left_ += per_argument_ * allowed;
  }
  bool exceeded() const { return exceeded_; }

 private:
  static constexpr size_t kArgumentsMax = 2048;
  static constexpr uint64_t kStepsOfUnit = 20;
  uint64_t left_ = kUnlimited;
  uint64_t steps_left_ = kUnlimited;
  uint64_t per_argument_ = 0;
  size_t arguments_left_ = kArgumentsMax;
  bool exceeded_ = false;
};

}  // namespace cairn::server
