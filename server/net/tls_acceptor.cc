#include "server/net/tls_acceptor.h"

#include <fmt/format.h>
#include <unistd.h>

#include <map>
#include <mutex>

#include "server/net/endpoints.h"
#include "server/net/refusals.h"
#include "server/net/tls/handshake_loop.h"
#include "server/net/tls/tls_layer.h"

namespace cairn::server {

using boost::asio::ip::tcp;

class TlsAcceptor::Inside {
 public:
  Inside(TlsAcceptor& owner, const NodeTls& tls, NodeTls::Log log) : owner_(owner), tls_(tls), log_(std::move(log)) {}
  ~Inside() {
    worker_.stop();
    for (const AcceptedConnection& accepted : ready_) ::close(accepted.fd);
  }
  Inside(const Inside&) = delete;
  Inside& operator=(const Inside&) = delete;

  Result<void> listen(const std::string& address) { return listen_on(acceptor_, address); }

  void stop_accepting() {
    worker_.loop().post([this] {
      Error ignored;
      acceptor_.close(ignored);
    });
  }

  void add(int fd, PortKind port, bool may_be_plain) {
    worker_.loop().post([this, fd, port, may_be_plain] {
      if (auto socket = socket_of(worker_.loop().context(), fd)) begin(std::move(*socket), port, may_be_plain);
    });
  }

  // Accepting starts only when a consumer has registered here. Until then clients wait in the listen backlog.
  void on_accepted(std::function<void()> wake) {
    const std::lock_guard lock(mutex_);
    wake_ = std::move(wake);
    if (wake_ && !ready_.empty()) wake_();
    if (wake_ && !std::exchange(opened_, true)) worker_.loop().post([this] { accept_next(); });
  }

  void shrink() {
    worker_.loop().post([this] {
      while (!shaking_.empty() && owner_.waiting() > owner_.room_.load(std::memory_order_relaxed))
        refuse(ShakePointer(shaking_.begin()->second), kFull);
    });
  }

  std::vector<AcceptedConnection> take() {
    const std::lock_guard lock(mutex_);
    owner_.waiting_ -= ready_.size();
    return std::exchange(ready_, {});
  }

 private:
  using Error = boost::system::error_code;
  static constexpr std::string_view kFull = "the node has as many clients as client.max allows";
  struct Shake {
    explicit Shake(tcp::socket accepted) : socket(std::move(accepted)) {}
    TlsLayer<tcp::socket> socket;
    uint64_t number = 0;
    std::string host;
    PortKind port = PortKind::kClients;
    bool may_be_plain = false;
    char first = 0;
    TimerId limit = 0;
  };
  using ShakePointer = std::shared_ptr<Shake>;

  void accept_next() {
    acceptor_.async_accept([this](const Error& error, tcp::socket socket) {
      if (!acceptor_.is_open()) return;
      // The process is probably out of file descriptors.
      if (error) return (void)worker_.loop().run_after(50 * kMillisecond, [this] { accept_next(); });
      begin(std::move(socket), PortKind::kClients, false);
      accept_next();
    });
  }

  // TLS state is allocated only when the first byte arrives, so an idle connection costs only its descriptor.
  void begin(tcp::socket socket, PortKind port, bool may_be_plain) {
    const auto shake = std::make_shared<Shake>(std::move(socket));
    shake->host = remote_host(shake->socket.next());
    if (owner_.waiting() >= owner_.room_.load(std::memory_order_relaxed)) {
      if (shaking_.empty()) return note(*shake, kFull);
      refuse(ShakePointer(shaking_.begin()->second), kFull);
    }
    Error ignored;
    shake->socket.next().set_option(tcp::no_delay(true), ignored);
    shake->port = port;
    shake->may_be_plain = may_be_plain;
    shaking_.emplace(shake->number = ++begun_, shake);
    ++owner_.waiting_;
    shake->limit = worker_.loop().run_after(kLimit, [this, shake] {
      if (shake->may_be_plain && shake->first == 0) return hand_to_server(shake);
      refuse(shake, "its handshake took longer than 5 s");
    });
    shake->socket.next().async_receive(boost::asio::buffer(&shake->first, 1), tcp::socket::message_peek,
                                       [this, shake](const Error& error, size_t) {
                                         if (!shaking_.contains(shake->number)) return;
                                         if (error) return drop(shake);  // most likely a check that the port is open
                                         detect_tls_and_handshake(shake);
                                       });
  }

