#include "server/net/client_server.h"

#include <fmt/format.h>
#include <linux/sockios.h>
#include <poll.h>
#include <sys/ioctl.h>

#include <algorithm>
#include <array>
#include <boost/asio/steady_timer.hpp>
#include <map>

#include "base/assert.h"
#include "base/memory_budget.h"
#include "server/coordination/clients/command_router.h"
#include "server/net/client_socket.h"
#include "server/net/endpoints.h"
#include "server/observe/logging.h"

namespace cairn::server {

namespace asio = boost::asio;
using asio::ip::tcp;
using ErrorCodeT = boost::system::error_code;

namespace {
constexpr Duration kTick = 250 * kMillisecond;
static_assert(2 * kTick <= Standstill::kGap);
constexpr Duration kStalledMax = 2 * kSecond;
constexpr Duration kEndTick = 5 * kMillisecond;
constexpr Duration kEndGrace = 100 * kMillisecond;  // of silence: the client has seen the end, or does not look
constexpr Duration kIdle = kSecond;          // of silence: a connection gives back what it keeps for the next command
constexpr size_t kUnawaitedMax = 16 * 1024;  // Larger output is freed as soon as a socket thread has sent it.

}  // namespace

struct ClientServer::Connection {
  Connection(uint64_t id, CommandSink& sink, SessionOptions options)
      : fd(options.fd), session(id, sink, std::move(options)) {
    session.watch_unread_input(readable);
  }

