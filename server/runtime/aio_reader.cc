#include "server/runtime/aio_reader.h"

#include <linux/fs.h>
#include <sys/eventfd.h>
#include <sys/syscall.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <bit>
#include <utility>

namespace cairn::server {

std::unique_ptr<AioReader> AioReader::create(EventLoop& loop, storage::AsyncReader& fallback) {
  aio_context_t context = 0;
  if (::syscall(SYS_io_setup, kInFlightMax, &context) != 0) return nullptr;
  const int event_descriptor = ::eventfd(0, EFD_NONBLOCK | EFD_CLOEXEC);
  if (event_descriptor >= 0)
    return std::unique_ptr<AioReader>(new AioReader(loop, fallback, context, event_descriptor));
  ::syscall(SYS_io_destroy, context);
  return nullptr;
}

AioReader::AioReader(EventLoop& loop, storage::AsyncReader& otherwise, aio_context_t context, int event_descriptor)
    : loop_(loop), otherwise_(otherwise), context_(context), completions_(loop.context(), event_descriptor) {
  for (size_t slot = 0; slot < kInFlightMax; ++slot) free_slots_.push_back(slot);
  await_completions();
}

AioReader::~AioReader() {
  *alive_ = false;
  ::syscall(SYS_io_destroy, context_);
}

void AioReader::read(const storage::File& file, uint64_t offset, std::span<char> out, Done done) {
  waiting_.push_back({&file, offset, out, std::move(done)});
  if (std::exchange(submit_posted_, true)) return;
  loop_.post([this, alive = alive_] {
    if (!*alive) return;
    submit_posted_ = false;
    submit_queued_reads();
  });
}

void AioReader::submit_queued_reads() {
  while (!waiting_.empty() && !free_slots_.empty()) {
    std::vector<iocb> requests(std::min(waiting_.size(), free_slots_.size()));
    std::vector<iocb*> pointers;
    pointers.reserve(requests.size());
    for (iocb& request : requests) {
      const size_t slot = free_slots_.back();
      free_slots_.pop_back();
      const Read& read = slots_[slot] = std::move(waiting_.front());
      waiting_.pop_front();
      request.aio_data = slot;
      request.aio_lio_opcode = IOCB_CMD_PREAD;
      request.aio_rw_flags = RWF_NOWAIT;
      request.aio_fildes = static_cast<uint32_t>(read.file->read_descriptor());
      request.aio_buf = std::bit_cast<uintptr_t>(read.out.data());
      request.aio_nbytes = read.out.size();
      request.aio_offset = static_cast<int64_t>(read.offset);
      request.aio_flags = IOCB_FLAG_RESFD;
      request.aio_resfd = static_cast<uint32_t>(completions_.native_handle());
      pointers.push_back(&request);
    }
    const auto taken = ::syscall(SYS_io_submit, context_, pointers.size(), pointers.data());
    for (auto at = static_cast<size_t>(std::max<int64_t>(taken, 0)); at < requests.size(); ++at)
      read_by_fallback(take_read_and_free_slot(requests[at].aio_data));
  }
}

void AioReader::await_completions() {
  completions_.async_wait(boost::asio::posix::stream_descriptor::wait_read,
                          [this, alive = alive_](const boost::system::error_code& error) {
                            if (!*alive || error) return;
                            loop_.note_awake();
                            reap_completed_reads();
                            await_completions();
                          });
}

// A failed or short read is repeated by the fallback reader, which reports the proper error.
void AioReader::reap_completed_reads() {
  eventfd_t signalled = 0;
  (void)::eventfd_read(completions_.native_handle(), &signalled);
  std::array<io_event, kInFlightMax> events{};
  timespec at_once{};
  const auto count = ::syscall(SYS_io_getevents, context_, 0, events.size(), events.data(), &at_once);
  std::vector<std::pair<Read, int64_t>> ended;
  for (const io_event& event : std::span(events).first(static_cast<size_t>(std::max<int64_t>(count, 0))))
    ended.emplace_back(take_read_and_free_slot(event.data), event.res);
  submit_queued_reads();  // Keep the disk busy while the callbacks run.
  for (auto& [read, result] : ended)
    std::cmp_equal(result, read.out.size()) ? read.done(read.out.size()) : read_by_fallback(std::move(read));
}

AioReader::Read AioReader::take_read_and_free_slot(size_t slot) {
  free_slots_.push_back(slot);
  return std::exchange(slots_[slot], {});
}

}  // namespace cairn::server
