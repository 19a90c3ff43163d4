// Kernels before 5.11 get no ring. This file takes the place of liburing's function, and hides a feature as they do.
#include "server/runtime/uring_setup.h"

#include <dlfcn.h>

#include <catch2/catch.hpp>

#include "server/runtime/uring_reads.h"
#include "server/runtime/uring_writer.h"

namespace {
unsigned hidden_uring_features = 0;
}

extern "C" int io_uring_queue_init_params(unsigned entries, io_uring* ring, io_uring_params* p) {
  static const auto kOfLibrary =
      reinterpret_cast<decltype(&io_uring_queue_init_params)>(::dlsym(RTLD_NEXT, "io_uring_queue_init_params"));
  const int result = kOfLibrary(entries, ring, p);
  p->features &= ~hidden_uring_features;
  return result;
}

namespace cairn::server {

TEST_CASE("an io_uring without timed waits is used neither for the log nor for reads") {
  struct NoReader final : storage::AsyncReader {
    void read(const storage::File& /*file*/, uint64_t /*offset*/, std::span<char> /*out*/, Done /*done*/) override {}
  } otherwise;
  RealClock clock;
  EventLoop loop{clock};
  hidden_uring_features = IORING_FEAT_EXT_ARG;
  const bool has_writer = UringDurableWriter::create(loop, kMillisecond) != nullptr;
  const bool has_reads = UringReads::create(loop, otherwise) != nullptr;
  hidden_uring_features = 0;
  CHECK_FALSE(has_writer);
  CHECK_FALSE(has_reads);
}

}  // namespace cairn::server
