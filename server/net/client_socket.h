// The steps with which every connection of a Redis client begins.
#pragma once

#include <boost/asio/ip/tcp.hpp>

#include "base/types.h"
#include "server/net/tls/tls_socket.h"
#include "server/session/session.h"

namespace cairn::server {

// Sets the socket up, and releases and returns its descriptor, or -1 if the client has gone already. `session` gets the
// addresses. After `keepalive` of silence the client's host is probed; 0 means never.
int prepare_client(boost::asio::ip::tcp::socket socket, Duration keepalive, SessionOptions& session);
// Both tell the client that there are too many connections, and close its socket.
void refuse_client(boost::asio::ip::tcp::socket socket);
void refuse_client(int fd, TlsStream* tls);

// Reads once without waiting, through `tls` unless that is null. receive_secured() explains `hangup`.
Received receive_from_client(int fd, TlsStream* tls, std::span<char> space, bool hangup);

}  // namespace cairn::server
