// Sets the CPU scheduling priority of threads.
#pragma once

namespace cairn::server {

// Raises the scheduling priority of the calling thread. Returns false if this user may not do so; RLIMIT_NICE allows it
// (LimitNICE=-5 of systemd, --ulimit nice=25 of Docker).
bool prefer_this_thread();

}  // namespace cairn::server
