#include "server/cli/parts/http_client.h"

#include <arpa/inet.h>
#include <fmt/format.h>

#include <array>
#include <charconv>

#include "server/backup/cipher.h"
#include "server/client/blocking_stream.h"
#include "server/http/http_guard.h"

namespace cairn::server {
namespace {

std::string authorization_line(const HttpCall& call) {
  if (call.login.empty()) return call.token.empty() ? "" : "Authorization: Bearer " + call.token + "\r\n";
  return "Authorization: Basic " + backup::base64_of(call.login) + "\r\n";
}

// Every node accepts an IP address and "localhost". It refuses other names unless its configuration lists them, which
// the client cannot know.
std::string host_header(const std::string& address) {
  const std::string host = host_of(address);
  in6_addr parsed{};
  return ::inet_pton(host.contains(':') ? AF_INET6 : AF_INET, host.c_str(), &parsed) == 1 ? address : "localhost";
}

std::string request_text(const HttpCall& call) {
  return fmt::format("{} {} HTTP/1.1\r\nHost: {}\r\n{}{}Content-Length: {}\r\nConnection: close\r\n\r\n{}", call.method,
                     call.path, host_header(call.address), authorization_line(call),
                     call.body.empty() ? "" : fmt::format("Content-Type: {}\r\n", call.body_type), call.body.size(),
                     call.body);
}

// Up to the end of the connection, or until it is plain that this is no HTTP.
std::string receive_answer(BlockingStream& stream) {
  constexpr std::string_view kStart = "HTTP/";
  std::string reply;
  std::array<char, 16384> buffer{};
  while (reply.size() <= kHttpAnswerMax && kStart.starts_with(std::string_view(reply).substr(0, kStart.size()))) {
    const size_t got = stream.receive(buffer);
    if (got == 0) break;
    reply.append(buffer.data(), got);
  }
  return reply;
}

}  // namespace

HttpAnswer http_call(const HttpCall& call) {
  HttpAnswer answer;
  const auto dialled = BlockingStream::dial(call.address, call.timeout_s, call.tls.context, call.tls.more_names);
  if (!dialled) {
    using Failure = HttpAnswer::Failure;
    answer.failure = dialled.error() == NoConnection::kUnknownHost ? Failure::kUnknownHost : Failure::kNoConnection;
    return answer;
  }
  BlockingStream& stream = **dialled;
  const bool open = stream.shake();
  if (open) stream.send(request_text(call));
  std::string reply = open ? receive_answer(stream) : "";
  answer.timed_out = stream.timed_out();
  const size_t end = reply.find("\r\n\r\n");
  if (!stream.failure().empty() || (!open && !answer.timed_out)) {
    answer.failure = HttpAnswer::Failure::kTls;
    answer.body = stream.failure().empty() ? "it hung up in the handshake of TLS" : stream.failure();
  } else if (reply.empty()) {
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
