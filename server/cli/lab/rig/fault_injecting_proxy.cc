#include "server/cli/lab/rig/fault_injecting_proxy.h"

#include <array>
#include <boost/asio/io_context.hpp>
#include <boost/asio/steady_timer.hpp>
#include <boost/asio/write.hpp>
#include <vector>

#include "server/cli/lab/rules/delay_queue.h"
#include "server/cli/lab/rules/dialler.h"
#include "server/net/endpoints.h"

namespace cairn::server {
namespace {

using RelaySocket = boost::asio::ip::tcp::socket;
using RelayError = boost::system::error_code;

constexpr size_t kPassagesMax = 48;  // Each other node has four connections, and occasionally one for a single call.
constexpr Duration kCutEndsConnection = kSecond;

// One proxied connection from a peer to the node.
class Passage : public std::enable_shared_from_this<Passage> {
 public:
  Passage(RelaySocket dialler, const Clock& clock, FaultInjectingProxy::LinkFrom link_from)
      : clock_(clock),
        link_from_(std::move(link_from)),
        dialler_(std::move(dialler)),
        node_(dialler_.get_executor()),
        inward_(dialler_, node_),
        outward_(node_, dialler_) {}

  void connect(const boost::asio::ip::tcp::endpoint& node) {
    node_.async_connect(node, [self = shared_from_this()](const RelayError& error) {
      if (error || self->closed_) return self->close();
      for (Direction* way : {&self->inward_, &self->outward_}) {
        RelayError ignored;
        way->from.set_option(boost::asio::ip::tcp::no_delay(true), ignored);
        self->read(*way);
      }
    });
  }

  void close() {
    closed_ = true;
    for (Direction* way : {&inward_, &outward_}) {
      RelayError ignored;
      way->from.close(ignored);
      way->timer.cancel();
    }
  }

  void link_changed() {
    if (!is_cut_both_ways()) cut_since_ = kNever;
    pass(inward_);
    pass(outward_);
  }

  bool closed() const { return closed_; }
  bool is_from(uint64_t node) const { return dialled_by_ == node; }

 private:
  struct Direction {
    Direction(RelaySocket& source, RelaySocket& target) : from(source), to(target), timer(source.get_executor()) {}
    RelaySocket &from, &to;
    boost::asio::steady_timer timer;
    Instant wakes_at = kNever;
    DelayQueue queue;
    std::array<char, 32768> space{};
    std::string sending;     // empty: no write is under way
    bool held_back = false;  // the queue is full, so nothing is read
  };

  LabLink link(const Direction& way) const {
    if (!dialled_by_) return {};
    const FaultInjectingProxy::Ways ways = link_from_(*dialled_by_);
    return &way == &inward_ ? ways.to_node : ways.to_dialler;
  }
  bool is_cut_both_ways() const { return link(inward_).cut && link(outward_).cut; }

  void read(Direction& way) {
    way.held_back = way.queue.full();
    if (way.held_back) return;
    way.from.async_read_some(boost::asio::buffer(way.space),
                             [self = shared_from_this(), &way](const RelayError& error, size_t count) {
                               if (self->closed_) return;
                               error ? self->ended(way) : self->received(way, {way.space.data(), count});
                             });
  }

  void received(Direction& way, std::string_view bytes) {
    if (&way == &inward_ && !dialled_by_) dialled_by_ = dialler_of(hello_ += bytes);
    way.queue.push(clock_.now(), bytes);
    pass(way);
    read(way);
  }

  void ended(Direction& way) {
    // If the connecting peer gives up during a partition, drop the connection. If the node gives up first, hide that
    // from the peer, which would conclude that its secret was refused.
    if (&way == &inward_ && !greeted_ && (!dialled_by_ || link(inward_).cut)) return close();
    // During a one-way partition, a connection that one end has closed would otherwise stay open for ever.
    if (greeted_ && link(way).cut && !is_cut_both_ways()) return close();
    way.queue.end(clock_.now());
    pass(way);
  }

