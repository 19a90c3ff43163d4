#include "server/net/tls/tls_socket.h"

#include <sys/socket.h>

#include <algorithm>
#include <array>
#include <cerrno>

#include "server/tls/tls_stream.h"

namespace cairn::server {
namespace {

constexpr size_t kSecuredAtOnce = 64 * 1024;

void encrypt_leading_bytes(TlsStream& tls, std::span<const iovec> pieces) {
  std::array<char, kTlsRecordBytes> record;
  size_t gathered = 0, room = kSecuredAtOnce;
  for (const iovec& piece : pieces) {
    std::string_view bytes(static_cast<const char*>(piece.iov_base), std::min(piece.iov_len, room));
    room -= bytes.size();
    if (gathered > 0) {
      const size_t part = bytes.copy(record.data() + gathered, record.size() - gathered);
      bytes.remove_prefix(part);
      if ((gathered += part) < record.size()) continue;
      tls.encrypt_to_output({record.data(), gathered});
    }
    const size_t whole = &piece == &pieces.back() ? bytes.size() : bytes.size() - bytes.size() % record.size();
    tls.encrypt_to_output(bytes.substr(0, whole));
    gathered = bytes.copy(record.data(), record.size(), whole);
  }
  tls.encrypt_to_output({record.data(), gathered});
}

}  // namespace

Received receive_and_decrypt(int fd, TlsStream& tls, std::span<char> space, bool hangup) {
  using Next = Received::Next;
  size_t bytes = tls.read_plaintext(space);
  Next next = Next::kMore;
  if (bytes < space.size() && tls.state() == TlsStream::State::kOpen) {
    std::array<char, kSecuredAtOnce> records;
    const size_t wanted = std::min(records.size(), space.size() + kTlsRecordBytes);
    const ssize_t got = ::recv(fd, records.data(), wanted, MSG_DONTWAIT);
    if (got > 0) {
      tls.feed({records.data(), static_cast<size_t>(got)});
      bytes += tls.read_plaintext(space.subspan(bytes));
      if (static_cast<size_t>(got) < wanted && !hangup && !tls.has_buffered_input()) next = Next::kNothing;
    } else if (got == 0) {
      next = Next::kEnd;
    } else if (errno != EINTR) {
      next = errno == EAGAIN ? Next::kNothing : Next::kFailed;
    }
  }
  if (tls.state() != TlsStream::State::kOpen)
    next = tls.state() == TlsStream::State::kEnded ? Next::kEnd : Next::kFailed;
  return {bytes, bytes > 0 && next != Next::kNothing ? Next::kMore : next};
}

Sent send_encrypted_records(int fd, TlsStream& tls, size_t& bytes_sent) {
  bytes_sent = 0;
  const std::string_view records = tls.output();
  if (records.empty()) return Sent::kAll;
  ssize_t sent = -1;
  do {
    sent = ::send(fd, records.data(), records.size(), MSG_DONTWAIT | MSG_NOSIGNAL);
  } while (sent < 0 && errno == EINTR);
  if (sent < 0) return errno == EAGAIN ? Sent::kNoRoom : Sent::kFailed;
  bytes_sent = tls.consume_sent_output(static_cast<size_t>(sent));
  return static_cast<size_t>(sent) < records.size() ? Sent::kNoRoom : Sent::kAll;
}

Sent send_secured(int fd, TlsStream& tls, std::span<const iovec> pieces, size_t& bytes_sent) {
  bytes_sent = 0;
  if (tls.output().empty()) encrypt_leading_bytes(tls, pieces);
  return tls.state() == TlsStream::State::kFailed ? Sent::kFailed : send_encrypted_records(fd, tls, bytes_sent);
}

void say_goodbye(int fd, TlsStream& tls) {
  size_t ignored = 0;
  tls.queue_close_notify();
  (void)send_encrypted_records(fd, tls, ignored);
}

}  // namespace cairn::server
