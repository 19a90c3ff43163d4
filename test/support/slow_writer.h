// A disk for the log of a node in a test.
#pragma once

#include "test/support/node_harness.h"

namespace cairn::test {

// A write ends after `takes`, but not while the disk hangs.
class SlowWriter final : public storage::DurableWriter {
 public:
  explicit SlowWriter(Executor& loop) : loop_(loop) {}
  void write(storage::File& file, uint64_t offset, std::string_view data, Done done) override {
    end_after(takes, {&file, offset, data, std::move(done)});
  }
  Duration takes = 0;
  bool hangs = false;

 private:
  void end_after(Duration time, Job job) {
    loop_.run_after(time, [this, job = std::move(job)]() mutable {
      if (hangs) return end_after(10 * kMillisecond, std::move(job));
      job.done(job.file->write_durable(job.offset, job.data));
    });
  }
  Executor& loop_;
};

}  // namespace cairn::test
