// Direct reads through Linux AIO (io_submit(2)), which containers allow even where they forbid io_uring.
#pragma once

#include <linux/aio_abi.h>

#include <boost/asio/posix/stream_descriptor.hpp>
#include <deque>
#include <memory>
#include <vector>

#include "server/runtime/event_loop.h"
#include "storage/io/async_reader.h"

namespace cairn::server {

// Reads files that were opened with OpenMode::kReadDirect. All reads of one iteration of the event loop go to the
// kernel with one call. Thread safety: event loop only. The destructor waits for the reads under way, and runs no
// `done`.
class AioReader final : public storage::AsyncReader {
 public:
  // Null: the kernel refuses AIO. `fallback` serves the reads that the kernel does not begin at once, and outlives
  // this.
  static std::unique_ptr<AioReader> create(EventLoop& loop, storage::AsyncReader& fallback);
  ~AioReader() override;
  AioReader(const AioReader&) = delete;
  AioReader& operator=(const AioReader&) = delete;

  void read(const storage::File& file, uint64_t offset, std::span<char> out, Done done) override;

 private:
  struct Read {
    const storage::File* file = nullptr;
    uint64_t offset = 0;
    std::span<char> out;
    Done done;
  };
  static constexpr size_t kInFlightMax = 128;

  AioReader(EventLoop& loop, storage::AsyncReader& otherwise, aio_context_t context, int event_descriptor);
  void submit_queued_reads();
  void await_completions();
  void reap_completed_reads();
  Read take_read_and_free_slot(size_t slot);
  void read_by_fallback(Read read) { otherwise_.read(*read.file, read.offset, read.out, std::move(read.done)); }

  EventLoop& loop_;
  storage::AsyncReader& otherwise_;
  const aio_context_t context_;
  boost::asio::posix::stream_descriptor completions_;  // An eventfd that the kernel signals for each completed read.
  std::deque<Read> waiting_;                           // The reads that the kernel does not have yet.
  std::vector<Read> slots_{kInFlightMax};
  std::vector<size_t> free_slots_;
  bool submit_posted_ = false;
  std::shared_ptr<bool> alive_ = std::make_shared<bool>(true);
};

}  // namespace cairn::server
