// The real Transport: TCP connections to the other nodes, one per (node, channel), dialled by the sender.
#pragma once

#include <boost/asio/ip/tcp.hpp>
#include <map>
#include <memory>
#include <set>
#include <string>

#include "base/metrics.h"
#include "server/call/log_level.h"
#include "server/cluster/wire/transport.h"
#include "server/net/name_lookup.h"
#include "server/net/peer_secrets.h"
#include "server/net/peer_socket.h"
#include "server/net/peer_wire.h"
#include "server/net/refusals.h"
#include "server/runtime/event_loop.h"

namespace cairn::server {

class NodeTls;
class TlsContext;
enum class PeerBuild : uint8_t;

// The result of a trial handshake with a peer.
struct TlsTrial {
  std::string refusal;        // Why one side refuses the other. Empty if the handshake has succeeded.
  bool peer_expired = false;  // The cause is an expired certificate of the peer.
};

struct PeerNetMetrics {
  Counter frames_sent, frames_received, bytes_sent, bytes_received, connects, disconnects, dropped, refused_handshakes;
  Counter plain_accepted;  // connections without TLS that other nodes have open now
};

// Thread safety: on its loop, but for what is said otherwise.
class PeerTransport final : public Transport {
 public:
  PeerTransport(EventLoop& loop, PeerSecrets secrets, std::function<void(LogLevel, std::string_view)> log,
                const NodeTls* tls = nullptr);
  ~PeerTransport() override;

  void set_events(TransportEvents* events) { events_ = events; }
  void set_identity(const std::string& cluster, PeerIdentity self);
  void set_level(uint32_t level) { level_ = level; }  // See hello_attempts(). Open connections stay.
  const PeerNetMetrics& metrics() const { return metrics_; }

  void set_address(NodeId node, const std::string& address) override;
  void send(NodeId to, Channel channel, std::string frame) override;
  void flush() override;
  uint64_t queued_bytes(NodeId to, Channel channel) const override;
  Traffic traffic(NodeId peer, Channel channel) const override;
  void call(const std::string& address, std::string request, CallDone done) override;

  // Calls the admin API of a member. The request leaves only after that node has proved who it is, and the answer may
  // take until `limit`. Errors: kUnavailable, the request was not sent; kOutcomeUnknown, it was sent and no answer
  // came; kUnsupported, the node has refused the call.
  void call_admin(NodeId node, const std::string& address, std::string request, Duration limit, CallDone done);
  // `serve` gets the calls that begin with kAdminCallKind. It answers each once, on this loop.
  using AdminCalls = std::function<void(std::string_view request, CallDone done)>;
  void serve_admin_calls(AdminCalls serve) { admin_calls_ = std::move(serve); }

  // Makes a handshake of TLS with the present certificates, and hangs up. An error means that there is no verdict: the
  // peer does not answer, or one side has no TLS.
  void try_tls(const std::string& address, std::function<void(const Result<TlsTrial>&)> done);

  // Like call(), but it tries both hellos at any level, and tells which of them the other side has understood.
  void call_any_build(const std::string& address, std::string request,
                      std::function<void(PeerBuild, Result<std::string>)> done);

  // Takes over a connection that PeerListener has accepted and checked.
  void adopt(PeerSocket socket, const PeerHello& hello);
  // After a step of peer.tls. Plain connections are replaced, and no frame is lost or overtaken.
  void follow_tls();
  // Once a password has closed the peer port, this node's connections without one are replaced in the same way. The
  // other nodes get kTimeToProveSecret to replace theirs, and what is left then is closed. Call this from time to time.
  void follow_secrets(Instant now);
  static constexpr Duration kTimeToProveSecret = 3 * kSecond;
  void close_all();

 private:
  struct Outgoing;
  struct Incoming;
  struct Call;
  using Key = std::pair<NodeId, Channel>;

  void forget(NodeId node);
  void dial(const Key& key);
  void connect(const std::shared_ptr<Outgoing>& out);
  // Gives the attempt up unless it has come further by then.
  void limit(const std::shared_ptr<Outgoing>& out, Duration time);
  void dialled(const std::shared_ptr<Outgoing>& out);
  void greet(const std::shared_ptr<Outgoing>& out);
  void welcomed(const std::shared_ptr<Outgoing>& out);
  std::shared_ptr<const TlsContext> dialling_context() const;  // null: plain
  void secure(const std::shared_ptr<Outgoing>& out);  // dials a successor with TLS or a secret, if it needs one
  bool lacks_required_secret(const Outgoing& out) const;
  static void shut_down(Incoming& in);
  static void abandon(Outgoing& out);
  // The other side did, as it does when it does not know the secret.
  static bool hung_up(const boost::system::error_code& error);
  // The peer hung up on the hello: the next HelloAttempt is made on a new connection, if there is one.
  void hello_refused(const std::shared_ptr<Outgoing>& out);
  void hello_refused(const std::shared_ptr<Call>& call);
  std::vector<HelloAttempt> attempts_of(const Call& call) const;
  void refused(const Outgoing& out, const std::string& reason);  // logs it, once a minute
  void lost(const std::shared_ptr<Outgoing>& out, bool refused);
  void write(const std::shared_ptr<Outgoing>& out);
  void watch(const std::shared_ptr<Outgoing>& out);
  void read(const std::shared_ptr<Incoming>& in);
  void await_predecessor(const std::shared_ptr<Incoming>& in);
  void continue_behind(const std::shared_ptr<Incoming>& in);
  void drop_successor(const Key& key);
  void remove(const std::shared_ptr<Incoming>& in);
  void count_plain();
  void close_forwards_of(NodeId peer);
  void dial_anew(NodeId peer);
  void replace_predecessor(const Incoming& successor);
  void begin(const std::shared_ptr<Call>& call);
  void connect(const std::shared_ptr<Call>& call);
  void converse(const std::shared_ptr<Call>& call, const boost::system::error_code& connected);
  void read_welcome(const std::shared_ptr<Call>& call);
  static void send_admin_request(const std::shared_ptr<Call>& call, const PeerWelcome& welcome);
  static void read_answer(const std::shared_ptr<Call>& call);

  // Bytes, by channel; above: reconnect.
  static constexpr uint64_t kQueueMax[5] = {1u << 20, 128u << 20, 32u << 20, 0, 256u << 20};
  static constexpr uint64_t kConnectingQueueMax = 4u << 20;

  EventLoop& loop_;
  NameLookup names_;
  const PeerSecrets secrets_;
  const NodeTls* const tls_;  // may be null
  std::function<void(LogLevel, std::string_view)> log_;
  Refusals refusals_;
  TransportEvents* events_ = nullptr;
  AdminCalls admin_calls_;
  std::string cluster_;
  PeerIdentity self_;
  uint32_t level_ = 0;
  std::map<NodeId, std::string> addresses_;
  std::map<Key, std::shared_ptr<Outgoing>> outgoing_;
  std::set<std::shared_ptr<Incoming>> incoming_;
  std::map<Key, Traffic> traffic_;
  // Accepted connections for forwards that the peer was not seen to close. It may still write into them.
  std::map<Key, Incarnation> open_at_peer_;
  // Accepted connections that wait for the end of the one that they replace; null: that end has come first.
  std::map<Key, std::shared_ptr<Incoming>> successors_;
  std::set<std::shared_ptr<Outgoing>> dirty_;
  PeerNetMetrics metrics_;
  Instant secret_required_since_ = kNever;
  bool closed_ = false;
};

}  // namespace cairn::server
