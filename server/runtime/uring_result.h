// What the result of an io_uring request means.
#pragma once

#include <cerrno>

namespace cairn::server {

// The kernel did not start the request. The device has not failed, so a system call may do the work instead.
inline bool not_attempted(int result) {
  return result == -EAGAIN || result == -EINTR || result == -ECANCELED || result == -EOPNOTSUPP || result == -EINVAL;
}

}  // namespace cairn::server
