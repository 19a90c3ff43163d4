// Non-blocking reads and writes of a TlsStream on a socket, for the event loops that make their own system calls.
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
  kFailed,  // The connection has failed.
};

struct Received {
  enum class Next : uint8_t {
    kMore,     // More may be there at once, so read again.
    kNothing,  // Nothing more is there now. epoll reports what comes later.
    kEnd,      // kEnd and kFailed come only without bytes.
    kFailed,
  };
  size_t bytes = 0;
  Next next = Next::kNothing;
};

// Reads with at most one system call. `hangup` says that epoll has reported the end of the connection already, and will
// not report it again.
Received receive_and_decrypt(int fd, TlsStream& tls, std::span<char> space, bool hangup);

// Encrypts the first 64 KiB of `pieces` at most, many of them to a record. `bytes_sent` is set to the bytes whose
// records have all left. The caller keeps the others and offers them again, so its own limits count them.
Sent send_secured(int fd, TlsStream& tls, std::span<const iovec> pieces, size_t& bytes_sent);
Sent send_encrypted_records(int fd, TlsStream& tls,
                            size_t& bytes_sent);  // Sends only the records that are encrypted already.
void say_goodbye(int fd, TlsStream& tls);         // Sends the closing alert of TLS, if the kernel has room for it.

}  // namespace cairn::server
