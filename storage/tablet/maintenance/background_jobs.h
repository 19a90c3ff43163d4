// Runs the flushes, compactions and scans of all tablets of a store, a few at a time, and the copying of snapshots.
#pragma once

#include <array>
#include <atomic>
#include <cstdint>
#include <memory>
#include <utility>

#include "base/lazy_queue.h"
#include "storage/io/paced_job.h"
#include "storage/tablet/maintenance/compaction_backlog.h"

namespace cairn::storage {

// Each kind has its own queue, so short compactions never wait behind long ones. A job of kCopy reads or writes the
// files of a snapshot. It waits in no queue, because the owner of the store bounds the number of snapshots.
enum class JobKind : uint8_t { kFlush, kCompaction, kLongCompaction, kScan, kCopy };

// A job holds buffers and files only from its first slice on. So their number is bounded by the jobs that run, however
// many tablets there are. Jobs of one kind begin in the order of their submission. Thread safety: event loop only.
// Invariant: a job counts as running from its start until the loop has heard of its end, which happens once.
class BackgroundJobs {
 public:
  explicit BackgroundJobs(PacedJob::Environment env) : env_(std::move(env)) {}

  // A flush runs at high priority. All other jobs run at low priority, under the I/O rate limit of compactions.
  void submit(JobKind kind, PacedJob::Slice slice);
  // Exempts snapshot copies from the I/O rate limit, including those already running.
  void hurry_copies(bool hurries) { *hurries_copies_ = hurries; }
  uint64_t buffer_bytes() const;  // Estimates the memory of the jobs that run.
  CompactionBacklog& backlog() { return backlog_; }
  const CompactionBacklog& backlog() const { return backlog_; }

 private:
  struct Queue {
    size_t running_max;
    uint64_t bytes_each;
    size_t running = 0;
    LazyQueue<PacedJob::Slice> waiting = {};
  };
  void start_queued_jobs(JobKind kind);

  const PacedJob::Environment env_;
  std::shared_ptr<std::atomic<bool>> hurries_copies_ = std::make_shared<std::atomic<bool>>(false);
  CompactionBacklog backlog_;
  // Indexed by JobKind.
  std::array<Queue, 5> queues_{{{4, 1U << 20}, {3, 4U << 20}, {1, 8U << 20}, {4, 1U << 20}, {SIZE_MAX, 512U << 10}}};
};

}  // namespace cairn::storage
