#include "server/net/endpoints.h"

#include <sys/socket.h>
#include <unistd.h>

#include <algorithm>
#include <boost/asio/io_context.hpp>
#include <boost/asio/steady_timer.hpp>
#include <memory>

#include "base/assert.h"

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
  // The address may still come, as from DHCP or a VPN. So this is no error of the configuration, after which a service
  // manager would leave the node down.
  if (error == boost::system::errc::address_not_available)
    return Error{ErrorCode::kUnavailable, "listening on " + address + ": this machine does not have that address yet"};
  const bool in_use = error == asio::error::address_in_use;
  return Error{in_use ? ErrorCode::kInUse : ErrorCode::kInvalidArgument,
               "listening on " + address + ": " + error.message()};
}

// This machine cannot use the address at all, as an IPv6 address where IPv6 is switched off.
bool is_unusable_here(const ErrorCodeT& error) {
  return error == boost::system::errc::address_not_available || error == asio::error::address_family_not_supported;
}

// Dials several addresses of one name (RFC 8305). The next attempt begins when one has failed or has had its head
// start. Invariant: `done_` runs once, and no attempt is open afterwards.
class ConnectRace : public std::enable_shared_from_this<ConnectRace> {
 public:
  static constexpr Duration kHeadStartMax = 100 * kMillisecond;

  ConnectRace(tcp::socket& winner, Endpoints endpoints, Duration limit, Connected done)
      : winner_(winner),
        endpoints_(std::move(endpoints)),
        head_start_(std::min<Duration>(kHeadStartMax, limit / 2 / endpoints_.size())),
        next_(winner.get_executor()),
        deadline_(winner.get_executor(), std::chrono::nanoseconds(limit)),
        done_(std::move(done)) {
    attempts_.reserve(endpoints_.size());
  }

  void start() {
    deadline_.async_wait([self = shared_from_this()](const ErrorCodeT& error) {
      if (!error) self->finish(asio::error::timed_out);
    });
    try_next();
  }

 private:
  void try_next() {
    const size_t index = attempts_.size();
    if (!done_ || index == endpoints_.size()) return;
    attempts_.emplace_back(next_.get_executor())
        .async_connect(endpoints_[index],
                       [self = shared_from_this(), index](const ErrorCodeT& error) { self->ended(index, error); });
    next_.expires_after(std::chrono::nanoseconds(head_start_));
    next_.async_wait([self = shared_from_this()](const ErrorCodeT& error) {
      if (!error) self->try_next();
    });
  }

  void ended(size_t index, const ErrorCodeT& error) {
    if (!done_) return;
    if (!error) {
      winner_ = std::move(attempts_[index]);
      return finish(error);
    }
    if (!failure_ || is_unusable_here(failure_) ||
        (failure_ == asio::error::connection_refused && !is_unusable_here(error))) {
      failure_ = error;
    }
    ++failed_ == endpoints_.size() ? finish(failure_) : try_next();
  }

  void finish(const ErrorCodeT& error) {
    next_.cancel();
    deadline_.cancel();
    ErrorCodeT ignored;
    for (tcp::socket& attempt : attempts_) attempt.close(ignored);
    if (const Connected done = std::exchange(done_, nullptr)) done(error);
  }

  tcp::socket& winner_;
  const Endpoints endpoints_;
  const Duration head_start_;
  asio::steady_timer next_, deadline_;
  Connected done_;
  std::vector<tcp::socket> attempts_;
  size_t failed_ = 0;
  ErrorCodeT failure_;
};
}  // namespace

std::optional<tcp::endpoint> numeric_endpoint(const std::string& address) {
  const auto parts = split(address);
  if (!parts) return std::nullopt;
  ErrorCodeT error;
  const auto ip = asio::ip::make_address(parts->host, error);
  if (error) return std::nullopt;
  return tcp::endpoint(ip, static_cast<uint16_t>(std::strtoul(parts->port.c_str(), nullptr, 10)));
}

Result<Endpoints> resolve(asio::io_context& context, const std::string& address) {
  if (const auto number = numeric_endpoint(address)) return Endpoints{*number};
  const auto parts = split(address);
  if (!parts) return Error{ErrorCode::kInvalidArgument, address + " is not HOST:PORT"};
  ErrorCodeT error;
  tcp::resolver resolver(context);
  const auto found = resolver.resolve(parts->host, parts->port, error);
  if (error || found.empty()) return Error{ErrorCode::kUnavailable, address + ": " + error.message()};
  Endpoints endpoints;
  for (const auto& entry : found) {
    if (endpoints.size() < kAddressesOfNameMax && std::ranges::count(endpoints, entry.endpoint()) == 0)
      endpoints.push_back(entry.endpoint());
  }
  return endpoints;
}

void connect_to_any(tcp::socket& socket, const Endpoints& endpoints, Duration limit, Connected done) {
  CAIRN_ASSERT(!endpoints.empty());
  if (endpoints.size() == 1) return socket.async_connect(endpoints.front(), std::move(done));
  std::make_shared<ConnectRace>(socket, endpoints, limit, std::move(done))->start();
}

Result<void> bind_to(tcp::acceptor& acceptor, const std::string& address) {
  CAIRN_TRY(const Endpoints endpoints,
            resolve(static_cast<asio::io_context&>(acceptor.get_executor().context()), address));
  ErrorCodeT error;
  for (const tcp::endpoint& endpoint : endpoints) {
    acceptor.open(endpoint.protocol(), error);
    if (!error) acceptor.set_option(tcp::acceptor::reuse_address(true), error);
    if (!error) acceptor.bind(endpoint, error);
    // An address that is in use is not passed over: those who dial the name would reach the other process.
    if (!is_unusable_here(error)) break;
    ErrorCodeT ignored;
    acceptor.close(ignored);
  }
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
