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

// A connection that ClientServer goes on with. Whoever has it closes `fd`.
struct LoadedClient {
  int fd = -1;
  uint64_t id = 0;  // of the session: the client may know it
  std::string peer_address;
  LoadingSession::Rest rest;
  std::unique_ptr<TlsStream> tls = {};  // null: plain
  std::string certificate_name = {};
};

class LoadingServer {
 public:
  struct Options {
    size_t clients_max = 10'000;
    Duration keepalive = 0;
    Duration patience = 0;   // commands wait for so long: most starts take less
    SessionOptions session;  // of every connection; addresses and descriptor are filled in
    std::string requirepass, second_password;
    std::function<void(Users&)> prepare_users;      // may be null
    std::map<std::string, std::string> parameters;  // CONFIG GET
    LoadingSink::Progress progress;                 // called on this server's thread, as the next one
    std::function<uint64_t()> new_session_id;
    TlsAcceptor* door = nullptr;  // null: there is no port for TLS
    std::string tls_address;
  };
  LoadingServer(const Clock& clock, Options options);
  ~LoadingServer();

  // Accepts on a socket that listens, beside whoever has it; -1: there is only the door.
  Result<void> start(int listening);
  std::vector<LoadedClient> stop();  // its thread has ended

 private:
  struct Connection;
  Result<void> share(int listening);
  void accept_next();
  void take_accepted();
  void add(boost::asio::ip::tcp::socket socket, AcceptedConnection accepted = {});
  bool send(Connection& connection);  // false: the connection has failed
  void tell_room();
  void ready(const Readiness::Event& event);
  void serve(const std::shared_ptr<Connection>& connection);
  void close(Connection& connection);

  const Clock& clock_;
  Options options_;
  Instant patient_until_ = 0;  // nothing is read before
  LoadingSink sink_;
  EventLoop loop_;  // its last tasks may hold sessions
  boost::asio::ip::tcp::acceptor acceptor_;
  Readiness readiness_;
  std::unordered_map<uint64_t, std::shared_ptr<Connection>> connections_;
  std::thread thread_;
};

}  // namespace cairn::server