  void detect_tls_and_handshake(const ShakePointer& shake) {
    if (shake->first != kTlsFirstByte) {
      if (shake->may_be_plain) return hand_to_server(shake);
      send_tls_required_error(shake->socket.next());
      return refuse(shake, "it does not speak TLS");
    }
    shake->socket.start_tls(TlsStream::accept(tls_.context(TlsUse::kClient)), nullptr,
                            [this, shake](const Error& error) {
                              if (!shaking_.contains(shake->number)) return;
                              if (!error) return hand_to_server(shake);
                              const std::string failure = shake->socket.failure();
                              refuse(shake, failure.empty() ? "it hung up in the handshake" : failure);
                            });
  }

  static void send_tls_required_error(tcp::socket& socket) {
    Error ignored;
    std::array<char, 4096> command{};
    socket.non_blocking(true, ignored);
    // Closing a socket with unread bytes would send a TCP reset.
    socket.read_some(boost::asio::buffer(command), ignored);
    socket.write_some(boost::asio::buffer(std::string_view("-ERR this port takes only connections with TLS\r\n")),
                      ignored);
  }

  void leave(const ShakePointer& shake) {
    shaking_.erase(shake->number);
    worker_.loop().cancel(shake->limit);
  }

  void drop(const ShakePointer& shake) {
    leave(shake);
    --owner_.waiting_;
    Error ignored;
    shake->socket.next().close(ignored);
  }

  void note(const Shake& shake, std::string_view reason) {
    tls_.metrics().count(TlsUse::kClient, false);
    if (const auto line =
            refusals_.line("a client's TLS connection", shake.host, std::string(reason), RealClock().now()))
      log_(LogLevel::kWarn, *line);
  }

  void refuse(const ShakePointer& shake, std::string_view reason) {
    note(*shake, reason);
    drop(shake);
  }

  void hand_to_server(const ShakePointer& shake) {
    Error error;
    AcceptedConnection accepted{shake->socket.next().release(error), shake->socket.take_tls(), {}, shake->port};
    if (error) return drop(shake);
    leave(shake);
    if (accepted.tls) {
      tls_.metrics().count(TlsUse::kClient, true);
      if (tls_.settings().client_user_is_cn) accepted.certificate_name = accepted.tls->common_name();
      accepted.tls->free_empty_buffers();
    }
    const std::lock_guard lock(mutex_);
    ready_.push_back(std::move(accepted));
    if (wake_ && ready_.size() == 1) wake_();
  }

  TlsAcceptor& owner_;
  const NodeTls& tls_;
  const NodeTls::Log log_;
  HandshakeLoop worker_{"cairn-tls"};
  tcp::acceptor acceptor_{worker_.loop().context()};
  std::map<uint64_t, ShakePointer> shaking_;  // The handshakes in progress, oldest first.
  uint64_t begun_ = 0;
  Refusals refusals_;
  std::mutex mutex_;
  std::function<void()> wake_;  // these three are guarded by mutex_
  std::vector<AcceptedConnection> ready_;
  bool opened_ = false;
};

TlsAcceptor::TlsAcceptor(const NodeTls& tls, NodeTls::Log log)
    : inside_(std::make_unique<Inside>(*this, tls, std::move(log))) {}
TlsAcceptor::~TlsAcceptor() = default;

Result<void> TlsAcceptor::listen(const std::string& address) { return inside_->listen(address); }
void TlsAcceptor::stop_accepting() { inside_->stop_accepting(); }
void TlsAcceptor::add(int fd, PortKind port, bool may_be_plain) { inside_->add(fd, port, may_be_plain); }
void TlsAcceptor::set_room(size_t free_slots) {
  room_.store(free_slots, std::memory_order_relaxed);
  if (free_slots < waiting()) inside_->shrink();
}
void TlsAcceptor::on_accepted(std::function<void()> wake) { inside_->on_accepted(std::move(wake)); }
std::vector<AcceptedConnection> TlsAcceptor::take() { return inside_->take(); }

}  // namespace cairn::server
