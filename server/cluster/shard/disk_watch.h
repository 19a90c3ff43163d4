// How well a disk keeps up with the writes of a log.
#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>
#include <string_view>

#include "base/clock.h"
#include "server/cluster/wire/disk_pace.h"
#include "storage/log/durable_writer.h"

namespace cairn::server {

// It counts the time in which a write is late. A busy loop learns late that a write has ended, which is no fault of the
// disk. So a write counts only from one look of the loop to the next, or if it has held the loop itself. Pure.
class DiskGauge {
 public:
  void began(Instant now, size_t bytes);
  void ended(Instant now, bool held_the_loop);
  void look(Instant now);  // every 50 to 100 ms
  DiskPace pace() const;

 private:
  // Late time, less a share of all time. It is raised when it is full, until it is empty.
  struct Bucket {
    Duration size;
    uint64_t leak_percent;
    Duration level = 0;
    bool raised = false;
    void pass(Duration time, Duration late);
  };
  static constexpr Duration kSlowBucket = 2 * kSecond, kStrainedBucket = 200 * kMillisecond;
  static constexpr uint64_t kSlowPercent = 10, kStrainedPercent = 2;

  bool writing_ = false;
  bool seen_ = false;        // the last look has found the present write
  Instant due_at_ = 0;       // of the present write, by its size
  Duration write_late_ = 0;  // likewise
  Duration late_ = 0;        // since the last look
  Instant looked_at_ = 0, late_at_ = 0;
  Bucket slow_{kSlowBucket, kSlowPercent}, strained_{kStrainedBucket, kStrainedPercent};
};

// Passes the writes of a log on, and shows them to a gauge. Thread safety: on the loop of the log.
class DiskWatch final : public storage::DurableWriter {
 public:
  DiskWatch(storage::DurableWriter& writer, const Clock& clock) : writer_(writer), clock_(clock) {}

  void write(storage::File& file, uint64_t offset, std::string_view data, Done done) override;
  void look(Instant now) { state_->gauge.look(now); }
  DiskPace pace() const { return state_->gauge.pace(); }

 private:
  struct State {  // a write may end after the watch
    DiskGauge gauge;
    bool in_call = false;
  };
  storage::DurableWriter& writer_;
  const Clock& clock_;
  std::shared_ptr<State> state_ = std::make_shared<State>();
};

}  // namespace cairn::server
