// The accepting side of connections between nodes.
#pragma once

#include <boost/asio/ip/tcp.hpp>
#include <functional>
#include <memory>
#include <string>

#include "server/call/log_level.h"
#include "server/cluster/wire/transport.h"
#include "server/net/peer_secrets.h"
#include "server/net/peer_socket.h"
#include "server/net/peer_wire.h"
#include "server/net/refusals.h"
#include "server/runtime/event_loop.h"

namespace cairn::server {

class NodeTls;
class HandshakeLoop;

// Accepts peer connections on `listen`, checks the handshake and hands the socket to the transport of its channel.
class PeerListener {
 public:
  // `accept` runs on this listener's loop with the checked connection.
  PeerListener(EventLoop& loop, PeerSecrets secrets, std::function<void(PeerSocket, const PeerHello&)> accept,
               std::function<void(LogLevel, std::string_view)> log, const NodeTls* tls = nullptr);
  ~PeerListener();
  Result<void> listen(const std::string& address);  // kInUse
  // Until it is set only calls are accepted.
  void set_identity(const std::string& cluster, PeerIdentity self);
  void set_level(uint32_t level) { level_ = level; }  // See hello_attempts().
  void close();
  // A node of another cluster, with the right secret, has looked for one of its members here. May be empty.
  std::function<void(const PeerHello&)> on_other_cluster;

 private:
  struct Pending;
  void accept_next();
  void greet(const std::shared_ptr<Pending>& pending);
  void offer_nonce(const std::shared_ptr<Pending>& pending);
  void read_hello(const std::shared_ptr<Pending>& pending);
  void start_tls(const std::shared_ptr<Pending>& pending);
  void end_greeting(Pending& pending);
  void check(const std::shared_ptr<Pending>& pending);
  // Logs it, once a minute for each host and reason.
  void refused(const Pending& pending, std::string_view reason);

  EventLoop& loop_;
  const PeerSecrets secrets_;
  const NodeTls* const tls_;               // may be null
  std::unique_ptr<HandshakeLoop> worker_;  // Handshakes of TLS must not delay heartbeats.
  std::function<void(PeerSocket, const PeerHello&)> accept_;
  std::function<void(LogLevel, std::string_view)> log_;
  boost::asio::ip::tcp::acceptor acceptor_;
  std::string cluster_;
  PeerIdentity self_;
  uint32_t level_ = 0;
  Refusals refusals_;
  size_t pending_ = 0;
  static constexpr size_t kPendingMax = 256;
};

}  // namespace cairn::server
