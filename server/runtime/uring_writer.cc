#include "server/runtime/uring_writer.h"

#include <cerrno>
#include <cstring>
#include <string>

#include "base/assert.h"
#include "server/runtime/uring_result.h"
#include "server/runtime/uring_setup.h"

namespace cairn::server {

namespace asio = boost::asio;

namespace {
// A larger batch pays for its write already. The loop does better to evaluate the next one meanwhile.
constexpr size_t kAwaitedBytesMax = 16U << 10U;
}  // namespace

std::unique_ptr<UringDurableWriter> UringDurableWriter::create(EventLoop& loop, Duration wait) {
  auto writer = std::unique_ptr<UringDurableWriter>(new UringDurableWriter(loop, wait));
  if (!open_uring_for_this_thread(writer->ring_, 4)) return nullptr;
  writer->ready_.assign(writer->ring_.ring_fd);
  return writer;
}

UringDurableWriter::~UringDurableWriter() {
  *alive_ = false;
  if (ring_.ring_fd < 0) return;
  if (job_) {
    io_uring_cqe* cqe = nullptr;
    while (io_uring_wait_cqe(&ring_, &cqe) == -EINTR) {  // the kernel still reads from the buffer
    }
  }
  ready_.release();
  io_uring_queue_exit(&ring_);
}

void UringDurableWriter::write(storage::File& file, uint64_t offset, std::string_view data, Done done) {
  CAIRN_ASSERT(!job_);
  const int fd = file.durable_descriptor();
  io_uring_sqe* const sqe = fd < 0 ? nullptr : io_uring_get_sqe(&ring_);
  if (sqe == nullptr) return done(file.write_durable(offset, data));
  io_uring_prep_write(sqe, fd, data.data(), static_cast<unsigned>(data.size()), offset);
  io_uring_sqe_set_data64(sqe, 0);  // liburing leaves the value of the entry's previous request there.
  job_ = Job{&file, offset, data, std::move(done)};
  const bool waits = wait_ != 0 && data.size() < kAwaitedBytesMax;
  if (waits) {
    io_uring_cqe* cqe = nullptr;
    __kernel_timespec limit{};
    limit.tv_nsec = static_cast<long long>(wait_);
    io_uring_submit_and_wait_timeout(&ring_, &cqe, 1, &limit, nullptr);
  }
  // A kernel that is short of memory, or interrupted, may have taken nothing yet; it must not take it later on its own.
  while (io_uring_sq_ready(&ring_) != 0) {
    const int result = io_uring_submit(&ring_);
    CAIRN_ASSERT(result >= 0 || result == -EINTR || result == -EAGAIN || result == -EBUSY);
  }
  if (!waits || !reap()) wait();
}

void UringDurableWriter::wait() {
  ready_.async_wait(asio::posix::stream_descriptor::wait_read,
                    [this, alive = alive_](const boost::system::error_code& error) {
                      if (!*alive || error) return;
                      loop_.note_awake();
                      if (!reap() && job_) wait();
                    });
}

bool UringDurableWriter::reap() {
  io_uring_cqe* cqe = nullptr;
  if (!job_ || io_uring_peek_cqe(&ring_, &cqe) != 0) return false;
  const int result = cqe->res;
  io_uring_cqe_seen(&ring_, cqe);
  Job job = std::move(*job_);
  job_.reset();
  if (result >= 0 && static_cast<size_t>(result) == job.data.size()) {
    job.done({});
  } else if (result >= 0 || not_attempted(result)) {
    job.done(job.file->write_durable(job.offset, job.data));  // all of it again: the same bytes at the same place
  } else {
    job.done(Error{result == -ENOSPC || result == -EDQUOT ? ErrorCode::kNoSpace : ErrorCode::kIoError,
                   std::string("durable write: ") + std::strerror(-result)});
  }
  return true;
}

}  // namespace cairn::server
