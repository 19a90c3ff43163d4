#include "server/cli/lab/bench/bench_connection.h"

#include <array>
#include <boost/asio/io_context.hpp>
#include <boost/asio/steady_timer.hpp>
#include <boost/asio/write.hpp>
#include <deque>

#include "server/net/endpoints.h"
#include "server/resp/messages.h"

namespace cairn::server {

struct BenchConnection::Socket : std::enable_shared_from_this<Socket> {
  using Fault = boost::system::error_code;
  static constexpr size_t kReplyMax = size_t{64} << 10U;

  explicit Socket(boost::asio::io_context& context) : stream(context), timer(context) {}

  void fail(const std::string& why) {
    if (!failure.empty()) return;
    failure = why;
    Fault ignored;
    stream.close(ignored);
    for (const OnReply& on_reply : std::exchange(open, {})) on_reply({.type = '-', .text = failure});
  }

  void write() {
    if (!sending.empty() || unsent.empty() || !failure.empty()) return;
    sending.swap(unsent);
    boost::asio::async_write(stream, boost::asio::buffer(sending),
                             [self = shared_from_this()](const Fault& fault, size_t /*count*/) {
                               self->sending.clear();
                               fault ? self->fail(fault.message()) : self->write();
                             });
  }

  void read() {
    if (!failure.empty()) return;
    stream.async_read_some(boost::asio::buffer(space), [self = shared_from_this()](const Fault& fault, size_t count) {
      if (fault) return self->fail("the connection has ended: " + fault.message());
      self->received.append(self->space.data(), count);
      self->deliver();
      self->read();
    });
  }

  void deliver() {
    size_t used = 0;
    while (failure.empty() && used < received.size()) {
      ReplyHead head;
      const ReplyState state = read_reply_head(std::string_view(received).substr(used), head);
      if (state == ReplyState::kIncomplete && received.size() - used <= kReplyMax) break;
      if (state != ReplyState::kComplete || head.children != 0 || open.empty()) return fail("an unexpected reply");
      used += head.bytes;
      const OnReply on_reply = std::move(open.front());
      open.pop_front();
      on_reply(head);
    }
    received.erase(0, used);
  }

  boost::asio::ip::tcp::socket stream;
  boost::asio::steady_timer timer;
  std::deque<OnReply> open;
  std::string unsent, sending, received, failure;
  std::array<char, 4096> space{};
  bool selecting = true;
};

BenchConnection::BenchConnection(boost::asio::io_context& context, const std::string& address, unsigned keyspace)
    : socket_(std::make_shared<Socket>(context)) {
  Socket::Fault fault;
  socket_->stream.connect(numeric_endpoint(address).value_or(boost::asio::ip::tcp::endpoint()), fault);
  if (!fault) socket_->stream.set_option(boost::asio::ip::tcp::no_delay(true), fault);
  if (fault) socket_->fail(address + ": " + fault.message());
  socket_->read();
  send({"SELECT", std::to_string(keyspace)}, [socket = socket_.get()](const ReplyHead& reply) {
    socket->selecting = false;
    if (reply.type == '-') socket->fail(std::string(reply.text));
  });
}

BenchConnection::~BenchConnection() {
  socket_->open.clear();
  socket_->fail("closed");
}

bool BenchConnection::is_awaiting_select_reply() const { return socket_->selecting && failure_reason().empty(); }
const std::string& BenchConnection::failure_reason() const { return socket_->failure; }

void BenchConnection::send(std::initializer_list<std::string_view> words, OnReply on_reply) {
  if (!failure_reason().empty()) return;
  append_command(socket_->unsent, words);
  socket_->open.push_back(std::move(on_reply));
  socket_->write();
}

void BenchConnection::run_after(Duration delay, std::function<void()> task) {
  socket_->timer.expires_after(std::chrono::nanoseconds(delay));
  socket_->timer.async_wait([socket = socket_, task = std::move(task)](const Socket::Fault& fault) {
    if (!fault && socket->failure.empty()) task();
  });
}

}  // namespace cairn::server
