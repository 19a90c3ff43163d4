// The one place that opens an io_uring, and that decides which kernels are good enough for it.
#pragma once

#include <liburing.h>

namespace cairn::server {

// These are the features of Linux 5.11, the oldest io_uring that Cairn uses. Without EXT_ARG, liburing makes a timed
// wait out of a request of its own, whose completion would be taken for one of ours.
inline constexpr unsigned kUringFeaturesNeeded = IORING_FEAT_NODROP | IORING_FEAT_EXT_ARG | IORING_FEAT_SQPOLL_NONFIXED;

// Returns false if the kernel refuses the ring or lacks a feature. The ring then has no descriptor, and the caller does
// its work with ordinary system calls.
inline bool open_uring(io_uring& ring, unsigned entries, io_uring_params parameters) {
  if (io_uring_queue_init_params(entries, &ring, &parameters) == 0) {
    if ((parameters.features & kUringFeaturesNeeded) == kUringFeaturesNeeded) return true;
    io_uring_queue_exit(&ring);
  }
  ring.ring_fd = -1;
  return false;
}

// Opens a ring that only the calling thread uses. Kernels before 6.0 refuse the flags that say so, and get none.
inline bool open_uring_for_this_thread(io_uring& ring, unsigned entries) {
  io_uring_params parameters{};
  parameters.flags = IORING_SETUP_COOP_TASKRUN | IORING_SETUP_SINGLE_ISSUER;
  return open_uring(ring, entries, parameters) || open_uring(ring, entries, {});
}

}  // namespace cairn::server
