#include "server/cli/parts/http_client.h"

#include <fmt/format.h>

#include <array>
#include <boost/beast/http/parser.hpp>
#include <boost/beast/http/string_body.hpp>

#include "base/ascii.h"
#include "server/client/blocking_stream.h"
#include "server/http/base64.h"
#include "server/http/http_guard.h"

namespace cairn::server {
namespace {

std::string authorization_line(const HttpCall& call) {
  if (call.login.empty()) return call.token.empty() ? "" : "Authorization: Bearer " + call.token + "\r\n";
  return "Authorization: Basic " + to_base64(call.login) + "\r\n";
}

// A proxy chooses the site by this header, so it names the host that was dialled (RFC 9110, 7.2). It leaves out the
// default port of the scheme, and the zone of an IPv6 address, which has a meaning only on this machine.
std::string host_header(const HttpCall& call) {
  std::string host = call.address;
  if (const size_t zone = host.find('%'); zone != std::string::npos) host.erase(zone, host.find(']', zone) - zone);
  const std::string_view default_port = call.tls.context != nullptr ? ":443" : ":80";
  if (host.ends_with(default_port)) host.resize(host.size() - default_port.size());
  return host;
}

std::string request_text(const HttpCall& call) {
  return fmt::format("{} {} HTTP/1.1\r\nHost: {}\r\n{}: 1\r\n{}{}Content-Length: {}\r\nConnection: close\r\n\r\n{}",
                     call.method, call.path, host_header(call), kNoBrowserHeader, authorization_line(call),
                     call.body.empty() ? "" : fmt::format("Content-Type: {}\r\n", call.body_type), call.body.size(),
                     call.body);
}

constexpr uint32_t kAnswerHeaderBytesMax = 64 * 1024;

// Reads one message. `unparsed` has the bytes that have come and that the parser has not taken yet.
using AnswerParser = boost::beast::http::response_parser<boost::beast::http::string_body>;
HttpAnswer::Failure receive_into_http_parser(BlockingStream& stream, AnswerParser& parser, std::string& unparsed) {
  using Failure = HttpAnswer::Failure;
  constexpr std::string_view kStart = "HTTP/";
  std::array<char, 16384> buffer{};
  while (!parser.is_done()) {
    // The parser would wait for the end of a header, which a port of another kind never sends.
    if (!parser.got_some() && !kStart.starts_with(std::string_view(unparsed).substr(0, kStart.size())))
      return Failure::kNotHttp;
    boost::system::error_code error = boost::beast::http::error::need_more;
    if (unparsed.size() >= (parser.got_some() ? 1 : kStart.size())) {
      error = {};
      unparsed.erase(0, parser.put(boost::asio::buffer(unparsed), error));
    }
    if (!error) continue;
    if (error == boost::beast::http::error::body_limit) return Failure::kTooLong;
    if (error != boost::beast::http::error::need_more) return Failure::kNotHttp;
    const size_t got = stream.receive(buffer);
    unparsed.append(buffer.data(), got);
    if (got != 0) continue;
    // A body without a stated length ends with the connection. Any other answer that ends here is cut short.
    if (stream.timed_out() || !parser.is_header_done() || !parser.need_eof()) return Failure::kSilent;
    parser.put_eof(error);
  }
  return Failure::kNone;
}

// A proxy may send interim answers, such as 100 Continue, before the final one.
HttpAnswer receive_final_http_response(BlockingStream& stream, bool has_body) {
  constexpr int kInterimAnswersMax = 8;
  HttpAnswer answer;
  std::string unparsed;
  for (int interim = 0; interim <= kInterimAnswersMax; ++interim) {
    AnswerParser parser;
    parser.header_limit(kAnswerHeaderBytesMax);
    parser.body_limit(kHttpAnswerMax);
    parser.skip(!has_body);
    answer.failure = receive_into_http_parser(stream, parser, unparsed);
    if (answer.failure == HttpAnswer::Failure::kNotHttp) answer.body = unparsed;
    if (answer.failure != HttpAnswer::Failure::kNone) return answer;
    if (parser.get().result_int() < 200) continue;
    answer.status = static_cast<int>(parser.get().result_int());
    for (const auto& field : parser.get())
      answer.head += "\r\n" + ascii_lower(field.name_string()) + ": " + std::string(field.value());
    answer.body = std::move(parser.get().body());
    return answer;
  }
  answer.failure = HttpAnswer::Failure::kNotHttp;
  return answer;
}

}  // namespace

std::string HttpAnswer::header_value(std::string_view name) const {
  const std::string start = fmt::format("\r\n{}: ", name);
  const size_t at = head.find(start);
  if (at == std::string::npos) return {};
  const std::string rest = head.substr(at + start.size());
  return rest.substr(0, rest.find('\r'));
}

HttpAnswer http_call(const HttpCall& call) {
  HttpAnswer answer;
  const auto dialled = BlockingStream::dial(call.address, call.timeout_s, call.tls.context, call.tls.more_names);
  if (!dialled) {
    using Failure = HttpAnswer::Failure;
    answer.failure = dialled.error() == NoConnection::kUnknownHost ? Failure::kUnknownHost : Failure::kNoConnection;
    return answer;
  }
  BlockingStream& stream = **dialled;
  const bool open = stream.tls_handshake();
  answer.failure = HttpAnswer::Failure::kSilent;
  if (open) {
    stream.send(request_text(call));
    answer = receive_final_http_response(stream, call.method != "HEAD");
  }
  answer.timed_out = stream.timed_out();
  if (answer.status == 0 && (!stream.tls_failure_reason().empty() || (!open && !answer.timed_out))) {
    answer.failure = HttpAnswer::Failure::kTls;
    if (stream.tls() != nullptr) answer.tls_fault = stream.tls()->fault();
    answer.body =
        stream.tls_failure_reason().empty() ? "it hung up in the handshake of TLS" : stream.tls_failure_reason();
  }
  return answer;
}

}  // namespace cairn::server
