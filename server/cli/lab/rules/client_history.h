// What clients have seen of one keyspace, and what that proves. Every write has a key of its own, so no later write
// hides a loss. Pure.
#pragma once

#include <cstdint>
#include <optional>
#include <vector>

#include "base/types.h"

namespace cairn::server {

struct HistoryCounts {
  uint64_t writes = 0;  // that were answered OK
  uint64_t reads = 0;   // that were answered
  uint64_t lost = 0;    // of the writes: missing at the end
  uint64_t stale = 0;   // of the reads: they missed a write that was answered before they began, and is not lost
};

class ClientHistory {
 public:
  size_t begin_write(Instant now);  // its number, from 0
  void acknowledge(size_t write, Instant now) { writes_.at(write).answered = now; }
  void read(size_t write, Instant began, bool found) { reads_.push_back({write, began, found}); }
  // After all faults have ended, a read of all replicas has not found it.
  void miss_at_end(size_t write) { writes_.at(write).missing = true; }

  std::vector<size_t> acknowledged() const;
  // Of the writes that began at `since` or later and were answered OK: their number; when the first answer came.
  uint64_t taken_since(Instant since) const;
  std::optional<Instant> first_answer_since(Instant since) const;
  HistoryCounts counts() const;

 private:
  struct Write {
    Instant began = 0, answered = kNever;
    bool missing = false;
  };
  struct Read {
    size_t write = 0;
    Instant began = 0;
    bool found = false;
  };
  std::vector<Write> writes_;
  std::vector<Read> reads_;
};

}  // namespace cairn::server
