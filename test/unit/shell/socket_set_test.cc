// Client sockets with and without threads. The loop has no timers here, so a lost wake-up or credit stops a test.
#include "server/net/socket_set.h"

#include <fcntl.h>
#include <sys/ioctl.h>
#include <sys/socket.h>
#include <unistd.h>

#include <boost/asio/executor_work_guard.hpp>
#include <catch2/catch.hpp>
#include <chrono>
#include <map>
#include <thread>

#include "server/net/socket_thread.h"
#include "server/tls/tls_stream.h"

namespace cairn::server {
namespace {

// Returns bytes in which a piece that is lost, repeated or moved shows.
std::string numbered_bytes(size_t size) {
  std::string bytes;
  for (size_t number = 0; bytes.size() < size; ++number) bytes += std::to_string(number) + ' ';
  bytes.resize(size);
  return bytes;
}

// Waits for so many bytes, or for the end of the connection.
std::string receive_bytes(int fd, size_t size) {
  std::string bytes(size, '\0');
  bytes.resize(static_cast<size_t>(std::max<ssize_t>(::recv(fd, bytes.data(), size, MSG_WAITALL), 0)));
  return bytes;
}

// Owns sockets as the ClientServer does. Its sessions send back what they read.
class EchoSockets {
 public:
  struct Connection {
    std::unique_ptr<ClientSocket> socket;
    int server_fd = -1, client_fd = -1;
    OutputBuffer output;
    bool paused = false, readable = false, hangup = false, ended = false, sending = false, awaits_room = false;
  };

  explicit EchoSockets(size_t threads) { REQUIRE(sockets.open(threads)); }
  ~EchoSockets() {
    for (const auto& [token, connection] : connections_) ::close(connection.client_fd);
  }

  Connection& connect() {
    int ends[2];
    REQUIRE(::socketpair(AF_UNIX, SOCK_STREAM, 0, ends) == 0);
    const uint64_t token = connections_.size();
    Connection& connection = connections_[token];
    connection.server_fd = ends[0];
    connection.client_fd = ends[1];
    connection.socket = sockets.add(token, ends[0], nullptr);
    return connection;
  }

  // Returns false if the loop has slept for ten seconds.
  bool run_until(const std::function<bool()>& done) {
    for (;;) {
      (void)sockets.collect_sent();
      for (auto& [token, connection] : connections_) serve(connection);
      sockets.submit();
      if (done()) return true;
      if (loop.context().run_one_for(std::chrono::seconds(10)) == 0) return false;
    }
  }

  RealClock clock;
  EventLoop loop{clock};
  SocketSet sockets{loop, [this](const Readiness::Event& event) { ready(event); },
                    [this](uint64_t token, const SendResult& result) {
                      Connection& connection = connections_.at(token);
                      connection.output.consume(result.bytes);
                      connection.sending = false;
                      connection.awaits_room = result.sent == Sent::kNoRoom;
                    }};

 private:
  void ready(const Readiness::Event& event) {
    Connection& connection = connections_.at(event.token);
    connection.readable = connection.readable || event.readable;
    connection.hangup = connection.hangup || event.hangup;
    connection.awaits_room = connection.awaits_room && !event.writable;
  }

  static void serve(Connection& connection) {
    if (!connection.socket) return;
    while (connection.readable && !connection.paused) {
      std::array<char, 5000> space;
      const Received got = connection.socket->receive(space, connection.hangup);
      connection.output.tail().append(space.data(), got.bytes);
      connection.output.set_aside();
      connection.readable = got.next == Received::Next::kMore;
      connection.ended = got.next == Received::Next::kEnd;
    }
    if (connection.sending) return connection.socket->await_send();
    while (!connection.output.empty() && !connection.awaits_room && !connection.sending) {
      const auto result = connection.socket->send(connection.output);
      connection.sending = !result;
      connection.awaits_room = result && result->sent == Sent::kNoRoom;
    }
    if (connection.sending && connection.hangup) connection.socket->await_send();
  }

