// An event loop on a thread of its own, where handshakes compute.
#pragma once

#include <sys/resource.h>
#include <unistd.h>

#include <thread>

#include "server/runtime/event_loop.h"

namespace cairn::server {

class HandshakeLoop {
 public:
  explicit HandshakeLoop(const char* name)
      : thread_([this, name] {
          pthread_setname_np(pthread_self(), name);
          // Resets the thread's priority, which it may have inherited from a thread with a raised one.
          ::setpriority(PRIO_PROCESS, static_cast<id_t>(::gettid()),
                        ::getpriority(PRIO_PROCESS, static_cast<id_t>(::getpid())));
          loop_.run([] {});
        }) {}
  ~HandshakeLoop() { stop(); }
  HandshakeLoop(const HandshakeLoop&) = delete;
  HandshakeLoop& operator=(const HandshakeLoop&) = delete;

  EventLoop& loop() { return loop_; }
  void stop() {  // Stops the loop, and waits for its thread.
    loop_.stop();
    if (thread_.joinable()) thread_.join();
  }

 private:
  RealClock clock_;
  EventLoop loop_{clock_};
  std::thread thread_;
};

}  // namespace cairn::server
