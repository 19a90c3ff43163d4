#include "server/net/loading_server.h"

#include <pthread.h>
#include <sys/socket.h>
#include <unistd.h>

#include <array>
#include <utility>

#include "server/net/client_socket.h"
#include "server/net/endpoints.h"

namespace cairn::server {

using boost::asio::ip::tcp;
using ErrorCodeT = boost::system::error_code;

namespace {
constexpr int kReadsAtOnce = 16;  // The limit of consecutive reads from one connection, for fairness.
}  // namespace

struct LoadingServer::Connection {
  Connection(int descriptor, uint64_t id, CommandSink& sink, const SessionOptions& options)
      : fd(descriptor), session(id, sink, options) {}
  int fd;  // -1 after the socket is closed or handed over.
  LoadingSession session;
  std::unique_ptr<TlsStream> tls;
  std::string certificate_name;
  bool readable = false;  // the kernel may have input
  bool blocked = false;   // the kernel takes no output
};

LoadingServer::LoadingServer(const Clock& clock, Options options)
    : clock_(clock),
      options_(std::move(options)),
      sink_(clock, options_.requirepass, options_.parameters, options_.progress, options_.second_password),
      loop_(clock),
      acceptor_(loop_.context()),
      readiness_(loop_.context(), [this](const Readiness::Event& event) { on_socket_ready(event); }) {
  if (options_.prepare_users) options_.prepare_users(sink_.hub().users);
  // CLIENT KILL ends another connection than the one that it came from.
  sink_.hub().output_ready = [this](uint64_t id) {
    loop_.post([this, id] {
      if (const auto found = connections_.find(id); found != connections_.end())
        read_and_answer_commands(std::shared_ptr(found->second));
    });
  };
}

LoadingServer::~LoadingServer() {
  for (const LoadedClient& client : stop()) ::close(client.fd);
}

Result<void> LoadingServer::start_accepting_on_duplicate_fd(int listening) {
  const int fd = ::dup(listening);
  sockaddr_storage address{};
  socklen_t length = sizeof address;
  if (fd < 0 || ::getsockname(fd, reinterpret_cast<sockaddr*>(&address), &length) != 0) {
    if (fd >= 0) ::close(fd);
    return Error{ErrorCode::kIoError, "no descriptor for serving clients while the data are loaded"};
  }
  ErrorCodeT error;
  acceptor_.assign(address.ss_family == AF_INET6 ? tcp::v6() : tcp::v4(), fd, error);
  if (error) return Error{ErrorCode::kIoError, "serving clients while the data are loaded: " + error.message()};
  accept_next();
  return {};
}

Result<void> LoadingServer::start(int listening) {
  CAIRN_TRY_VOID(readiness_.open());
  if (listening >= 0) CAIRN_TRY_VOID(start_accepting_on_duplicate_fd(listening));
  update_tls_connection_limit();
  if (options_.tls_acceptor != nullptr)
    options_.tls_acceptor->on_accepted([this] { loop_.post([this] { adopt_accepted_tls_connections(); }); });
  patient_until_ = clock_.now() + options_.patience;
  loop_.run_after(options_.patience, [this] {
    const auto connections = connections_;
    for (const auto& [id, connection] : connections) read_and_answer_commands(connection);
  });
  thread_ = std::thread([this] {
    pthread_setname_np(pthread_self(), "cairn-loading");
    loop_.run([] {});
  });
  return {};
}

std::vector<LoadedClient> LoadingServer::stop() {
  if (!thread_.joinable()) return {};
  if (options_.tls_acceptor != nullptr) options_.tls_acceptor->on_accepted({});
  // The shutdown is posted, so that connections which were just accepted are registered first.
  loop_.post([this] {
    ErrorCodeT ignored;
    acceptor_.close(ignored);
    loop_.post([this] { loop_.stop(); });
  });
  thread_.join();
  std::vector<LoadedClient> clients;
  for (const auto& [id, connection] : connections_) {
    if (connection->fd < 0) continue;
    clients.push_back({std::exchange(connection->fd, -1), id, connection->session.session().client().peer_address,
                       connection->session.take_state_for_handover(), std::move(connection->tls),
                       connection->certificate_name});
    sink_.hub().remove(id);
  }
  connections_.clear();
  return clients;
}

void LoadingServer::accept_next() {
  acceptor_.async_accept([this](const ErrorCodeT& error, tcp::socket socket) {
    if (!error) add_connection(std::move(socket));
    if (!acceptor_.is_open()) return;
    if (!error) return accept_next();
    loop_.run_after(50 * kMillisecond, [this] { accept_next(); });  // out of descriptors
  });
}

void LoadingServer::adopt_accepted_tls_connections() {
  for (AcceptedConnection& accepted : options_.tls_acceptor->take()) {
    if (connections_.size() >= options_.clients_max) {
      refuse_client(accepted.fd, accepted.tls.get());
    } else if (auto socket = socket_of(loop_.context(), accepted.fd)) {
      add_connection(std::move(*socket), std::move(accepted));
    }
  }
}

void LoadingServer::update_tls_connection_limit() {
  if (options_.tls_acceptor != nullptr) options_.tls_acceptor->set_room(options_.clients_max - connections_.size());
}

void LoadingServer::add_connection(tcp::socket socket, AcceptedConnection accepted) {
  if (connections_.size() >= options_.clients_max) return refuse_client(std::move(socket));
  SessionOptions session = options_.session;
  session.tls = accepted.tls != nullptr;
  session.certificate_name = accepted.certificate_name;
  if (session.tls) session.local_address = options_.tls_address;
  const int fd = prepare_client(std::move(socket), options_.keepalive, session);
  if (fd < 0) return;
  const uint64_t id = options_.new_session_id();
  const auto connection = std::make_shared<Connection>(fd, id, sink_, session);
  connection->tls = std::move(accepted.tls);
  connection->certificate_name = std::move(accepted.certificate_name);
  connection->readable = session.tls;  // Commands may have come with the end of the handshake.
  if (!readiness_.add(fd, id)) return close(*connection);
  connections_.emplace(id, connection);
  update_tls_connection_limit();
  sink_.hub().add(connection->session.session());
}

void LoadingServer::on_socket_ready(const Readiness::Event& event) {
  const auto found = connections_.find(event.token);
  if (found == connections_.end()) return;
  const std::shared_ptr<Connection> connection = found->second;
  if (event.gone) return close(*connection);
  connection->readable = connection->readable || event.readable;
  if (event.writable) connection->blocked = false;
  read_and_answer_commands(connection);
}

bool LoadingServer::send_pending_output(Connection& connection) {
  std::string& output = connection.session.output();
  while (!output.empty() && !connection.blocked) {
    size_t done = 0;
    if (connection.tls) {
      const iovec piece{output.data(), output.size()};
      const Sent sent = send_secured(connection.fd, *connection.tls, {&piece, 1}, done);
      if (sent == Sent::kFailed) return false;
      connection.blocked = sent == Sent::kNoRoom;
    } else {
      const ssize_t sent = ::send(connection.fd, output.data(), output.size(), MSG_DONTWAIT | MSG_NOSIGNAL);
      if (sent < 0 && errno != EAGAIN && errno != EINTR) return false;
      connection.blocked = sent < 0 && errno == EAGAIN;
      done = sent > 0 ? static_cast<size_t>(sent) : 0;
    }
    output.erase(0, done);
  }
  return true;
}

void LoadingServer::read_and_answer_commands(const std::shared_ptr<Connection>& connection) {
  LoadingSession& session = connection->session;
  if (connection->fd < 0) return;
  if (session.session().killed()) return close(*connection);
  for (int reads = 0;; ++reads) {
    const std::string& output = session.output();
    if (!send_pending_output(*connection)) return close(*connection);
    if (session.wants_close()) {
      if (output.empty()) close(*connection);
      return;
    }
    if (!connection->readable || session.paused() || clock_.now() < patient_until_) return;
    if (reads == kReadsAtOnce) return loop_.post([this, connection] { read_and_answer_commands(connection); });
    std::array<char, 16 * 1024> space;
    const Received got = receive_from_client(connection->fd, connection->tls.get(), space, true);
    // The client has half-closed, and still waits for its replies.
    if (got.next == Received::Next::kEnd && !output.empty()) return;
    if (got.next == Received::Next::kEnd || got.next == Received::Next::kFailed) return close(*connection);
    connection->readable = got.next == Received::Next::kMore;
    if (got.bytes > 0) session.run_or_hold_client_input({space.data(), got.bytes});
  }
}

void LoadingServer::close(Connection& connection) {
  if (connection.fd < 0) return;
  if (connection.tls) say_goodbye(connection.fd, *connection.tls);
  ::close(std::exchange(connection.fd, -1));
  const uint64_t id = connection.session.session().id();
  sink_.hub().remove(id);
  connection.session.session().on_close();
  connections_.erase(id);
  update_tls_connection_limit();
}

}  // namespace cairn::server
