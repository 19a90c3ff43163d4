#include "server/cli/lab/rules/client_history.h"

#include <algorithm>

namespace cairn::server {

size_t ClientHistory::begin_write(FaultSide side, Instant now) {
  writes_.push_back({.began = now, .side = side});
  return writes_.size() - 1;
}

std::vector<size_t> ClientHistory::acknowledged_write_numbers() const {
  std::vector<size_t> numbers;
  for (size_t i = 0; i < writes_.size(); ++i) {
    if (writes_[i].answered != kNever) numbers.push_back(i);
  }
  return numbers;
}

TakenWrites ClientHistory::count_writes_acked_between(FaultSide side, Instant since, Instant until) const {
  TakenWrites taken;
  for (const Write& write : writes_) {
    if (write.side != side || write.began < since || write.answered == kNever || write.answered > until) continue;
    ++taken.count;
    taken.first_after = std::min(taken.first_after.value_or(kNever), write.answered - since);
  }
  return taken;
}

HistoryCounts ClientHistory::count_operations_and_anomalies() const {
  HistoryCounts counts{.reads = reads_.size()};
  for (const Write& write : writes_) {
    if (write.answered == kNever) continue;
    ++counts.writes;
    if (write.missing) ++counts.lost;
  }
  for (const Read& read : reads_) {
    const Write& write = writes_.at(read.write);
    if (!read.found && !write.missing && write.answered <= read.began) ++counts.stale;
  }
  return counts;
}

}  // namespace cairn::server