  void pass(Direction& way) {
    if (closed_ || (&way == &inward_ && !dialled_by_)) return;
    const LabLink rule = link(way);
    const Instant now = clock_.now();
    if (rule.cut) {
      if (!greeted_) return;  // The connecting peer times out its own handshake.
      if (!is_cut_both_ways()) return;
      cut_since_ = std::min(cut_since_, now);
      return now >= cut_since_ + kCutEndsConnection ? close() : wake(way, cut_since_ + kCutEndsConnection);
    }
    if (!way.sending.empty()) return;
    const Duration delay = rule.delay_ms * kMillisecond;
    way.sending = way.queue.pop_due_bytes(now, delay);
    if (way.sending.empty())
      return way.queue.is_end_of_stream_due(now, delay) ? close() : wake(way, way.queue.next_due(delay));
    greeted_ = greeted_ || &way == &inward_;
    // Write errors are ignored. The read from that socket notices the close, after all data that it has sent.
    boost::asio::async_write(way.to, boost::asio::buffer(way.sending),
                             [self = shared_from_this(), &way](const RelayError& /*error*/, size_t /*count*/) {
                               way.sending.clear();
                               if (way.held_back && !self->closed_) self->read(way);
                               self->pass(way);
                             });
  }

  void wake(Direction& way, Instant at) {
    if (at >= way.wakes_at) return;
    way.wakes_at = at;
    way.timer.expires_after(std::chrono::nanoseconds(at - std::min(at, clock_.now())));
    way.timer.async_wait([self = shared_from_this(), &way](const RelayError& error) {
      if (error) return;
      way.wakes_at = kNever;
      self->pass(way);
    });
  }

  const Clock& clock_;
  FaultInjectingProxy::LinkFrom link_from_;
  RelaySocket dialler_, node_;
  Direction inward_, outward_;
  std::string hello_;
  std::optional<uint64_t> dialled_by_;
  Instant cut_since_ = kNever;
  bool greeted_ = false;  // the node has got the hello
  bool closed_ = false;
};

}  // namespace

struct FaultInjectingProxy::Listener : std::enable_shared_from_this<Listener> {
  Listener(boost::asio::io_context& context, const Clock& time, LinkFrom rule)
      : clock(time), link_from(std::move(rule)), acceptor(context), pause(context) {}

  void accept() {
    acceptor.async_accept([self = shared_from_this(), life = lives](const RelayError& error, RelaySocket socket) {
      if (life != self->lives) return;
      if (error) return self->accept_later();
      std::erase_if(self->passages, [](const auto& passage) { return passage->closed(); });
      if (self->passages.size() < kPassagesMax) {
        self->passages.push_back(std::make_shared<Passage>(std::move(socket), self->clock, self->link_from));
        self->passages.back()->connect(self->node);
      }
      self->accept();
    });
  }

  void accept_later() {
    pause.expires_after(std::chrono::milliseconds(100));
    pause.async_wait([self = shared_from_this(), life = lives](const RelayError& /*error*/) {
      if (life == self->lives) self->accept();
    });
  }

  const Clock& clock;
  LinkFrom link_from;
  boost::asio::ip::tcp::acceptor acceptor;
  boost::asio::steady_timer pause;
  boost::asio::ip::tcp::endpoint node;
  std::vector<std::shared_ptr<Passage>> passages;
  uint64_t lives = 0;  // The number of calls of close().
};

FaultInjectingProxy::FaultInjectingProxy(boost::asio::io_context& context, const Clock& clock, LinkFrom link_from)
    : listener_(std::make_shared<Listener>(context, clock, std::move(link_from))) {}

FaultInjectingProxy::~FaultInjectingProxy() { close(); }

Result<void> FaultInjectingProxy::start_listening(const std::string& address, const std::string& node_address) {
  close();
  const auto node = numeric_endpoint(node_address);
  if (!node) return Error{ErrorCode::kInvalidArgument, node_address + " is not an address"};
  listener_->node = *node;
  CAIRN_TRY_VOID(listen_on(listener_->acceptor, address));
  listener_->accept();
  return {};
}

void FaultInjectingProxy::close() {
  ++listener_->lives;
  RelayError ignored;
  listener_->acceptor.close(ignored);
  for (const auto& passage : std::exchange(listener_->passages, {})) passage->close();
}

void FaultInjectingProxy::close_connections_from(uint64_t dialler) {
  for (const auto& passage : listener_->passages) {
    if (passage->is_from(dialler)) passage->close();
  }
}

void FaultInjectingProxy::reapply_link_faults() {
  for (const auto& passage : listener_->passages) passage->link_changed();
}

}  // namespace cairn::server
