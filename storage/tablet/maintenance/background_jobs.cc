#include "storage/tablet/maintenance/background_jobs.h"

#include "base/assert.h"

namespace cairn::storage {

void BackgroundJobs::submit(JobKind kind, PacedJob::Slice slice) {
  queues_.at(static_cast<size_t>(kind)).waiting.push_back(std::move(slice));
  start_queued_jobs(kind);
}

void BackgroundJobs::start_queued_jobs(JobKind kind) {
  Queue& queue = queues_.at(static_cast<size_t>(kind));
  for (; queue.running < queue.running_max && !queue.waiting.empty(); queue.waiting.pop_front()) {
    ++queue.running;
    auto job = [this, kind, slice = std::move(queue.waiting.front()), loop = env_.loop, alive = env_.alive]() mutable {
      const PacedSlice done = slice();
      if (done.more) return done;
      loop->post([this, kind, alive] {
        if (alive.expired()) return;
        size_t& running = queues_.at(static_cast<size_t>(kind)).running;
        CAIRN_ASSERT_MSG(running > 0, "a job has ended twice");
        --running;
        start_queued_jobs(kind);
      });
      return done;
    };
    if (kind == JobKind::kFlush) {
      env_.background->submit(JobPriority::kHigh, [job = std::move(job)]() mutable { return job().more; });
    } else {
      std::make_shared<PacedJob>(env_, std::move(job), kind == JobKind::kCopy ? hurries_copies_ : nullptr)->submit();
    }
  }
}

uint64_t BackgroundJobs::buffer_bytes() const {
  uint64_t bytes = 0;
  for (const Queue& queue : queues_) bytes += queue.running * queue.bytes_each;
  return bytes;
}

}  // namespace cairn::storage
