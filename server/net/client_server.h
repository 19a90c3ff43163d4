// Listens for Redis clients and moves bytes between their sockets and their sessions.
#pragma once

#include <array>
#include <boost/asio/ip/tcp.hpp>
#include <functional>
#include <memory>
#include <string>
#include <unordered_map>
#include <vector>

#include "base/metrics.h"
#include "config/settings/clients.h"
#include "server/call/standstill.h"
#include "server/net/loading_server.h"
#include "server/net/socket_set.h"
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
    size_t read_bytes = 16 * 1024;  // asked for at once from one socket
    SessionLimits limits;
    uint64_t unauthenticated_output = 16u << 10;
    size_t socket_threads = 0;  // Only listen() reads it. With 0 the range loop serves the sockets itself.
  };
  ClientServer(EventLoop& loop, CommandRouter& router, CommandStats* stats, const Options& options);
  ~ClientServer();

  Result<void> listen(const std::string& address);  // kInUse. Clients wait until serve(). Empty: no plain port
  Result<void> listen_for_tls(const std::string& address, const NodeTls& tls, NodeTls::Log log);  // likewise
  TlsAcceptor* door() { return door_.get(); }  // null: there is no port for TLS
  // Whoever connects there is a cluster client. It may be called before serve(), or after it.
  Result<void> listen_for_cluster_clients(const std::string& address);
  // Takes the Sentinel port or an internal one. It refuses connections until serve(), so that a client tries its next
  // node meanwhile. Fails with kInUse.
  Result<void> bind_port(PortKind kind, const std::string& address);
  int listening() { return port_of(PortKind::kClients).acceptor.native_handle(); }  // -1: there is no plain port
  // From now on clients are accepted. `clients` were, while the node was loading its data.
  void serve(std::vector<LoadedClient> clients);
  // What is different from now on; connections that exist keep their parser limits and keepalive.
  void set_options(const Options& options);
  void stop_accepting();
  // Reads nothing more. Whatever was read is answered, and every client sees the end of the connection behind its last
  // reply. `done` when all have gone or `limit` has passed; close_all() has to follow. While commands have no
  // replies yet it waits longer, up to `commands_until`.
  void finish(Duration limit, Task done, Instant commands_until = 0);
  void close_all();

  // The session has new output: its connection is written at the end of the turn.
  void output_ready(uint64_t session);
  bool end_turn();  // false: nobody had any

  // Of one turn: clients that have something to run after that wait for the next one, so that replies leave in between.
  static constexpr Duration kTurn = 10 * kMillisecond;

  // Is told how many descriptors clients may hold until the next call. Set it before serve().
  std::function<void(size_t)> on_connections;

  size_t connections() const { return connections_.size(); }
  size_t clients_max() const { return options_.clients_max; }
  const ClientNetMetrics& metrics() const { return metrics_; }
  const SocketSet& sockets() const { return sockets_; }

 private:
  struct Connection;
  struct Port {
    PortKind kind;
    boost::asio::ip::tcp::acceptor acceptor;
    std::string address = {};
  };
  Port& port_of(PortKind kind) { return ports_[static_cast<size_t>(kind)]; }
  void accept_next(Port& port);
  void add(boost::asio::ip::tcp::socket socket, const Port& port);
  void take_accepted();
  void tell_room();
  // Null: no memory.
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
  void watch_standstill(Instant now);
  void refuse_if_abandoned(const std::shared_ptr<Connection>& connection);
  void go_on(const std::shared_ptr<Connection>& connection);
  bool finished(const Connection& connection) const;
  void flush(const std::shared_ptr<Connection>& connection);
  void send(const std::shared_ptr<Connection>& connection);
  bool holds_output(const Connection& connection) const;
  bool waits_for_send(const Connection& connection) const;
  void sent_by_thread(uint64_t id, const SendResult& result);
  void sent(const std::shared_ptr<Connection>& connection, const SendResult& result);
  void after_output(const std::shared_ptr<Connection>& connection);
  void client_ended(const std::shared_ptr<Connection>& connection);
  void close(const std::shared_ptr<Connection>& connection);
  void mark(const std::shared_ptr<Connection>& connection);
  void tick();
  // Closes a connection that has been too long in a state, or holds too much; true if it did.
  bool enforce(const std::shared_ptr<Connection>& connection, Instant now);
  Counter* broken_limit(Connection& connection, Instant now);  // which counts; null: none
  bool over_output_limit(Connection& connection, Instant now);
  void keep_memory_budget(Instant now);

  EventLoop& loop_;
  CommandRouter& router_;
  CommandStats* stats_;
  Options options_;
  std::array<Port, 5> ports_;  // In the order of PortKind.
  std::string tls_address_;
  std::unique_ptr<TlsAcceptor> door_;
  SocketSet sockets_;
  std::unordered_map<uint64_t, std::shared_ptr<Connection>> connections_;
  std::vector<std::shared_ptr<Connection>> dirty_;
  std::vector<std::shared_ptr<Connection>>
      unread_;                  // have more to read or to run, in the order in which it is their turn
  bool unread_posted_ = false;  // a task will look at them
  bool unread_waits_ = false;   // for the end of the turn
  Instant turn_began_ = 0;      // the first client was served in this turn; 0: none was
  Standstill standstill_;
  ClientNetMetrics metrics_;
  bool finishing_ = false;
  Instant commands_until_ = 0;  // See finish().
  bool closed_ = false;
  std::shared_ptr<bool> alive_ = std::make_shared<bool>(true);  // a task that comes too late finds it gone
};

}  // namespace cairn::server
