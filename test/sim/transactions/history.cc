#include "test/sim/transactions/history.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <span>

namespace cairn::sim::transactions {
namespace {
constexpr size_t kElementsShown = 4;

std::string describe_step(const Step& step, bool answered) {
  if (step.appended) {
    return fmt::format("append {} {}{}", step.key, *step.appended,
                       answered && step.length ? fmt::format(" (length {})", *step.length) : "");
  }
  if (!answered) return "read " + step.key;
  const auto last = std::span(step.read).last(std::min(step.read.size(), kElementsShown));
  const size_t hidden = step.read.size() - last.size();
  return fmt::format("read {} [{}{}]", step.key, hidden > 0 ? fmt::format("{} more, ", hidden) : "",
                     fmt::join(last, " "));
}
}  // namespace

std::string seconds_of(Instant time) { return fmt::format("{:.6f}", static_cast<double>(time) / kSecond); }

std::string describe(const History& history, size_t transaction) {
  const Transaction& shown = history[transaction];
  const bool answered = shown.outcome == Outcome::kOk;
  std::vector<std::string> steps;
  for (const Step& step : shown.steps)
    steps.push_back(describe_step(step, answered) + (step.declared ? "" : " (undeclared)"));
  std::string text =
      fmt::format("T{} (connection {}{}, {}..{}, {}) {}", transaction, shown.connection,
                  shown.node.empty() ? "" : " at " + shown.node, seconds_of(shown.invoked),
                  shown.returned == 0 ? "" : seconds_of(shown.returned), shown.form, fmt::join(steps, ", "));
  if (!answered) text += ": " + (shown.error.empty() ? "no reply" : shown.error);
  return text;
}

}  // namespace cairn::sim::transactions
