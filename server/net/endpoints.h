// Addresses of the configuration as sockets take them.
#pragma once

#include <boost/asio/ip/tcp.hpp>
#include <optional>
#include <string>

#include "base/result.h"

namespace cairn::server {

// "host:port" -> endpoint; kInvalidArgument. The host may be a name; finding it can take half a minute, so event loops
// ask NameLookup.
Result<boost::asio::ip::tcp::endpoint> resolve(boost::asio::io_context& context, const std::string& address);
// nullopt: the host is a name, or this is not an address.
std::optional<boost::asio::ip::tcp::endpoint> numeric_endpoint(const std::string& address);
// Only binds, which keeps nobody else from listening there; kInUse if somebody does.
Result<void> bind_to(boost::asio::ip::tcp::acceptor& acceptor, const std::string& address);
// Listens on an acceptor that is bound to `address`.
Result<void> begin_listening(boost::asio::ip::tcp::acceptor& acceptor, const std::string& address);
// Binds and listens; kInUse if somebody else does.
Result<void> listen_on(boost::asio::ip::tcp::acceptor& acceptor, const std::string& address);
// Takes over a connection that another loop has released. nullopt: it is gone, and `fd` is closed.
std::optional<boost::asio::ip::tcp::socket> socket_of(boost::asio::io_context& context, int fd);
std::string remote_host(const boost::asio::ip::tcp::socket& socket);  // for people

}  // namespace cairn::server
