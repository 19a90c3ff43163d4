// A C++ library built on Debian 12 refers to arc4random, which is new in glibc 2.36. This definition takes its place in
// the portable cairnd, which would otherwise not start with glibc 2.34.
#include <sys/random.h>

#include <cerrno>
#include <cstdint>

#include "base/assert.h"

extern "C" [[gnu::visibility("hidden")]] uint32_t arc4random() noexcept {
  uint32_t value = 0;
  while (::getrandom(&value, sizeof value, 0) != sizeof value) CAIRN_ASSERT(errno == EINTR);
  return value;
}
