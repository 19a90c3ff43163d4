#include "server/cli/lab/rules/client_history.h"

#include <algorithm>

namespace cairn::server {

size_t ClientHistory::begin_write(Instant now) {
  writes_.push_back({.began = now});
  return writes_.size() - 1;
}

std::vector<size_t> ClientHistory::acknowledged() const {
  std::vector<size_t> numbers;
  for (size_t i = 0; i < writes_.size(); ++i) {
    if (writes_[i].answered != kNever) numbers.push_back(i);
  }
  return numbers;
}

uint64_t ClientHistory::taken_since(Instant since) const {
  return static_cast<uint64_t>(std::ranges::count_if(
      writes_, [&](const Write& write) { return write.began >= since && write.answered != kNever; }));
}

std::optional<Instant> ClientHistory::first_answer_since(Instant since) const {
  Instant first = kNever;
  for (const Write& write : writes_) {
    if (write.began >= since) first = std::min(first, write.answered);
  }
  return first == kNever ? std::nullopt : std::optional(first);
}

HistoryCounts ClientHistory::counts() const {
  HistoryCounts counts{.writes = taken_since(0), .reads = reads_.size()};
  for (const Write& write : writes_) {
    if (write.answered != kNever && write.missing) ++counts.lost;
  }
  for (const Read& read : reads_) {
    const Write& write = writes_.at(read.write);
    if (!read.found && !write.missing && write.answered <= read.began) ++counts.stale;
  }
  return counts;
}

}  // namespace cairn::server
