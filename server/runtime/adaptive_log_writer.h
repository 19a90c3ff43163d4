// Chooses for each write of the log whether the event loop waits for the disk (docs/design/storage.md#wal-writes).
#pragma once

#include <cstdint>
#include <functional>
#include <memory>

#include "storage/log/durable_writer.h"

namespace cairn::server {

class EventLoop;

// Waiting is fastest for writers, but makes readers wait too. A client that reads and writes in turn gains nothing from
// a free loop, so only reads that have come *during* a write count. To notice those, some writes are not waited for
// while there are any reads. Pure.
class LogWaitChoice {
 public:
  static constexpr uint32_t kWritesPerTrial = 32, kWritesPerSuccess = 8;

  // `reads` is the number of reads that the node has served so far.
  bool waits_for_next_write(uint64_t reads);
  void note_end_of_write(uint64_t reads);

 private:
  uint64_t reads_at_start_ = 0;
  uint32_t free_writes_ = 0;  // So many of the next writes are not waited for.
  uint32_t writes_since_trial_ = 0;
};

// Uses io_uring if the kernel allows it, and otherwise the loop itself and a thread. `count_reads` runs on the loop.
std::unique_ptr<storage::DurableWriter> make_adaptive_log_writer(EventLoop& loop,
                                                                 std::function<uint64_t()> count_reads);

}  // namespace cairn::server
