// What every connection of a Redis client begins with.
#pragma once

#include <boost/asio/ip/tcp.hpp>

#include "base/types.h"
#include "server/net/tls/tls_socket.h"
#include "server/session/session.h"

namespace cairn::server {

// Sets it up and gives its descriptor away; `session` gets the addresses. -1: the client has gone already. `keepalive`:
// silence before its host is probed; 0: never.
int prepare_client(boost::asio::ip::tcp::socket socket, Duration keepalive, SessionOptions& session);
void refuse_client(boost::asio::ip::tcp::socket socket);  // there are too many
void refuse_client(int fd, TlsStream* tls);               // the same; it closes `fd`

// One read without waiting, through `tls` unless that is null. See receive_secured().
Received receive_from_client(int fd, TlsStream* tls, std::span<char> space, bool hangup);

}  // namespace cairn::server
