// What clients have seen of one keyspace, and what that proves. Every write has a key of its own, so no later write
// hides a loss. Pure.
#pragma once

#include <cstdint>
#include <optional>
#include <vector>

#include "base/types.h"

namespace cairn::server {

// Whether a client talks to the node that a fault strikes, or to one that it spares.
enum class FaultSide : uint8_t { kStruck, kSpared };

struct HistoryCounts {
  uint64_t writes = 0;  // Writes that were answered OK.
  uint64_t reads = 0;   // Reads that were answered.
  uint64_t lost = 0;    // Acknowledged writes that are missing at the end.
  uint64_t stale = 0;   // Reads that missed a write which was answered before they began, and which is not lost.
};

// The writes that began within some time, and were answered OK within it.
struct TakenWrites {
  uint64_t count = 0;
  std::optional<Duration> first_after;  // The time from the beginning of the period to the first answer.
};

class ClientHistory {
 public:
  size_t begin_write(FaultSide side, Instant now);  // Returns the write's number, counted from 0.
  void acknowledge(size_t write, Instant now) { writes_.at(write).answered = now; }
  void read(size_t write, Instant began, bool found) { reads_.push_back({write, began, found}); }
  // Notes that a read of all replicas has not found this write, after all faults had ended.
  void miss_at_end(size_t write) { writes_.at(write).missing = true; }

  std::vector<size_t> acknowledged_write_numbers() const;
  TakenWrites count_writes_acked_between(FaultSide side, Instant since, Instant until) const;
  HistoryCounts count_operations_and_anomalies() const;

 private:
  struct Write {
    Instant began = 0, answered = kNever;
    FaultSide side = FaultSide::kStruck;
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
