// Between a TlsStream and a socket, without waiting: for the loops that make their own system calls.
#pragma once

#include <sys/uio.h>

#include <cstddef>
#include <cstdint>
#include <span>

namespace cairn::server {

class TlsStream;

enum class Sent : uint8_t {
  kAll,     // the kernel took everything that it was offered. What is left of the output waits for the next call
  kNoRoom,  // the kernel's buffer is full, and epoll reports when there is room
  kFailed,  // the connection
};

struct Received {
  enum class Next : uint8_t {
    kMore,     // ask again
    kNothing,  // what comes later is reported by epoll
    kEnd,      // these two only without bytes
    kFailed,
  };
  size_t bytes = 0;
  Next next = Next::kNothing;
};

// One system call at most. `hangup`: the end of the connection was reported already, and is not reported again.
Received receive_secured(int fd, TlsStream& tls, std::span<char> space, bool hangup);

// Encrypts the first 64 KiB of `pieces` at most, many of them to a record. `done` is set to the bytes whose records
// have all left. The caller keeps the others and offers them again, so its own limits count them.
Sent send_secured(int fd, TlsStream& tls, std::span<const iovec> pieces, size_t& done);
Sent send_held(int fd, TlsStream& tls, size_t& done);  // only what is encrypted already
void say_goodbye(int fd, TlsStream& tls);              // if the kernel has room for it

}  // namespace cairn::server
