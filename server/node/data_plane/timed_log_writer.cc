#include "server/node/data_plane/timed_log_writer.h"

#include <algorithm>
#include <utility>

namespace cairn::server {
namespace {
constexpr Duration kWriteIsLate = 50 * kMillisecond;
constexpr Duration kWriteOfAByte = 20;  // The time that a write may take per byte, in nanoseconds (50 MB/s).
constexpr Duration kWriteHangs = 2 * kSecond;
constexpr Duration kDiskIsWellAfter = 10 * kSecond;  // The disk counts as healthy after this long without a late write.
// Caps on the lateness that one sample or one write adds, because the whole process may have been paused.
constexpr Duration kLateALookMax = 100 * kMillisecond, kLateAWriteMax = kSecond;
constexpr uint64_t kWholePercent = 100;
}  // namespace

void DiskLatencyGauge::Bucket::fill_and_leak(Duration time, Duration late) {
  level += late;
  level = std::min(level - std::min(level, time * leak_percent / kWholePercent), size);
  raised = level == size || (raised && level > 0);
}

void DiskLatencyGauge::record_write_start(Instant now, size_t bytes) {
  writing_ = true;
  due_at_ = now + bytes * kWriteOfAByte;
}

void DiskLatencyGauge::record_write_end(Instant now, bool blocked_event_loop) {
  if (blocked_event_loop && now >= due_at_ + kWriteIsLate) late_ += std::min(now - due_at_, kLateAWriteMax);
  writing_ = seen_ = false;
  write_late_ = 0;
}

void DiskLatencyGauge::sample_write_lateness(Instant now) {
  const Duration time = now - std::exchange(looked_at_, now);
  if (std::exchange(seen_, writing_ && now >= due_at_)) {
    write_late_ += std::min(time, kLateALookMax);
    late_ += std::min(time, kLateALookMax);
  }
  const Duration late = std::exchange(late_, 0);
  if (late > 0) late_at_ = now;
  for (Bucket* bucket : {&slow_, &strained_}) {
    if (now >= late_at_ + kDiskIsWellAfter) bucket->level = 0;
    // A write that hangs makes the disk a slow one at once, so that it stays one for a while afterwards.
    bucket->fill_and_leak(time, write_late_ >= kWriteHangs ? bucket->size + time : late);
  }
}

DiskPace DiskLatencyGauge::classify_disk_speed() const {
  if (write_late_ >= kWriteHangs) return DiskPace::kHung;
  if (slow_.raised) return DiskPace::kSlow;
  return strained_.raised ? DiskPace::kStrained : DiskPace::kFine;
}

void TimedLogWriter::write(storage::File& file, uint64_t offset, std::string_view data, Done done) {
  const std::shared_ptr<State> state = state_;  // Keep the state alive, because `done` may destroy this object.
  state->gauge.record_write_start(clock_.now(), data.size());
  state->in_call = true;
  writer_.write(file, offset, data,
                [weak = std::weak_ptr(state), &clock = clock_, done = std::move(done)](Result<void> result) mutable {
                  if (const auto watched = weak.lock()) watched->gauge.record_write_end(clock.now(), watched->in_call);
                  done(std::move(result));
                });
  state->in_call = false;
}

}  // namespace cairn::server
