// Schedules the background scans of a store one at a time, with pauses, so that they run at most a fifth of the time.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <memory>

#include "base/clock.h"
#include "base/executor.h"
#include "base/lazy_queue.h"

namespace cairn::storage {

// Short scans go first. To prevent starvation, a scan is no longer overtaken once others have read as many bytes as it
// will.
//
// Thread safety: event loop only. Invariant: at most one scan has the turn.
class ScanTurns {
 public:
  // Starts a scan, which blocks the queue until release_slot_and_start_next(). Returns false if the scan is no longer
  // needed.
  using Begin = std::move_only_function<bool()>;

  ScanTurns(Executor& loop, const Clock& clock) : loop_(loop), clock_(clock) {}

  // `bytes` is about what the scan will read. `begin` may run inside this call.
  void enqueue_scan(uint64_t bytes, Begin begin);
  // A scan that a caller waits for bypasses the queue. Scans pin buffers and memtables, so at most two urgent ones run
  // at once. Each must call finish_urgent_and_start_next().
  void enqueue_urgent_scan(Begin begin);
  void finish_urgent_and_start_next();
  // Lets an urgent scan also take the place of the one queued scan, if none is running. No pause follows such a scan.
  bool try_take_idle_scan_slot();
  void release_slot_and_start_next();

 private:
  enum class Holder : uint8_t { kNobody, kQueued, kUrgent };
  struct Waiting {
    uint64_t bytes;
    Begin begin;
  };
  void start_next_scan();
  void start_waiting_urgent_scans();

  Executor& loop_;
  const Clock& clock_;
  std::multimap<uint64_t, Waiting> waiting_;  // The key is `begun_bytes_` at the time of asking, plus the own bytes.
  uint64_t begun_bytes_ = 0;                  // The total size of all queued scans that have started.
  Holder holder_ = Holder::kNobody;
  Instant began_ = 0, rests_until_ = 0;
  bool is_armed_ = false;
  LazyQueue<Begin> urgent_;
  size_t urgent_running_ = 0;
  std::shared_ptr<ScanTurns*> self_ = std::make_shared<ScanTurns*>(this);
};

}  // namespace cairn::storage
