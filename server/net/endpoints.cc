#include "server/net/endpoints.h"

#include <sys/socket.h>
#include <unistd.h>

#include <boost/asio/io_context.hpp>

namespace cairn::server {

namespace asio = boost::asio;
using asio::ip::tcp;
using ErrorCodeT = boost::system::error_code;

namespace {
struct HostPort {
  std::string host;  // without brackets
  std::string port;
};
std::optional<HostPort> split(const std::string& address) {
  const size_t colon = address.rfind(':');
  if (colon == std::string::npos) return std::nullopt;
  std::string host = address.substr(0, colon);
  if (host.size() > 2 && host.front() == '[') host = host.substr(1, host.size() - 2);
  return HostPort{host, address.substr(colon + 1)};
}

Result<void> listening_result(const std::string& address, const ErrorCodeT& error) {
  if (!error) return {};
  const bool in_use = error == asio::error::address_in_use;
  return Error{in_use ? ErrorCode::kInUse : ErrorCode::kInvalidArgument,
               "listening on " + address + ": " + error.message()};
}
}  // namespace

std::optional<tcp::endpoint> numeric_endpoint(const std::string& address) {
  const auto parts = split(address);
  if (!parts) return std::nullopt;
  ErrorCodeT error;
  const auto ip = asio::ip::make_address(parts->host, error);
  if (error) return std::nullopt;
  return tcp::endpoint(ip, static_cast<uint16_t>(std::strtoul(parts->port.c_str(), nullptr, 10)));
}

Result<tcp::endpoint> resolve(asio::io_context& context, const std::string& address) {
  if (const auto number = numeric_endpoint(address)) return *number;
  const auto parts = split(address);
  if (!parts) return Error{ErrorCode::kInvalidArgument, address + " is not HOST:PORT"};
  ErrorCodeT error;
  tcp::resolver resolver(context);
  const auto found = resolver.resolve(parts->host, parts->port, error);
  if (error || found.empty()) return Error{ErrorCode::kInvalidArgument, address + ": " + error.message()};
  return found.begin()->endpoint();
}

Result<void> bind_to(tcp::acceptor& acceptor, const std::string& address) {
  auto endpoint = resolve(static_cast<asio::io_context&>(acceptor.get_executor().context()), address);
  if (!endpoint) return endpoint.error();
  ErrorCodeT error;
  acceptor.open(endpoint->protocol(), error);
  if (!error) acceptor.set_option(tcp::acceptor::reuse_address(true), error);
  if (!error) acceptor.bind(*endpoint, error);
  return listening_result(address, error);
}

Result<void> listen_on(tcp::acceptor& acceptor, const std::string& address) {
  CAIRN_TRY_VOID(bind_to(acceptor, address));
  return begin_listening(acceptor, address);
}

Result<void> begin_listening(tcp::acceptor& acceptor, const std::string& address) {
  ErrorCodeT error;
  acceptor.listen(1024, error);
  return listening_result(address, error);
}

std::optional<tcp::socket> socket_of(asio::io_context& context, int fd) {
  int family = AF_INET;
  socklen_t size = sizeof family;
  (void)::getsockopt(fd, SOL_SOCKET, SO_DOMAIN, &family, &size);
  tcp::socket socket(context);
  ErrorCodeT error;
  socket.assign(family == AF_INET6 ? tcp::v6() : tcp::v4(), fd, error);
  if (!error) return socket;
  ::close(fd);
  return std::nullopt;
}

std::string remote_host(const tcp::socket& socket) {
  ErrorCodeT error;
  const tcp::endpoint from = socket.remote_endpoint(error);
  return error ? "an unknown address" : from.address().to_string();
}

}  // namespace cairn::server
