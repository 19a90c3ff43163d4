#include "server/cli/parts/http_client.h"

#include <fmt/format.h>
#include <netdb.h>
#include <sys/socket.h>
#include <unistd.h>

#include <array>
#include <cerrno>
#include <charconv>
#include <expected>

namespace cairn::server {
namespace {

std::expected<int, HttpAnswer::Failure> connect_to(const std::string& address, int timeout_s) {
  const size_t colon = address.rfind(':');
  std::string host = address.substr(0, colon);
  if (host.size() > 2 && host.front() == '[' && host.back() == ']') host = host.substr(1, host.size() - 2);
  addrinfo hints{};
  hints.ai_socktype = SOCK_STREAM;
  addrinfo* found = nullptr;
  if (::getaddrinfo(host.c_str(), address.substr(colon + 1).c_str(), &hints, &found) != 0)
    return std::unexpected(HttpAnswer::Failure::kUnknownHost);
  int connected = -1;
  for (const addrinfo* one = found; one != nullptr && connected < 0; one = one->ai_next) {
    const int fd = ::socket(one->ai_family, SOCK_STREAM | SOCK_CLOEXEC, 0);
    if (fd < 0) continue;
    const timeval limit{timeout_s, 0};
    ::setsockopt(fd, SOL_SOCKET, SO_RCVTIMEO, &limit, sizeof limit);
    ::setsockopt(fd, SOL_SOCKET, SO_SNDTIMEO, &limit, sizeof limit);
    if (::connect(fd, one->ai_addr, one->ai_addrlen) == 0) {
      connected = fd;
    } else {
      ::close(fd);
    }
  }
  ::freeaddrinfo(found);
  if (connected < 0) return std::unexpected(HttpAnswer::Failure::kNoConnection);
  return connected;
}

std::string request_text(const HttpCall& call) {
  return fmt::format("{} {} HTTP/1.1\r\nHost: localhost\r\n{}{}Content-Length: {}\r\nConnection: close\r\n\r\n{}",
                     call.method, call.path, call.token.empty() ? "" : "Authorization: Bearer " + call.token + "\r\n",
                     call.body.empty() ? "" : "Content-Type: application/json\r\n", call.body.size(), call.body);
}

// Up to the end of the connection, or until it is plain that this is no HTTP.
std::string receive_answer(int fd) {
  constexpr std::string_view kStart = "HTTP/";
  std::string reply;
  std::array<char, 16384> buffer{};
  while (reply.size() <= kHttpAnswerMax && kStart.starts_with(std::string_view(reply).substr(0, kStart.size()))) {
    const ssize_t got = ::recv(fd, buffer.data(), buffer.size(), 0);
    if (got <= 0) break;
    reply.append(buffer.data(), static_cast<size_t>(got));
  }
  return reply;
}

}  // namespace

HttpAnswer http_call(const HttpCall& call) {
  HttpAnswer answer;
  const auto fd = connect_to(call.address, call.timeout_s);
  if (!fd) {
    answer.failure = fd.error();
    return answer;
  }
  const std::string request = request_text(call);
  (void)!::send(*fd, request.data(), request.size(), MSG_NOSIGNAL);
  errno = 0;
  std::string reply = receive_answer(*fd);
  answer.timed_out = errno == EAGAIN;
  ::close(*fd);
  const size_t end = reply.find("\r\n\r\n");
  if (reply.empty()) {
    answer.failure = HttpAnswer::Failure::kSilent;
  } else if (reply.size() > kHttpAnswerMax) {
    answer.failure = HttpAnswer::Failure::kTooLong;
  } else if (!reply.starts_with("HTTP/1.") || end == std::string::npos || end < 12) {
    answer.failure = HttpAnswer::Failure::kNotHttp;
    answer.body = std::move(reply);
  } else {
    std::from_chars(&reply[9], &reply[12], answer.status);
    answer.head = reply.substr(0, end + 2);
    answer.body = reply.substr(end + 4);
  }
  return answer;
}

}  // namespace cairn::server