  const int fd;  // `socket` owns it. It stays open as long as `socket` exists, also on a socket thread.
  Session session;
  std::unique_ptr<ClientSocket> socket;  // It is null once the connection is closed.
  bool readable = false;                 // `socket` may have input that was not read yet
  bool hangup = false;                   // what is to be read ends with the end: the client sends no more
  bool ended = false;                    // the client sends no more; it may wait for replies
  bool unread = false;                   // in unread_
  bool rested = false;                   // in unread_, to go on with commands that were read
  bool writing = false;                  // the kernel's buffer is full: waiting for room
  bool sending = false;                  // A socket thread has a copy of the output, and has not reported the result.
  bool rests_for_send = false;           // Commands waited for the output to leave when the last send began.
  bool dirty = false;
  bool ending = false;       // the client was told that nothing more comes; what it still sends is thrown away
  Instant silent_since = 0;  // while it is ending
  bool closed = false;
  Instant soft_since = 0;          // above the soft output limit since then; 0: below
  Instant stalled_since = kNever;  // Since then the client has had output to take, and has taken none.
  int queued_in_kernel = 0;        // The bytes of the socket's send queue at the last tick.
  uint64_t soft_taken = 0;         // bytes that the client took in that time
};

ClientServer::ClientServer(EventLoop& loop, CommandRouter& router, CommandStats* stats, const Options& options)
    : loop_(loop),
      router_(router),
      stats_(stats),
      options_(options),
      ports_{{{PortKind::kClients, tcp::acceptor(loop.context())},
              {PortKind::kCluster, tcp::acceptor(loop.context())},
              {PortKind::kSentinel, tcp::acceptor(loop.context())},
              {PortKind::kInternal, tcp::acceptor(loop.context())},
              {PortKind::kInternalCluster, tcp::acceptor(loop.context())}}},
      sockets_(
          loop, [this](const Readiness::Event& event) { ready(event); },
          [this](uint64_t id, const SendResult& result) { sent_by_thread(id, result); }) {}

ClientServer::~ClientServer() { close_all(); }

Result<void> ClientServer::listen(const std::string& address) {
  CAIRN_TRY_VOID(sockets_.open(options_.socket_threads));
  Port& plain = port_of(PortKind::kClients);
  if (!address.empty()) CAIRN_TRY_VOID(listen_on(plain.acceptor, address));
  plain.address = address;
  return {};
}

Result<void> ClientServer::listen_for_tls(const std::string& address, const NodeTls& tls, NodeTls::Log log) {
  door_ = std::make_unique<TlsAcceptor>(tls, std::move(log));
  tls_address_ = address;
  return door_->listen(address);
}

void ClientServer::set_options(const Options& options) {
  options_ = options;
  tell_room();
}

void ClientServer::tell_room() {
  if (door_) door_->set_room(options_.clients_max - std::min(options_.clients_max, connections_.size()));
  // The thread for TLS handshakes accepts by itself, as long as there is room.
  if (on_connections) on_connections(std::max(connections_.size(), door_ ? options_.clients_max : 0));
}

Result<void> ClientServer::listen_for_cluster_clients(const std::string& address) {
  tcp::acceptor acceptor(loop_.context());
  CAIRN_TRY_VOID(listen_on(acceptor, address));
  Port& port = port_of(PortKind::kCluster);
  port = {PortKind::kCluster, std::move(acceptor), address};
  accept_next(port);
  return {};
}

Result<void> ClientServer::bind_port(PortKind kind, const std::string& address) {
  CAIRN_ASSERT_MSG(kind != PortKind::kClients && kind != PortKind::kCluster, "these ports listen at once");
  port_of(kind).address = address;
  if (kind == PortKind::kSentinel) router_.hub().listeners.has_sentinel_port = true;
  return bind_to(port_of(kind).acceptor, address);
}

void ClientServer::serve(std::vector<LoadedClient> clients) {
  Port& plain = port_of(PortKind::kClients);
  for (LoadedClient& client : clients) {
    SessionOptions options = session_options(plain, client.tls != nullptr);
    options.certificate_name = client.certificate_name;
    options.fd = client.fd;
    options.peer_address = client.peer_address;
    const auto connection = enter(client.id, std::move(options), std::move(client.tls));
    if (!connection) continue;
    LoadingSession::go_on(std::move(client.rest), connection->session);
    mark(connection);
  }
  if (plain.acceptor.is_open()) accept_next(plain);
  for (const PortKind kind : {PortKind::kSentinel, PortKind::kInternal, PortKind::kInternalCluster}) {
    Port& port = port_of(kind);
    if (!port.acceptor.is_open()) continue;
    const Result<void> listens = begin_listening(port.acceptor, port.address);
    const std::string missing = kind == PortKind::kSentinel ? "no Sentinel port: " : "no internal port: ";
    listens ? accept_next(port) : log_line(LogLevel::kError, missing + listens.error().message);
  }
  tell_room();
  if (door_) {
    door_->on_accepted([this, alive = std::weak_ptr(alive_)] {
      loop_.post([this, alive] {
        if (!alive.expired()) take_accepted();
      });
    });
  }
  tick();
}

void ClientServer::stop_accepting() {
  ErrorCodeT ignored;
  for (Port& port : ports_) port.acceptor.close(ignored);
  if (!door_) return;
  door_->stop_accepting();
  door_->on_accepted({});
}

void ClientServer::close_all() {
  closed_ = true;
  stop_accepting();
  auto connections = std::exchange(connections_, {});
  for (auto& [id, connection] : connections) {
    if (!connection->closed) {
      connection->sending = false;  // The last send may overlap the one before it.
      flush(connection);  // replies that are due go out; what the kernel does not take is lost with the connection
      connection->closed = true;
      connection->session.on_close();
      router_.remove_session(id);
      connection->socket.reset();
    }
  }
  dirty_.clear();
  unread_.clear();
  sockets_.stop();
}

void ClientServer::accept_next(Port& port) {
  port.acceptor.async_accept([this, &port](const ErrorCodeT& error, tcp::socket socket) {
    loop_.note_awake();
    if (closed_ || error == asio::error::operation_aborted || !port.acceptor.is_open()) return;
    if (error) {  // out of descriptors: not again at once
      loop_.run_after(50 * kMillisecond, [this, &port] {
        if (!closed_ && port.acceptor.is_open()) accept_next(port);
      });
      return;
    }
    add(std::move(socket), port);
    accept_next(port);
  });
}

SessionOptions ClientServer::session_options(const Port& port, bool tls) const {
  SessionOptions session;
  session.limits = options_.limits;
  session.local_address = tls && port.kind == PortKind::kClients ? tls_address_ : port.address;
  session.tls = tls;
  session.cluster_port = port.kind == PortKind::kCluster || port.kind == PortKind::kInternalCluster;
  session.sentinel_port = port.kind == PortKind::kSentinel;
  session.internal_port = port.kind == PortKind::kInternal || port.kind == PortKind::kInternalCluster;
  session.stats = stats_;
  return session;
}

void ClientServer::add(tcp::socket socket, const Port& port) {
  const bool may_be_plain = !port_of(PortKind::kClients).address.empty();
  if (connections_.size() >= options_.clients_max) {
    metrics_.rejected.add_owned();
    if (may_be_plain) refuse_client(std::move(socket));
    return;
  }
  if (door_ && port.kind != PortKind::kClients) {
    ErrorCodeT error;
    const int fd = socket.release(error);
    if (!error) door_->add(fd, port.kind, may_be_plain);
    return;
  }
  SessionOptions session = session_options(port);
  if (prepare_client(std::move(socket), options_.keepalive, session) < 0) return;
  (void)enter(router_.new_session_id(), std::move(session));
}

void ClientServer::take_accepted() {
  if (closed_ || finishing_) return;
  for (AcceptedConnection& accepted : door_->take()) {
    if (connections_.size() >= options_.clients_max) {
      metrics_.rejected.add_owned();
      refuse_client(accepted.fd, accepted.tls.get());
      continue;
    }
    SessionOptions session = session_options(port_of(accepted.port), accepted.tls != nullptr);
    session.certificate_name = std::move(accepted.certificate_name);
    auto socket = socket_of(loop_.context(), accepted.fd);
    if (!socket || prepare_client(std::move(*socket), options_.keepalive, session) < 0) continue;
    (void)enter(router_.new_session_id(), std::move(session), std::move(accepted.tls));
  }
}

std::shared_ptr<ClientServer::Connection> ClientServer::enter(uint64_t id, SessionOptions session,
                                                              std::unique_ptr<TlsStream> tls) {
  const bool has_tls = tls != nullptr;
  auto connection = std::make_shared<Connection>(id, router_, std::move(session));
  connection->socket = sockets_.add(id, connection->fd, std::move(tls));
  if (!connection->socket) {
    metrics_.rejected.add_owned();
    return nullptr;
  }
  connections_.emplace(id, connection);
  router_.add_session(connection->session);
  metrics_.accepted.add_owned();
  tell_room();
  watch_standstill(router_.now());
  if (standstill_.has_backlog()) refuse_if_abandoned(connection);  // It may have waited to be accepted.
  if (has_tls) {  // Nobody reports the commands that have come with the end of the handshake.
    connection->readable = true;
    next_turn(connection);
  }
  return connection;
}

void ClientServer::ready(const Readiness::Event& event) {
  const auto found = connections_.find(event.token);
  if (found == connections_.end()) return;  // closed earlier in this turn
  const std::shared_ptr<Connection> connection = found->second;
  if (event.gone) return close(connection);  // nobody reads a reply: what was not begun is not begun any more
  if (event.writable && connection->writing) {
    connection->writing = false;
    mark(connection);
  }
  if (!event.readable) return;
  connection->readable = true;
  if (connection->ending) return discard(connection);
  if (event.hangup) {
    watch_standstill(router_.now());
    client_ended(connection);
  }
  if (connection->unread || !may_read(*connection)) return;
  if (turn_over()) return next_turn(connection);
  read(connection);
}

// Told at once, although what it sent before may have to be read yet: nothing of it may wait for long from now on.
void ClientServer::client_ended(const std::shared_ptr<Connection>& connection) {
  if (std::exchange(connection->hangup, true)) return;
  connection->session.on_client_end();
  mark(connection);
}

bool ClientServer::turn_over() {
  const Instant now = router_.now();
  watch_standstill(now);
  if (turn_began_ == 0) turn_began_ = now;
  return now - std::min(now, turn_began_) >= kTurn;
}

// This runs before any read, so no command that has lain in a socket during a standstill begins unchecked.
void ClientServer::watch_standstill(Instant now) {
  if (!standstill_.look(now)) return;
  for (const auto& [id, connection] : std::unordered_map(connections_)) refuse_if_abandoned(connection);
}

// The kernel is asked, because the event that tells of the end may come after the input, as from a socket thread.
void ClientServer::refuse_if_abandoned(const std::shared_ptr<Connection>& connection) {
  pollfd state{.fd = connection->fd, .events = POLLRDHUP, .revents = 0};
  if (connection->closed || ::poll(&state, 1, 0) <= 0) return;
  connection->hangup = true;
  connection->session.on_client_end(/*gave_up=*/true);
  mark(connection);
}

bool ClientServer::may_read(const Connection& connection) const {
  return connection.readable && !connection.closed && !finishing_ && !connection.session.paused() &&
         !connection.session.wants_close();
}

void ClientServer::read(const std::shared_ptr<Connection>& connection) {
  // One read a turn, so that one busy client does not starve the others.
  const std::span<char> space = connection->session.input_space(options_.read_bytes);
  const Received got = connection->socket->receive(space, connection->hangup);
  const bool failed = got.next == Received::Next::kFailed;
  if (got.next == Received::Next::kEnd || failed) {
    connection->session.input_filled(0);
    connection->readable = false;
    connection->ended = true;
    client_ended(connection);
    if (failed || finished(*connection)) close(connection);
    return;
  }
  connection->readable = got.next == Received::Next::kMore;
  connection->session.input_filled(got.bytes);
  metrics_.bytes_in.add_owned(got.bytes);
  mark(connection);
  read_on(connection);
}

// It has ended, and has everything that it asked for.
bool ClientServer::finished(const Connection& connection) const {
  return connection.ended && connection.session.idle();
}

// Reads more next turn if there may be more and the session takes it.
void ClientServer::read_on(const std::shared_ptr<Connection>& connection) {
  if (may_read(*connection)) next_turn(connection);
}

void ClientServer::next_turn(const std::shared_ptr<Connection>& connection) {
  if (connection->unread) return;
  connection->unread = true;
  unread_.push_back(connection);
  post_unread();
}

void ClientServer::post_unread() {
  if (unread_waits_ || std::exchange(unread_posted_, true)) return;
  loop_.post([this, alive = std::weak_ptr(alive_)] {
    if (!alive.expired()) run_unread();
  });
}

void ClientServer::run_unread() {
  unread_posted_ = false;
  const auto waiting = std::exchange(unread_, {});
  for (size_t i = 0; i < waiting.size(); ++i) {
    if (turn_over()) {
      unread_.insert(unread_.begin(), waiting.begin() + static_cast<std::ptrdiff_t>(i), waiting.end());
      unread_waits_ = true;
      return;
    }
    const auto& next = waiting[i];
    next->unread = false;
    if (std::exchange(next->rested, false) && !next->closed) go_on(next);
    if (may_read(*next)) read(next);
  }
}

void ClientServer::go_on(const std::shared_ptr<Connection>& connection) {
  connection->session.go_on();
  mark(connection);
}

void ClientServer::mark(const std::shared_ptr<Connection>& connection) {
  if (connection->dirty || connection->closed) return;
  connection->dirty = true;
  dirty_.push_back(connection);
}

void ClientServer::output_ready(uint64_t session) {
  const auto found = connections_.find(session);
  if (found != connections_.end()) mark(found->second);
}

bool ClientServer::end_turn() {
  const bool any = sockets_.collect_sent() || !dirty_.empty();
  while (!dirty_.empty()) {
    const auto dirty = std::exchange(dirty_, {});
    for (const auto& connection : dirty) {
      connection->dirty = false;
      flush(connection);
    }
  }
  sockets_.submit();
  turn_began_ = 0;
  if (std::exchange(unread_waits_, false)) post_unread();
  return any;
}

void ClientServer::tick() {
  if (closed_) return;
  const Instant now = router_.now();
  watch_standstill(now);
  std::vector<std::shared_ptr<Connection>> broken;
  ClientCensus& census = router_.hub().census;
  census.input_bytes_max = census.output_bytes_max = 0;
  for (const auto& [id, connection] : connections_) {
    census.input_bytes_max = std::max(census.input_bytes_max, connection->session.input_bytes());
    census.output_bytes_max = std::max(census.output_bytes_max, connection->session.pending_bytes());
    if (broken_limit(*connection, now) != nullptr) {
      broken.push_back(connection);
      continue;
    }
    connection->session.watch_upload();
    if (now - std::min(now, connection->session.last_input()) < kIdle) continue;
    connection->session.trim();
    connection->socket->trim();
  }
  for (const auto& connection : broken) (void)enforce(connection, now);
  keep_memory_budget(now);
  loop_.run_after(kTick, [this, alive = std::weak_ptr(alive_)] {
    if (!alive.expired()) tick();
  });
}

// If connections have used up the budget, or commands wait for their memory, those go first that hold the most for a
// client that does not read.
void ClientServer::keep_memory_budget(Instant now) {
  MemoryBudget& budget = router_.memory_budget();
  uint64_t bytes = 0, reserved = 0, stalled_bytes = 0;
  const bool awaited = budget.has_waiting_turns();
  const uint64_t small_bytes = awaited ? WorkMemory::kUncountedBytes / 2 : MemoryBudget::kSmallBytes;
  std::multimap<uint64_t, std::shared_ptr<Connection>, std::greater<>> stalled;
  for (const auto& [id, connection] : connections_) {
    const uint64_t held = connection->session.memory_bytes() + connection->socket->memory_bytes();
    bytes += held;
    reserved += connection->session.recount_replies();
    if (!connection->writing || held <= small_bytes || connection->session.client().no_evict) continue;
    // The kernel reports room only when much of its queue has left, so the queue itself tells whether the client reads.
    int queued = 0;
    (void)::ioctl(connection->fd, SIOCOUTQ, &queued);
    const bool moves = std::exchange(connection->queued_in_kernel, queued) != queued;
    connection->stalled_since = moves ? now : std::min(connection->stalled_since, now);
    const Instant active = std::max(connection->stalled_since, connection->session.last_input());
    if (now < active + kStalledMax) continue;
    stalled.emplace(held, connection);
    stalled_bytes += held;
  }
  budget.set_measured(MemoryConsumer::kConnections, bytes - reserved);
  for (const auto& [held, connection] : stalled) {
    // The replies of clients that read leave by themselves, so they are no reason to disconnect another one.
    const bool blocks_turns = awaited && bytes > budget.total() / 8 && stalled_bytes > budget.total() / 16;
    const bool exhausts = budget.exhausted() && bytes > budget.total() / 4 && held > MemoryBudget::kSmallBytes;
    if (!blocks_turns && !exhausts) break;
    stalled_bytes -= held;
    log_line(LogLevel::kWarn,
             fmt::format("client {} has not read {} bytes of replies, and is disconnected: memory.budget is used up",
                         connection->session.client().peer_address, held));
    (void)budget.refuse(MemoryConsumer::kConnections);
    router_.hub().limits.output_buffer.add_owned();
    reserved -= std::min<uint64_t>(reserved, connection->session.recount_replies());
    close(connection);
    bytes -= held;
    budget.set_measured(MemoryConsumer::kConnections, bytes - std::min(bytes, reserved));
  }
}

Counter* ClientServer::broken_limit(Connection& connection, Instant now) {
  const Session& session = connection.session;
  ClientLimitMetrics& limits = router_.hub().limits;
  const auto over = [&](Duration limit, Instant since) { return limit != 0 && now > since && now - since >= limit; };
  if (over_output_limit(connection, now)) return &limits.output_buffer;
  if (!session.login().authenticated() && over(options_.login_timeout, session.created())) return &limits.login;
  if (session.outstanding_commands() == 0 && !session.postponed() && !session.client().listens() &&
      over(options_.idle_timeout, session.last_input())) {
    return &limits.idle;
  }
  return nullptr;
}

bool ClientServer::enforce(const std::shared_ptr<Connection>& connection, Instant now) {
  if (connection->closed) return true;
  Counter* limit = broken_limit(*connection, now);
  if (limit == nullptr) return false;
  limit->add_owned();
  close(connection);
  return true;
}

bool ClientServer::over_output_limit(Connection& connection, Instant now) {
  const uint64_t held = connection.session.output().size();
  // The hard limits judge what the kernel has not taken. During a send that is unknown, and sent() applies them.
  if (!connection.sending) {
    if (!connection.session.login().authenticated() && held > options_.unauthenticated_output) return true;
    if (options_.output_hard != 0 && held > options_.output_hard) return true;
  }
  const SharedSettings& shared = router_.hub().settings;
  const bool listens = connection.session.client().listens();
  const uint64_t soft = listens ? shared.listener_output_soft : options_.output_soft;
  if (soft == 0 || held <= soft) {
    connection.soft_since = 0;
    return false;
  }
  if (connection.soft_since == 0) {
    connection.soft_since = now;
    connection.soft_taken = 0;
  }
  if (now - connection.soft_since < (listens ? shared.listener_output_soft_time : options_.output_soft_time))
    return false;
  if (connection.soft_taken < soft) return true;
  connection.soft_since = now;
  connection.soft_taken = 0;
  return false;
}

void ClientServer::flush(const std::shared_ptr<Connection>& connection) {
  if (!connection->closed && connection->session.killed()) return close(connection);
  if (connection->closed) return;
  Session& session = connection->session;
  if (session.yields()) rest(connection);
  if (connection->sending) return connection->socket->await_send();  // Its result brings the connection here again.
  if (connection->writing) {                                         // what cannot leave grows
    if (session.output().size() > options_.unauthenticated_output) (void)enforce(connection, router_.now());
    // A pause of the session may have ended. A client that sends everything before it reads would wait forever.
    return read_on(connection);
  }
  if (session.output().empty()) return after_output(connection);
  if (holds_output(*connection)) return read_on(connection);
  send(connection);
}

// A client may send its commands and close without reading. Its kernel answers the first reply with a reset, after
// which no command starts. So the replies wait until the rest of the pipeline has run.
bool ClientServer::holds_output(const Connection& connection) const {
  const Session& session = connection.session;
  return connection.hangup && session.outstanding_commands() > 0 && !session.wants_close() && !finishing_ && !closed_ &&
         session.output().size() < options_.limits.output_rest;
}

void ClientServer::send(const std::shared_ptr<Connection>& connection) {
  Session& session = connection->session;
  connection->rests_for_send = session.resting();
  if (const auto result = connection->socket->send(session.output())) return sent(connection, *result);
  connection->sending = true;
  if (waits_for_send(*connection)) return connection->socket->await_send();
  // The result may lie unseen until the next turn, and that time must not count as the latency of the commands.
  const size_t offered = session.output().size();
  session.on_output_sent();
  if (session.output().size() != offered) mark(connection);
}

// Whether the connection has more to do once its output has left. If not, the result of a send need not wake the loop.
bool ClientServer::waits_for_send(const Connection& connection) const {
  const Session& session = connection.session;
  return session.output().size() > kUnawaitedMax || session.input_bytes() > 0 || session.paused() ||
         session.wants_close() || session.client().file.only_file || connection.readable || connection.hangup ||
         finishing_;
}

void ClientServer::sent_by_thread(uint64_t id, const SendResult& result) {
  const std::shared_ptr<Connection> connection = connections_.at(id);
  CAIRN_ASSERT(connection->sending);
  connection->sending = false;
  if (connection->session.killed()) return close(connection);  // The session has dropped its output.
  connection->session.output().consume(result.bytes);
  sent(connection, result);
}

void ClientServer::sent(const std::shared_ptr<Connection>& connection, const SendResult& result) {
  Session& session = connection->session;
  metrics_.bytes_out.add_owned(result.bytes);
  connection->soft_taken += result.bytes;
  if (result.bytes > 0) connection->stalled_since = kNever;
  if (result.sent == Sent::kFailed) return close(connection);
  if (!result.complete) {
    if (session.output().size() > options_.unauthenticated_output && enforce(connection, router_.now())) return;
    connection->writing = result.sent == Sent::kNoRoom;
    if (result.sent == Sent::kAll) rest(connection);  // there may be room for more, which nobody reports
    return read_on(connection);
  }
  if (connection->rests_for_send) return rest(connection);
  session.on_output_sent();
  if (!session.output().empty()) mark(connection);
  after_output(connection);
}

void ClientServer::after_output(const std::shared_ptr<Connection>& connection) {
  const Session& session = connection->session;
  if (session.yields()) return rest(connection);
  if ((session.wants_close() && session.output().empty()) || finished(*connection)) return close(connection);
  if (finishing_ && session.idle()) return end(*connection);
  read_on(connection);
}

// ---- the end ----

void ClientServer::finish(Duration limit, Task done, Instant commands_until) {
  stop_accepting();
  finishing_ = true;
  commands_until_ = commands_until;
  for (const auto& [id, connection] : connections_) {
    connection->session.stop_blocking();
    mark(connection);
  }
  watch_end(router_.now() + limit, std::move(done));
}

// Behind the last reply. Were the socket closed at once, a client that is still sending could lose replies that it has
// not read: the kernel answers what comes too late with a reset.
void ClientServer::end(Connection& connection) {
  if (std::exchange(connection.ending, true)) return;
  connection.socket->end_output();
  connection.silent_since = router_.now();
}

void ClientServer::discard(const std::shared_ptr<Connection>& connection) {
  std::array<char, 16 * 1024> space;
  Received got{0, Received::Next::kMore};
  for (int reads = 0; reads < 16 && got.next == Received::Next::kMore; ++reads) {
    got = connection->socket->receive(space, true);
    if (got.bytes > 0) connection->silent_since = router_.now();
  }
  if (got.next == Received::Next::kEnd || got.next == Received::Next::kFailed) return close(connection);
  connection->readable = got.next == Received::Next::kMore;  // more in the next look of watch_end()
}

void ClientServer::watch_end(Instant deadline, Task done) {
  const auto connections = connections_;
  for (const auto& [id, connection] : connections) {
    if (connection->ending && connection->readable && !connection->closed) discard(connection);
  }
  const Instant now = router_.now();
  const bool over = std::ranges::all_of(connections_, [&](const auto& entry) {
    return entry.second->ending && now >= entry.second->silent_since + kEndGrace;
  });
  const auto runs_commands = [](const auto& entry) { return entry.second->session.outstanding_commands() > 0; };
  if (std::ranges::any_of(connections_, runs_commands))
    deadline = std::max(deadline, std::min(now + 2 * kEndGrace, commands_until_));
  if (over || now >= deadline) return done();
  loop_.run_after(kEndTick, [this, alive = std::weak_ptr(alive_), deadline, done = std::move(done)]() mutable {
    if (!alive.expired()) watch_end(deadline, std::move(done));
  });
}

// Others come first.
void ClientServer::rest(const std::shared_ptr<Connection>& connection) {
  connection->rested = true;
  next_turn(connection);
}

void ClientServer::close(const std::shared_ptr<Connection>& connection) {
  if (connection->closed) return;
  connection->closed = true;
  metrics_.closed.add_owned();
  connection->session.on_close();
  router_.remove_session(connection->session.id());
  connection->socket.reset();
  connections_.erase(connection->session.id());
  tell_room();
}

}  // namespace cairn::server
