// A connection between two nodes, plain or with TLS.
#pragma once

#include <boost/asio/ip/tcp.hpp>
#include <string>

#include "server/net/tls/tls_layer.h"

namespace cairn::server {

using PeerSocket = TlsLayer<boost::asio::ip::tcp::socket>;

// Returns the bytes that a proof of peer.secret covers. With TLS they are bound to this connection, so nobody in the
// middle can pass the proof on.
inline std::string bound_nonce(const std::string& nonce, const PeerSocket& socket) {
  return socket.tls() != nullptr ? nonce + socket.tls()->export_keying_material() : nonce;
}

inline void close_socket(PeerSocket& socket) {
  boost::system::error_code ignored;
  socket.next().close(ignored);
}

// Why a node that was dialled with TLS has not sent its nonce.
inline std::string tls_refusal(const PeerSocket& socket) {
  const std::string failure = socket.failure();
  return failure.empty() ? "it hung up in the handshake of TLS; its peer.tls may be off" : failure;
}

}  // namespace cairn::server
