// Listens for Redis clients and moves bytes between their sockets and their sessions.
#pragma once

#include <boost/asio/ip/tcp.hpp>
#include <memory>
#include <string>
#include <unordered_map>
#include <vector>

#include "base/metrics.h"
#include "config/settings/clients.h"
#include "server/net/loading_server.h"
#include "server/net/readiness.h"
#include "server/runtime/event_loop.h"
#include "server/session/session.h"

namespace cairn::server {

class CommandRouter;

struct ClientNetMetrics {
  Counter accepted, rejected, closed, bytes_in, bytes_out;
};

// Thread safety: on the range loop.
class ClientServer {
 public:
  struct Options : config::ConnectionSettings {
    size_t read_bytes = 16 * 1024;  // The most bytes that one read takes from a socket.
    SessionLimits limits;
    uint64_t unauthenticated_output = 16u << 10;
  };
  ClientServer(EventLoop& loop, CommandRouter& router, CommandStats* stats, const Options& options);
  ~ClientServer();

  // Opens the plain port, unless `address` is empty. Fails with kInUse if it is taken. Clients wait until serve().
  Result<void> listen(const std::string& address);
  // Opens the TLS port, as listen() opens the plain one.
  Result<void> listen_for_tls(const std::string& address, const NodeTls& tls, NodeTls::Log log);
  TlsAcceptor* door() { return door_.get(); }  // null: there is no port for TLS
  // Opens the port whose connections are treated as Redis Cluster clients. It may be called before or after serve().
  Result<void> listen_for_cluster_clients(const std::string& address);
  int listening() { return plain_.acceptor.native_handle(); }  // -1: there is no plain port
  // Starts accepting clients, and takes over `clients`, which connected while the node was loading its data.
  void serve(std::vector<LoadedClient> clients);
  // Changes the options. Existing connections keep their parser limits and keepalive.
  void set_options(const Options& options);
  void stop_accepting();
  // Begins a graceful shutdown: nothing more is read, all that was read is answered, and each connection is closed
  // after its last reply. `done` runs when all clients have gone or `limit` has passed; call close_all() then. While
  // commands are still unanswered it waits longer, up to `commands_until`.
  void finish(Duration limit, Task done, Instant commands_until = 0);
  void close_all();

  // Notes that the session has new output, which is sent at the end of this event loop iteration.
  void output_ready(uint64_t session);
  bool end_turn();  // Sends the new output of all sessions. Returns false if there was none.

  // How long one event loop iteration may serve clients. Those that still have commands to run then wait for the next
  // iteration, so that replies are sent in between.
  static constexpr Duration kTurn = 10 * kMillisecond;

  size_t connections() const { return connections_.size(); }
  size_t clients_max() const { return options_.clients_max; }
  const ClientNetMetrics& metrics() const { return metrics_; }

 private:
  struct Connection;
  struct Port {
    boost::asio::ip::tcp::acceptor acceptor;
    std::string address = {};
  };
  void accept_next(Port& port);
  void add(boost::asio::ip::tcp::socket socket, const Port& port);
  void take_accepted();
  void tell_room();
  // Creates the Connection of a new client. Returns null if there is no memory.
  std::shared_ptr<Connection> enter(uint64_t id, SessionOptions session, std::unique_ptr<TlsStream> tls = nullptr);
  SessionOptions session_options(const Port& port, bool tls = false) const;
  void end(Connection& connection);
  void discard(const std::shared_ptr<Connection>& connection);
  void watch_end(Instant deadline, Task done);
  void ready(const Readiness::Event& event);
  bool may_read(const Connection& connection) const;
  void read(const std::shared_ptr<Connection>& connection);
  void read_on(const std::shared_ptr<Connection>& connection);
  void next_turn(const std::shared_ptr<Connection>& connection);
  void post_unread();
  void run_unread();
  void rest(const std::shared_ptr<Connection>& connection);
  bool turn_over();
  void go_on(const std::shared_ptr<Connection>& connection);
  bool finished(const Connection& connection) const;
  void flush(const std::shared_ptr<Connection>& connection);
  void client_ended(const std::shared_ptr<Connection>& connection);
  void close(const std::shared_ptr<Connection>& connection);
  void mark(const std::shared_ptr<Connection>& connection);
  void tick();
  // Closes a connection that has been too long in a state, or holds too much; true if it did.
  bool enforce(const std::shared_ptr<Connection>& connection, Instant now);
  // Returns the counter of the limit that the connection exceeds, or null.
  Counter* broken_limit(Connection& connection, Instant now);
  bool over_output_limit(Connection& connection, Instant now);

  EventLoop& loop_;
  CommandRouter& router_;
  CommandStats* stats_;
  Options options_;
  Port plain_, cluster_;
  std::string tls_address_;
  std::unique_ptr<TlsAcceptor> door_;
  Readiness readiness_;
  std::unordered_map<uint64_t, std::shared_ptr<Connection>> connections_;
  std::vector<std::shared_ptr<Connection>> dirty_;
  // The connections that have more to read or to run, in the order in which they will be served.
  std::vector<std::shared_ptr<Connection>> unread_;
  bool unread_posted_ = false;  // A task that serves `unread_` has been posted.
  bool unread_waits_ = false;   // `unread_` waits for the end of this loop iteration.
  Instant turn_began_ = 0;      // When this loop iteration served its first client, or 0.
  ClientNetMetrics metrics_;
  bool finishing_ = false;
  Instant commands_until_ = 0;  // See finish().
  bool closed_ = false;
  // Posted tasks check this to see whether the server still exists.
  std::shared_ptr<bool> alive_ = std::make_shared<bool>(true);
};

}  // namespace cairn::server