  // Without this guard Asio would stop the loop whenever it has nothing to wait for.
  boost::asio::executor_work_guard<boost::asio::io_context::executor_type> work_{loop.context().get_executor()};
  std::map<uint64_t, Connection> connections_;
};

// Makes so many round trips on each of four connections, and returns how many had the right answer.
size_t echo_round_trips(size_t threads, size_t trips) {
  EchoSockets echo(threads);
  std::vector<EchoSockets::Connection*> connections;
  std::atomic<size_t> right = 0;
  std::vector<std::jthread> clients;
  for (int i = 0; i < 4; ++i) {
    connections.push_back(&echo.connect());
    clients.emplace_back([&right, trips, fd = connections.back()->client_fd] {
      for (size_t trip = 0; trip < trips; ++trip) {
        const std::string request = std::to_string(trip);
        (void)::send(fd, request.data(), request.size(), MSG_NOSIGNAL);
        if (receive_bytes(fd, request.size()) != request) break;
        ++right;
      }
      ::shutdown(fd, SHUT_WR);
    });
  }
  CHECK(echo.run_until([&] { return std::ranges::all_of(connections, &EchoSockets::Connection::ended); }));
  for (const auto* connection : connections) ::shutdown(connection->client_fd, SHUT_RDWR);
  clients.clear();
  return right;
}

}  // namespace

TEST_CASE("sockets answer every round trip, with and without threads") {
  CHECK(echo_round_trips(GENERATE(0, 1, 3), 2000) == 8000);
}

TEST_CASE("socket threads lose no wake-up in a million round trips", "[.long]") {
  CHECK(echo_round_trips(3, 250'000) == 1'000'000);
}

TEST_CASE("sockets keep the order of a stream that is far larger than credit and kernel buffers") {
  EchoSockets echo(GENERATE(0, 2));
  EchoSockets::Connection& connection = echo.connect();
  const std::string stream = numbered_bytes(8 << 20);  // Its echo waits in more pieces than one send takes.
  std::string answer;
  std::jthread client([&, fd = connection.client_fd] {
    (void)::send(fd, stream.data(), stream.size(), MSG_NOSIGNAL);
    ::shutdown(fd, SHUT_WR);
    answer = receive_bytes(fd, stream.size() + 1);
  });
  CHECK(echo.run_until([&] { return connection.ended && connection.output.empty(); }));
  connection.socket.reset();
  echo.sockets.submit();
  client.join();
  CHECK((answer == stream));
}

TEST_CASE("a socket thread reads only a bounded amount ahead, and still reports a hangup") {
  EchoSockets echo(1);
  EchoSockets::Connection& connection = echo.connect();
  const std::string stream = numbered_bytes(SocketThread::kReadAhead + 10'000);
  connection.paused = true;
  REQUIRE(::send(connection.client_fd, stream.data(), stream.size(), MSG_DONTWAIT) == std::ssize(stream));
  REQUIRE(echo.run_until([&] { return connection.socket->memory_bytes() >= SocketThread::kReadAhead; }));
  ::shutdown(connection.client_fd, SHUT_WR);
  REQUIRE(echo.run_until([&] { return connection.hangup; }));
  int unread = 0;
  REQUIRE(::ioctl(connection.server_fd, FIONREAD, &unread) == 0);
  CHECK(unread == 10'000);

  connection.paused = false;
  REQUIRE(echo.run_until([&] { return connection.ended && connection.output.empty(); }));
  CHECK((receive_bytes(connection.client_fd, stream.size()) == stream));
  CHECK(connection.socket->memory_bytes() == 0);
}

TEST_CASE("output is kept until the socket thread reports it as sent, which wakes the loop only on request") {
  EchoSockets echo(1);
  EchoSockets::Connection& connection = echo.connect();
  connection.output.tail() = "reply";
  REQUIRE_FALSE(connection.socket->send(connection.output));
  echo.sockets.submit();
  CHECK(receive_bytes(connection.client_fd, 5) == "reply");
  CHECK(echo.loop.context().poll() == 0);
  CHECK(connection.output.size() == 5);

  connection.socket->await_send();
  echo.sockets.submit();
  CHECK(echo.loop.context().run_one_for(std::chrono::seconds(10)) == 1);
  CHECK(connection.output.empty());
}

TEST_CASE("the last send before a close repeats nothing, and stop() waits for it") {
  EchoSockets echo(1);
  EchoSockets::Connection& connection = echo.connect();
  for (const char* reply : {"first ", "second"}) {
    connection.output.tail() += reply;
    REQUIRE_FALSE(connection.socket->send(connection.output));
  }
  connection.socket.reset();
  echo.sockets.stop();
  CHECK(::fcntl(connection.server_fd, F_GETFD) == -1);
  CHECK(receive_bytes(connection.client_fd, 100) == "first second");
}

}  // namespace cairn::server
