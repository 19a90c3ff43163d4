#include "server/runtime/adaptive_log_writer.h"

#include <utility>

#include "server/observe/logging.h"
#include "server/runtime/thread_writer.h"
#include "server/runtime/uring_writer.h"

namespace cairn::server {
namespace {

class AdaptiveLogWriter final : public storage::DurableWriter {
 public:
  AdaptiveLogWriter(EventLoop& loop, std::function<uint64_t()> count_reads)
      : count_reads_(std::move(count_reads)),
        awaited_(UringDurableWriter::create(loop, kLongestWait)),
        free_(UringDurableWriter::create(loop, 0)) {
    if (awaited_ && free_) return;
    log_line(LogLevel::kInfo, "no io_uring here: the log is written inline, or by a thread while clients read");
    awaited_ = std::make_unique<storage::InlineDurableWriter>();
    free_ = std::make_unique<ThreadDurableWriter>(loop);
  }

  void write(storage::File& file, uint64_t offset, std::string_view data, Done done) override {
    if (choice_->waits_for_next_write(count_reads_())) return awaited_->write(file, offset, data, std::move(done));
    free_->write(file, offset, data,
                 [this, weak = std::weak_ptr(choice_), done = std::move(done)](Result<void> result) mutable {
                   const std::shared_ptr<LogWaitChoice> choice = weak.lock();
                   if (!choice) return;
                   choice->note_end_of_write(count_reads_());
                   done(std::move(result));
                 });
  }

 private:
  static constexpr Duration kLongestWait = kMillisecond;

  std::function<uint64_t()> count_reads_;
  // The thread reports through the loop, which may run that after this writer is gone.
  std::shared_ptr<LogWaitChoice> choice_ = std::make_shared<LogWaitChoice>();
  std::unique_ptr<storage::DurableWriter> awaited_, free_;
};

}  // namespace

bool LogWaitChoice::waits_for_next_write(uint64_t reads) {
  const bool has_readers = std::exchange(reads_at_start_, reads) != reads;
  if (free_writes_ == 0 && has_readers && ++writes_since_trial_ == kWritesPerTrial) {
    writes_since_trial_ = 0;
    return false;
  }
  if (free_writes_ == 0) return true;
  --free_writes_;
  return false;
}

void LogWaitChoice::note_end_of_write(uint64_t reads) {
  if (reads != reads_at_start_) free_writes_ = kWritesPerSuccess;
}

std::unique_ptr<storage::DurableWriter> make_adaptive_log_writer(EventLoop& loop,
                                                                 std::function<uint64_t()> count_reads) {
  return std::make_unique<AdaptiveLogWriter>(loop, std::move(count_reads));
}

}  // namespace cairn::server
