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

// Measures the time in which writes are late. A busy loop learns late that a write has ended, which is no fault of the
// disk. So a write counts as late only between two calls of sample_write_lateness(), or if it has blocked the loop
// itself. Pure.
class DiskLatencyGauge {
 public:
  void record_write_start(Instant now, size_t bytes);
  void record_write_end(Instant now, bool blocked_event_loop);
  void sample_write_lateness(Instant now);  // Call it every 50 to 100 ms.
  DiskPace classify_disk_speed() const;

 private:
  // A leaky bucket: late time fills it, and a share of all time drains it. It is `raised` from when it is full until it
  // is empty.
  struct Bucket {
    Duration size;
    uint64_t leak_percent;
    Duration level = 0;
    bool raised = false;
    void fill_and_leak(Duration time, Duration late);
  };
  static constexpr Duration kSlowBucket = 2 * kSecond, kStrainedBucket = 200 * kMillisecond;
  static constexpr uint64_t kSlowPercent = 10, kStrainedPercent = 2;

  bool writing_ = false;
  bool seen_ = false;        // The present write was overdue at the last call of sample_write_lateness().
  Instant due_at_ = 0;       // When the present write should end, judged by its size.
  Duration write_late_ = 0;  // For how long the present write has been late.
  Duration late_ = 0;        // For how long writes have been overdue since the last call of sample_write_lateness().
  Instant looked_at_ = 0, late_at_ = 0;
  Bucket slow_{kSlowBucket, kSlowPercent}, strained_{kStrainedBucket, kStrainedPercent};
};

// Passes the writes of a log on, and shows them to a gauge. Thread safety: on the loop of the log.
class TimedLogWriter final : public storage::DurableWriter {
 public:
  TimedLogWriter(storage::DurableWriter& writer, const Clock& clock) : writer_(writer), clock_(clock) {}

  void write(storage::File& file, uint64_t offset, std::string_view data, Done done) override;
  void sample_write_lateness(Instant now) { state_->gauge.sample_write_lateness(now); }
  DiskPace pace() const { return state_->gauge.classify_disk_speed(); }

 private:
  struct State {  // The state is shared, because a write may end after the TimedLogWriter is destroyed.
    DiskLatencyGauge gauge;
    bool in_call = false;
  };
  storage::DurableWriter& writer_;
  const Clock& clock_;
  std::shared_ptr<State> state_ = std::make_shared<State>();
};

}  // namespace cairn::server
