#include "server/net/peer_transport.h"

#include <fmt/format.h>
#include <netinet/tcp.h>

#include <boost/asio/connect.hpp>
#include <boost/asio/read.hpp>
#include <boost/asio/write.hpp>

#include "base/codec.h"
#include "server/commands/rows/level.h"
#include "server/net/endpoints.h"
#include "server/net/send_pieces.h"
#include "server/tls/node_tls.h"

namespace cairn::server {

namespace asio = boost::asio;
using asio::ip::tcp;
using ErrorCodeT = boost::system::error_code;

namespace {
constexpr Duration kRedialFirst = 20 * kMillisecond;
constexpr Duration kRedialMax = 200 * kMillisecond;
constexpr Duration kSecureAgain = kSecond;
constexpr size_t kReadBytes = 256 * 1024;
constexpr Duration kConnectLimit = 700 * kMillisecond;  // the kernel's own next attempts come after 1, 3 and 7 s
constexpr Duration kConnectUsual = 5 * kMillisecond;

// A peer that acknowledges nothing for so long gets a new connection: the old one repeats what was lost ever more
// rarely, and would stay silent for as long again as the network was.
constexpr Duration silence_max(Channel channel) {
  return channel == Channel::kLink || channel == Channel::kData ? kSecond : 5 * kSecond;
}

void notice_silence(tcp::socket& socket, Channel channel) {
  const auto ms = static_cast<unsigned>(silence_max(channel) / kMillisecond);
  (void)setsockopt(socket.native_handle(), IPPROTO_TCP, TCP_USER_TIMEOUT, &ms, sizeof ms);
}

// Nothing is sent on an accepted connection: only this tells that its other end has gone without a word.
void notice_end(tcp::socket& socket) {
  const int on = 1, idle_s = 10, between_s = 2, times = 5;
  (void)setsockopt(socket.native_handle(), SOL_SOCKET, SO_KEEPALIVE, &on, sizeof on);
  (void)setsockopt(socket.native_handle(), IPPROTO_TCP, TCP_KEEPIDLE, &idle_s, sizeof idle_s);
  (void)setsockopt(socket.native_handle(), IPPROTO_TCP, TCP_KEEPINTVL, &between_s, sizeof between_s);
  (void)setsockopt(socket.native_handle(), IPPROTO_TCP, TCP_KEEPCNT, &times, sizeof times);
}
}  // namespace

// ---- connections ----

struct PeerTransport::Outgoing {
  Outgoing(asio::io_context& context, Key k) : key(k), socket(tcp::socket(context)) {}
  Key key;
  Endpoints endpoints;
  PeerSocket socket;
  size_t attempt = 0;  // the index of `hello` in hello_attempts()
  HelloAttempt hello;
  enum class State : uint8_t { kIdle, kConnecting, kGreeting, kReady } state = State::kIdle;
  std::string nonce;        // ours
  std::string scratch;      // handshake bytes
  OutputBuffer queue;       // frames to be written
  bool busy = false;        // the kernel takes no more at the moment
  bool rejected = false;    // the peer answered, and does not want this connection
  bool overflowed = false;  // no connection in time for what was queued: it is about to be dropped
  Duration redial = kRedialFirst;
  Instant dialled_at = 0;
  bool dead = false;
  // While a connection with TLS or a secret replaces one without, only one of the two is in outgoing_.
  enum class Role : uint8_t { kCurrent, kCandidate, kRetired } role = Role::kCurrent;
  std::weak_ptr<Outgoing> partner;
};

struct PeerTransport::Incoming {
  explicit Incoming(PeerSocket s) : socket(std::move(s)) {}
  bool is_plain_channel() const { return !call && socket.tls() == nullptr; }
  bool may_be_replaced() const { return is_plain_channel() || (!call && lacks_secret); }
  Key key() const { return {from.node, channel}; }
  PeerSocket socket;
  PeerIdentity from;
  Channel channel = Channel::kData;
  bool call = false;
  bool lacks_secret = false;
  bool shut_down = false;  // by this node
  FrameReader frames;
  std::string space;
};

PeerTransport::PeerTransport(EventLoop& loop, PeerSecrets secrets, std::function<void(LogLevel, std::string_view)> log,
                             const NodeTls* tls)
    : loop_(loop), names_(loop), secrets_(std::move(secrets)), tls_(tls), log_(std::move(log)) {}

PeerTransport::~PeerTransport() { close_all(); }

void PeerTransport::close_all() {
  closed_ = true;
  for (auto& [key, out] : outgoing_) abandon(*out);
  for (const auto& in : incoming_) close_socket(in->socket);
  successors_.clear();
  outgoing_.clear();
  incoming_.clear();
  dirty_.clear();
}

void PeerTransport::set_identity(const std::string& cluster, PeerIdentity self) {
  cluster_ = cluster;
  self_ = self;
}

void PeerTransport::set_address(NodeId node, const std::string& address) {
  if (address.empty()) return forget(node);
  std::string& known = addresses_[node];
  if (known == address) return;
  known = address;
  for (Channel channel : {Channel::kLink, Channel::kData, Channel::kBulk, Channel::kLarge}) {
    const auto found = outgoing_.find({node, channel});
    if (found != outgoing_.end()) {
      ErrorCodeT ignored;
      found->second->socket.next().close(ignored);  // what waits on it notices and dials the new address
    }
  }
}

void PeerTransport::forget(NodeId node) {
  if (addresses_.erase(node) == 0) return;
  for (Channel channel : {Channel::kLink, Channel::kData, Channel::kBulk, Channel::kLarge}) {
    const auto found = outgoing_.extract({node, channel});
    if (!found) continue;
    abandon(*found.mapped());
    dirty_.erase(found.mapped());
  }
}

void PeerTransport::dial(const Key& key) {
  const auto address = addresses_.find(key.first);
  if (closed_ || address == addresses_.end() || self_.node.value == 0) return;
  auto& out = outgoing_[key];
  if (!out) out = std::make_shared<Outgoing>(loop_.context(), key);
  if (out->state != Outgoing::State::kIdle) return;
  out->state = Outgoing::State::kConnecting;
  out->dialled_at = RealClock().now();
  names_.find(address->second, [this, o = out](const Result<Endpoints>& endpoints) {
    if (closed_ || o->dead) return;
    if (!endpoints) return lost(o, false);
    o->endpoints = *endpoints;
    connect(o);
  });
}

void PeerTransport::connect(const std::shared_ptr<Outgoing>& out) {
  out->state = Outgoing::State::kConnecting;
  const auto attempts = hello_attempts(secrets_.all(), level_);
  out->hello = attempts[std::min(out->attempt, attempts.size() - 1)];
  limit(out, kConnectLimit);
  out->socket = PeerSocket(tcp::socket(loop_.context()));
  connect_to_any(out->socket.next(), out->endpoints, kConnectLimit, [this, out](const ErrorCodeT& error) {
    if (out->dead) return;
    if (error) return lost(out, error == asio::error::connection_refused);
    ErrorCodeT ignored;
    out->socket.next().set_option(tcp::no_delay(true), ignored);
    notice_silence(out->socket.next(), out->key.second);
    out->state = Outgoing::State::kGreeting;
    // A peer that takes the connection and then says nothing, or half a welcome, must not hold the channel for ever.
    limit(out, kHandshakeLimit);
    dialled(out);
  });
}

void PeerTransport::limit(const std::shared_ptr<Outgoing>& out, Duration time) {
  loop_.run_after(time, [this, weak = std::weak_ptr(out), state = out->state, attempt = out->attempt] {
    const auto o = weak.lock();
    if (!closed_ && o && o->state == state && o->attempt == attempt) lost(o, false);
  });
}

bool PeerTransport::hung_up(const ErrorCodeT& error) {
  return error == asio::error::eof || error == asio::error::connection_reset || error == asio::error::broken_pipe;
}

void PeerTransport::hello_refused(const std::shared_ptr<Outgoing>& out) {
  // The level may have risen since an old hello was sent, which leaves fewer attempts.
  if (out->hello.is_old && level_ > kOldestLevel) return lost(out, false);
  if (++out->attempt < hello_attempts(secrets_.all(), level_).size()) return connect(out);
  metrics_.refused_handshakes.add_owned();
  refused(*out, "it hung up, so it has another peer.secret, runs an older version, or is shutting down");
  lost(out, false);
}

void PeerTransport::refused(const Outgoing& out, const std::string& reason) {
  if (out.key.second != Channel::kLink || reason == kNotYetMember) return;  // the other channels fare alike
  const NodeId node = out.key.first;
  if (events_ != nullptr && out.role == Outgoing::Role::kCurrent) events_->on_rejected(node);
  const std::string& address = addresses_[node];
  if (!refusals_.note(address, reason, RealClock().now())) return;
  const bool of_tls = out.socket.tls() != nullptr && out.nonce.empty();
  log_(LogLevel::kWarn, fmt::format("node {} at {} {}: {}", node.value, address,
                                    of_tls ? "is not reached with TLS" : "refuses this one", reason));
}

std::shared_ptr<const TlsContext> PeerTransport::dialling_context() const {
  return tls_ != nullptr ? tls_->dialling_context() : nullptr;
}

// Reads the nonce; with TLS a second one inside. What fails there is never tried without.
void PeerTransport::dialled(const std::shared_ptr<Outgoing>& out) {
  const auto failed = [this, out](const ErrorCodeT& error) {
    if (!error || out->dead) return out->dead;
    if (out->socket.tls() != nullptr) {
      metrics_.refused_handshakes.add_owned();
      refused(*out, tls_refusal(out->socket));
    }
    lost(out, false);
    return true;
  };
  out->nonce.clear();
  out->scratch.assign(kNonceBytes, '\0');
  asio::async_read(out->socket, asio::buffer(out->scratch), [this, out, failed](const ErrorCodeT& error, size_t) {
    if (failed(error)) return;
    if (out->socket.tls() != nullptr) return greet(out);
    auto context = dialling_context();
    if (!context) {
      const auto replaced = out->role == Outgoing::Role::kCandidate ? out->partner.lock() : nullptr;
      return out->role != Outgoing::Role::kCandidate || (replaced && lacks_required_secret(*replaced))
                 ? greet(out)
                 : lost(out, false);
    }
    out->socket.start_tls(TlsStream::connect(std::move(context)), nullptr,
                          [this, out, failed](const ErrorCodeT& error) {
                            if (!failed(error)) dialled(out);
                          });
  });
}

void PeerTransport::greet(const std::shared_ptr<Outgoing>& out) {
  PeerHello hello = out->hello.begin_hello(level_);
  hello.cluster = cluster_;
  hello.from = self_;
  hello.to = out->key.first;
  hello.channel = static_cast<uint8_t>(out->key.second);
  hello.nonce = out->nonce = random_nonce();
  hello.continues = out->role == Outgoing::Role::kCandidate;
  out->scratch = with_length(hello.encode(bound_nonce(out->scratch, out->socket), out->hello.secret));
  asio::async_write(out->socket, asio::buffer(out->scratch), [this, out](const ErrorCodeT& error, size_t) {
    if (out->dead) return;
    if (error) return lost(out, false);
    out->scratch.assign(4, '\0');
    asio::async_read(out->socket, asio::buffer(out->scratch), [this, out](const ErrorCodeT& error, size_t) {
      if (out->dead) return;
      if (hung_up(error)) return hello_refused(out);
      if (error) return lost(out, false);
      const auto length = get_fixed<uint32_t>(out->scratch.data());
      if (length > kHelloBytesMax) return lost(out, false);
      out->scratch.assign(length, '\0');
      asio::async_read(out->socket, asio::buffer(out->scratch), [this, out](const ErrorCodeT& error, size_t) {
        if (out->dead) return;
        if (error) return lost(out, false);
        welcomed(out);
      });
    });
  });
}

void PeerTransport::welcomed(const std::shared_ptr<Outgoing>& out) {
  const auto welcome = PeerWelcome::decode(out->scratch, bound_nonce(out->nonce, out->socket), out->hello.secret);
  if (welcome && welcome->is_old && is_level_refusal(*welcome)) return hello_refused(out);
  if (!welcome || !welcome->accepted || welcome->from.node != out->key.first) {
    metrics_.refused_handshakes.add_owned();
    out->rejected = true;
    refused(*out, !welcome            ? "its answer is not that of a node with this peer.secret"
                  : welcome->accepted ? fmt::format("it is node {}", welcome->from.node.value)
                                      : welcome->reason);
    return lost(out, false);
  }
  if (out->role == Outgoing::Role::kCandidate) {
    const std::shared_ptr<Outgoing> old = std::exchange(outgoing_.at(out->key), out);
    out->role = Outgoing::Role::kCurrent;
    old->role = Outgoing::Role::kRetired;
    append_frame(old->queue.tail(), {});
    write(old);
  }
  out->state = Outgoing::State::kReady;
  out->redial = kRedialFirst;
  metrics_.connects.add_owned();
  watch(out);
  write(out);
  secure(out);
}

void PeerTransport::follow_tls() {
  for (const auto& [key, out] : outgoing_) secure(out);
  if (tls_ == nullptr || tls_->settings().peer_step != config::PeerTls::kRequire) return;
  for (const auto& in : incoming_) {
    if (in->is_plain_channel()) shut_down(*in);
  }
}

// A connection has all rights of a node for as long as it is open, and one without a secret may be a stranger's.
void PeerTransport::follow_secrets(Instant now) {
  secret_required_since_ = secrets_.is_required_by_password() ? std::min(secret_required_since_, now) : kNever;
  if (secret_required_since_ == kNever) return;
  for (const auto& [key, out] : outgoing_) {
    if (lacks_required_secret(*out)) secure(out);
  }
  if (now < secret_required_since_ + kTimeToProveSecret) return;
  for (const auto& in : incoming_) {
    if (in->lacks_secret) shut_down(*in);
  }
}

bool PeerTransport::lacks_required_secret(const Outgoing& out) const {
  return out.hello.secret.empty() && secrets_.is_required_by_password();
}

void PeerTransport::shut_down(Incoming& in) {
  ErrorCodeT ignored;
  in.shut_down = true;
  in.socket.next().shutdown(tcp::socket::shutdown_both, ignored);
}

// The old connection carries the frames until its successor is welcome.
void PeerTransport::secure(const std::shared_ptr<Outgoing>& out) {
  if (closed_ || out->dead || out->state != Outgoing::State::kReady || !out->partner.expired()) return;
  if (!lacks_required_secret(*out) && (out->socket.tls() != nullptr || !dialling_context())) return;
  const auto candidate = std::make_shared<Outgoing>(loop_.context(), out->key);
  candidate->role = Outgoing::Role::kCandidate;
  candidate->endpoints = out->endpoints;
  candidate->partner = out;
  out->partner = candidate;
  connect(candidate);
}

void PeerTransport::abandon(Outgoing& out) {
  out.dead = true;
  close_socket(out.socket);
  const auto partner = out.partner.lock();
  if (partner && out.role == Outgoing::Role::kCurrent) abandon(*partner);
}

// Nothing is ever received on a dialled connection: whatever arrives is its end.
void PeerTransport::watch(const std::shared_ptr<Outgoing>& out) {
  out->scratch.assign(1, '\0');
  out->socket.async_read_some(asio::buffer(out->scratch), [this, out](const ErrorCodeT& error, size_t) {
    if (out->dead) return;
    // A peer that has not read it to its end closes the successor too.
    if (out->role == Outgoing::Role::kRetired && error == asio::error::eof && out->queue.empty()) return abandon(*out);
    lost(out, false);
  });
}

void PeerTransport::lost(const std::shared_ptr<Outgoing>& out, bool refused) {
  if (closed_ || out->dead) return;
  const bool was_ready = out->state == Outgoing::State::kReady;
  abandon(*out);
  dirty_.erase(out);
  if (out->role != Outgoing::Role::kCurrent) {
    const auto current = out->partner.lock();
    if (!current) return;
    if (out->role == Outgoing::Role::kRetired) return lost(current, false);
    current->partner.reset();
    loop_.run_after(kSecureAgain, [this, current] {
      if (!current->dead) secure(current);
    });
    return;
  }
  const Key key = out->key;
  const Duration delay = was_ready ? 0 : out->redial;
  auto next = std::make_shared<Outgoing>(loop_.context(), key);
  next->redial = was_ready ? kRedialFirst : std::min(out->redial * 2, kRedialMax);
  outgoing_[key] = next;
  if (was_ready) metrics_.disconnects.add_owned();
  if (events_ != nullptr && !was_ready && key.second != Channel::kLink) {
    // Answers may be among what was dropped: who waits for them has to notice, too. Without a data connection, closing
    // the peer's connections is the only way to tell it. The data connection itself reports a loss on another channel.
    if (key.second == Channel::kData && !out->queue.empty() && !out->rejected) close_forwards_of(key.first);
    events_->on_unsent(key.first, key.second);
  }
  if (events_ != nullptr && (was_ready || (refused && !is_side_channel(key.second))))
    events_->on_disconnected(key.first, key.second, refused);
  loop_.run_after(delay, [this, next, key] {
    const auto found = outgoing_.find(key);
    if (!closed_ && found != outgoing_.end() && found->second == next) dial(key);
  });
}

void PeerTransport::send(NodeId to, Channel channel, std::string frame) {
  // Only heartbeats may vanish without a report. Other frames wait for the next attempt to connect, because a peer can
  // already be reachable on one channel while another still pauses between two attempts.
  const bool reports_loss = channel != Channel::kLink;
  const Key key{to, channel};
  auto found = outgoing_.find(key);
  if (found == outgoing_.end()) {
    dial(key);
    found = outgoing_.find(key);
  }
  if (found == outgoing_.end()) {  // no address is known
    metrics_.dropped.add_owned();
    if (reports_loss) {
      loop_.post([this, to, channel] {
        if (!closed_ && events_ != nullptr) events_->on_unsent(to, channel);
      });
    }
    return;
  }
  const std::shared_ptr<Outgoing>& out = found->second;
  const uint64_t queued = out->queue.size();
  const bool dropped = out->overflowed || (out->state == Outgoing::State::kIdle && !reports_loss);
  const uint64_t early_max = is_side_channel(channel) ? kQueueMax[static_cast<size_t>(channel)] : kConnectingQueueMax;
  if (dropped || (out->state != Outgoing::State::kReady && queued > early_max)) {
    metrics_.dropped.add_owned();
    if (reports_loss && !std::exchange(out->overflowed, true)) {
      loop_.post([this, copy = out] { lost(copy, false); });
    }
    return;
  }
  if (queued > kQueueMax[static_cast<size_t>(channel)]) {
    // The peer does not keep up: start over rather than drop in the middle of a stream.
    log_(LogLevel::kWarn, fmt::format("node {} has stopped accepting data: reconnecting", to.value));
    const auto copy = out;
    loop_.post([this, copy] { lost(copy, false); });
    metrics_.dropped.add_owned();
    return;
  }
  if (frame.size() > kLargeFrameBytes) {
    append_frame_header(out->queue.tail(), frame);
    out->queue.append(std::move(frame));
  } else {
    append_frame(out->queue.tail(), frame);
    out->queue.set_aside();
  }
  metrics_.frames_sent.add_owned();
  if (out->state == Outgoing::State::kReady && !out->busy) dirty_.insert(out);
}

void PeerTransport::flush() {
  if (dirty_.empty()) return;
  const auto dirty = std::exchange(dirty_, {});
  for (const auto& out : dirty) write(out);
}

void PeerTransport::write(const std::shared_ptr<Outgoing>& out) {
  if (out->dead || out->busy || out->state != Outgoing::State::kReady || out->queue.empty()) return;
  uint64_t bytes = 0;
  Sent sent = Sent::kAll;
  while (sent == Sent::kAll && !out->queue.empty())
    sent = send_pieces(out->socket.next().native_handle(), out->socket.tls(), out->queue, bytes);
  metrics_.bytes_sent.add_owned(bytes);
  traffic_[out->key].sent += bytes;
  if (sent == Sent::kFailed) {
    loop_.post([this, out] { lost(out, false); });
    return;
  }
  if (out->queue.empty()) return;
  out->busy = true;
  out->socket.next().async_wait(tcp::socket::wait_write, [this, out](const ErrorCodeT& error) {
    if (out->dead) return;
    loop_.note_awake();
    out->busy = false;
    if (error) return lost(out, false);
    write(out);
  });
}

// The peer's end of these connections sees them go.
void PeerTransport::close_forwards_of(NodeId peer) {
  for (const auto& in : incoming_) {
    if (in->call || in->from.node != peer || !carries_forwards(in->channel)) continue;
    ErrorCodeT ignored;
    in->shut_down = true;
    in->socket.next().shutdown(tcp::socket::shutdown_both, ignored);  // its read ends, and cleans up
  }
}

uint64_t PeerTransport::queued_bytes(NodeId to, Channel channel) const {
  const auto found = outgoing_.find({to, channel});
  return found == outgoing_.end() ? 0 : found->second->queue.size();
}

Traffic PeerTransport::traffic(NodeId peer, Channel channel) const {
  const auto found = traffic_.find({peer, channel});
  return found == traffic_.end() ? Traffic() : found->second;
}

// ---- accepted connections ----

void PeerTransport::adopt(PeerSocket socket, const PeerHello& hello) {
  if (closed_) return;
  auto in = std::make_shared<Incoming>(std::move(socket));
  in->from = hello.from;
  in->lacks_secret = hello.lacks_secret;
  in->call = hello.channel == kCallChannel;
  in->frames = FrameReader(frame_bytes_max(hello.channel));
  if (!in->call) in->channel = static_cast<Channel>(hello.channel);
  notice_end(in->socket.next());
  in->space.resize(in->call || in->channel == Channel::kLink ? 4096 : kReadBytes);
  if (!in->call && hello.continues) return await_predecessor(in);
  if (!in->call) drop_successor(in->key());
  if (!in->call && carries_forwards(in->channel)) replace_predecessor(*in);
  if (!in->call) dial_anew(in->from.node);
  incoming_.insert(in);
  count_plain();
  read(in);
}

// If the predecessor has broken off, frames may be lost. Then this connection ends too, which tells the peer.
void PeerTransport::await_predecessor(const std::shared_ptr<Incoming>& in) {
  const auto known = successors_.extract(in->key());
  if (known && !known.mapped()) {
    incoming_.insert(in);
    return read(in);
  }
  if (known) remove(known.mapped());
  const auto precedes = [&](const std::shared_ptr<Incoming>& other) {
    return other->may_be_replaced() && other->key() == in->key() && other->from.incarnation == in->from.incarnation;
  };
  if (std::ranges::none_of(incoming_, precedes)) return;
  incoming_.insert(in);
  successors_[in->key()] = in;
}

void PeerTransport::continue_behind(const std::shared_ptr<Incoming>& in) {
  remove(in);
  const auto [known, first] = successors_.try_emplace(in->key());
  if (first) return;
  if (const auto successor = successors_.extract(known).mapped()) read(successor);
}

void PeerTransport::drop_successor(const Key& key) {
  if (const auto known = successors_.extract(key); known && known.mapped()) remove(known.mapped());
}

void PeerTransport::remove(const std::shared_ptr<Incoming>& in) {
  close_socket(in->socket);
  incoming_.erase(in);
  count_plain();
}

void PeerTransport::count_plain() {
  metrics_.plain_accepted.set(static_cast<uint64_t>(std::ranges::count_if(incoming_, &Incoming::is_plain_channel)));
}

// The peer has come through. An attempt that began before that would only run into its limit, and drop what is queued.
void PeerTransport::dial_anew(NodeId peer) {
  for (Channel channel : {Channel::kLink, Channel::kData, Channel::kBulk, Channel::kLarge}) {
    const auto found = outgoing_.find({peer, channel});
    if (found == outgoing_.end() || found->second->state != Outgoing::State::kConnecting) continue;
    Outgoing& old = *found->second;
    if (old.overflowed || RealClock().now() < old.dialled_at + kConnectUsual) continue;
    old.dead = true;
    ErrorCodeT ignored;
    old.socket.next().close(ignored);
    auto next = std::make_shared<Outgoing>(loop_.context(), old.key);
    next->queue = std::move(old.queue);
    found->second = std::move(next);
    dial(found->first);
  }
}

// A peer that gives a silent connection up sends no packet about it. Its next connection is the first sign that answers
// may be lost.
void PeerTransport::replace_predecessor(const Incoming& successor) {
  const PeerIdentity peer = successor.from;
  const auto [known, first] = open_at_peer_.try_emplace({peer.node, successor.channel}, peer.incarnation);
  if (first || std::exchange(known->second, peer.incarnation) != peer.incarnation) return;
  std::erase_if(incoming_, [&](const std::shared_ptr<Incoming>& in) {
    if (in->call || in->from.node != peer.node || in->channel != successor.channel) return false;
    ErrorCodeT ignored;
    in->socket.next().close(ignored);
    return true;
  });
  if (events_ != nullptr) events_->on_disconnected(peer.node, successor.channel, false);
}

void PeerTransport::read(const std::shared_ptr<Incoming>& in) {
  in->socket.async_read_some(asio::buffer(in->space), [this, in](const ErrorCodeT& error, size_t bytes) {
    if (closed_ || !in->socket.next().is_open()) return;  // a successor has replaced it
    loop_.note_awake();
    const auto close = [&] {
      remove(in);
      if (in->may_be_replaced()) drop_successor(in->key());
      // Answers that were on their way here went with it.
      if (!in->call && events_ != nullptr) events_->on_disconnected(in->from.node, in->channel, false);
    };
    if (hung_up(error) && !in->call && !in->shut_down) {
      const auto known = open_at_peer_.find({in->from.node, in->channel});
      if (known != open_at_peer_.end() && known->second == in->from.incarnation) open_at_peer_.erase(known);
    }
    if (error) return close();
    metrics_.bytes_received.add_owned(bytes);
    if (!in->call) traffic_[in->key()].received += bytes;
    in->frames.add(std::string_view(in->space).substr(0, bytes));
    while (auto frame = in->frames.next()) {
      if (frame->view().empty() && in->may_be_replaced()) return continue_behind(in);
      metrics_.frames_received.add_owned();
      if (!in->call) {
        events_->on_frame(in->from, in->channel, std::move(*frame));
        continue;
      }
      CallDone reply = [in](Result<std::string> answer) {
        auto bytes = std::make_shared<std::string>();
        append_frame(*bytes, answer ? "+" + *answer : "-" + answer.error().message);
        asio::async_write(in->socket, asio::buffer(*bytes), [in, bytes](const ErrorCodeT&, size_t) {});
      };
      if (admin_calls_ && frame->view().starts_with(kAdminCallKind)) {
        admin_calls_(frame->view(), std::move(reply));
      } else {
        events_->on_call(std::string(frame->view()), std::move(reply));
      }
    }
    if (in->frames.failed()) {
      log_(LogLevel::kWarn, fmt::format("closing a connection from node {} (channel {}): {}", in->from.node.value,
                                        static_cast<int>(in->call ? kCallChannel : static_cast<uint8_t>(in->channel)),
                                        in->frames.error()));
      return close();
    }
    read(in);
  });
}

}  // namespace cairn::server
