// From an OutputBuffer to a socket.
#pragma once

#include <sys/socket.h>

#include <array>
#include <cerrno>
#include <cstdint>

#include "server/net/tls/tls_socket.h"
#include "server/session/buffers/output_buffer.h"

namespace cairn::server {

// One call for what comes first, without waiting; what the kernel takes leaves `output`, and is added to `bytes`.
// Edge-triggered epoll reports room only after a call that found too little: who gets kAll has to call again.
inline Sent send_pieces(int fd, OutputBuffer& output, uint64_t& bytes) {
  std::array<iovec, 64> pieces;
  msghdr message{};
  message.msg_iov = pieces.data();
  message.msg_iovlen = output.pieces(pieces);
  size_t offered = 0;
  for (size_t i = 0; i < message.msg_iovlen; ++i) offered += pieces[i].iov_len;
  ssize_t sent = -1;
  do {
    // send() spares the kernel the copies of the header and of the list.
    constexpr int kFlags = MSG_DONTWAIT | MSG_NOSIGNAL;
    sent = message.msg_iovlen == 1 ? ::send(fd, pieces[0].iov_base, offered, kFlags) : ::sendmsg(fd, &message, kFlags);
  } while (sent < 0 && errno == EINTR);
  if (sent < 0) return errno == EAGAIN || errno == EWOULDBLOCK ? Sent::kNoRoom : Sent::kFailed;
  output.consume(static_cast<size_t>(sent));
  bytes += static_cast<uint64_t>(sent);
  return static_cast<size_t>(sent) < offered ? Sent::kNoRoom : Sent::kAll;
}

// The same through `tls`, unless that is null. Bytes leave `output` when their records have left.
inline Sent send_pieces(int fd, TlsStream* tls, OutputBuffer& output, uint64_t& bytes) {
  if (tls == nullptr) return send_pieces(fd, output, bytes);
  constexpr int kRounds = 8;
  Sent sent = Sent::kAll;
  for (int round = 0; round < kRounds && sent == Sent::kAll && !output.empty(); ++round) {
    std::array<iovec, 64> pieces;
    size_t done = 0;
    sent = send_secured(fd, *tls, std::span(pieces).first(output.pieces(pieces)), done);
    if (done > 0) output.consume(done);
    bytes += done;
  }
  return sent;
}

}  // namespace cairn::server
