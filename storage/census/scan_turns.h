// Gives the scans of all tablets of a store their turns, so that together they take a fifth of the time.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <memory>

#include "base/clock.h"
#include "base/executor.h"
#include "base/lazy_queue.h"

namespace cairn::storage {

// Short scans go ahead of long ones. But once as many bytes were scanned as a scan has itself, no later one passes it.
//
// Thread safety: the loop. Invariant: at most one scan has the turn.
class ScanTurns {
 public:
  // It begins a scan, which then has the turn until end(). False: the scan is no longer needed.
  using Begin = std::move_only_function<bool()>;

  ScanTurns(Executor& loop, const Clock& clock) : loop_(loop), clock_(clock) {}

  // `bytes` is about what the scan will read. `begin` may run inside this call.
  void ask(uint64_t bytes, Begin begin);
  // A scan that somebody waits for needs no turn. But each scan holds buffers and memtables, so only two such run at
  // once, each from `begin` until end_urgent().
  void ask_urgently(Begin begin);
  void end_urgent();
  // Gives the turn to a scan that somebody waits for, unless another scan has it. No rest follows such a scan.
  bool take_at_once();
  void end();

 private:
  enum class Holder : uint8_t { kNobody, kQueued, kUrgent };
  struct Waiting {
    uint64_t bytes;
    Begin begin;
  };
  void give_turn();
  void begin_urgent();

  Executor& loop_;
  const Clock& clock_;
  std::multimap<uint64_t, Waiting> waiting_;  // The key is `begun_bytes_` at the time of asking, plus the own bytes.
  uint64_t begun_bytes_ = 0;                  // The sum of all queued scans that have had their turn.
  Holder holder_ = Holder::kNobody;
  Instant began_ = 0, rests_until_ = 0;
  bool is_armed_ = false;
  LazyQueue<Begin> urgent_;
  size_t urgent_running_ = 0;
  std::shared_ptr<ScanTurns*> self_ = std::make_shared<ScanTurns*>(this);
};

}  // namespace cairn::storage
