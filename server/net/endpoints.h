// Addresses of the configuration as sockets take them.
#pragma once

#include <boost/asio/ip/tcp.hpp>
#include <functional>
#include <optional>
#include <string>
#include <vector>

#include "base/result.h"
#include "base/types.h"

namespace cairn::server {

using Endpoints = std::vector<boost::asio::ip::tcp::endpoint>;
inline constexpr size_t kAddressesOfNameMax = 16;

// Returns the addresses of "host:port" in the resolver's order, and at least one; kInvalidArgument. The host may be a
// name; finding it can take half a minute, so event loops ask NameLookup.
Result<Endpoints> resolve(boost::asio::io_context& context, const std::string& address);
// Connects `socket` to the first of `endpoints` that answers. The attempts overlap, so that an address that hangs does
// not hide the others, and all begin within half of `limit`. The caller still ends the wait by its own timer, and
// keeps `socket` alive until `done` has run. The error is connection_refused only if no address might lead to a
// running process.
using Connected = std::function<void(const boost::system::error_code&)>;
void connect_to_any(boost::asio::ip::tcp::socket& socket, const Endpoints& endpoints, Duration limit, Connected done);
// nullopt: the host is a name, or this is not an address.
std::optional<boost::asio::ip::tcp::endpoint> numeric_endpoint(const std::string& address);
// Only binds, which keeps nobody else from listening there; kInUse if somebody does. Of the addresses of a name it
// takes the first that this machine has.
Result<void> bind_to(boost::asio::ip::tcp::acceptor& acceptor, const std::string& address);
// Listens on an acceptor that is bound to `address`.
Result<void> begin_listening(boost::asio::ip::tcp::acceptor& acceptor, const std::string& address);
// Binds and listens; kInUse if somebody else does.
Result<void> listen_on(boost::asio::ip::tcp::acceptor& acceptor, const std::string& address);
// Takes over a connection that another loop has released. nullopt: it is gone, and `fd` is closed.
std::optional<boost::asio::ip::tcp::socket> socket_of(boost::asio::io_context& context, int fd);
std::string remote_host(const boost::asio::ip::tcp::socket& socket);  // for people

}  // namespace cairn::server
