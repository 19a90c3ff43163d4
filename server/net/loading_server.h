// Serves Redis clients while the node loads its data (loading_session.h), on a thread of its own: the range loop does
// not run yet.
#pragma once

#include <boost/asio/ip/tcp.hpp>
#include <functional>
#include <map>
#include <memory>
#include <string>
#include <thread>
#include <unordered_map>
#include <vector>

#include "server/net/readiness.h"
#include "server/net/tls_acceptor.h"
#include "server/runtime/event_loop.h"
#include "server/session/answers/loading_session.h"

namespace cairn::server {

// A connection that the LoadingServer hands over to the ClientServer. Its holder must close `fd`.
struct LoadedClient {
  int fd = -1;
  uint64_t id = 0;  // The id of the session. It stays, because the client may know it.
  std::string peer_address;
  LoadingSession::Rest rest;
  std::unique_ptr<TlsStream> tls = {};  // Null for a plain connection.
  std::string certificate_name = {};
};

class LoadingServer {
 public:
  struct Options {
    size_t clients_max = 10'000;
    Duration keepalive = 0;
    Duration patience = 0;   // Commands wait so long before they get LOADING, because most starts take less.
    SessionOptions session;  // The options of every connection. The server fills in the addresses and the descriptor.
    std::string requirepass, second_password;
    std::function<void(Users&)> prepare_users;      // This may be null.
    std::map<std::string, std::string> parameters;  // What CONFIG GET answers.
    LoadingSink::Progress progress;  // `progress` and `new_session_id` are called on this server's thread.
    std::function<uint64_t()> new_session_id;
    TlsAcceptor* tls_acceptor = nullptr;  // Null if there is no port for TLS.
    std::string tls_address;
  };
  LoadingServer(const Clock& clock, Options options);
  ~LoadingServer();

  // Accepts connections on a listening socket, which stays with its owner. With -1 it serves only the port for TLS.
  Result<void> start(int listening);
  std::vector<LoadedClient> stop();  // Ends the server's thread, and returns the connections that are still open.

 private:
  struct Connection;
  Result<void> start_accepting_on_duplicate_fd(int listening);
  void accept_next();
  void adopt_accepted_tls_connections();
  void add_connection(boost::asio::ip::tcp::socket socket, AcceptedConnection accepted = {});
  bool send_pending_output(Connection& connection);  // Returns false if the connection has failed.
  void update_tls_connection_limit();
  void on_socket_ready(const Readiness::Event& event);
  void read_and_answer_commands(const std::shared_ptr<Connection>& connection);
  void close(Connection& connection);

  const Clock& clock_;
  Options options_;
  Instant patient_until_ = 0;  // No request is read before this time.
  LoadingSink sink_;
  EventLoop loop_;  // The loop's last tasks may still hold sessions, so the order of the members matters.
  boost::asio::ip::tcp::acceptor acceptor_;
  Readiness readiness_;
  std::unordered_map<uint64_t, std::shared_ptr<Connection>> connections_;
  std::thread thread_;
};

}  // namespace cairn::server
