// One request to an admin API, on a connection of its own.
#pragma once

#include <cstdint>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "server/tls/tls_stream.h"

namespace cairn::server {

class TlsContext;

struct HttpTls {
  std::shared_ptr<const TlsContext> context = {};  // Null means plain HTTP.
  std::vector<std::string> more_names = {};        // The certificate may have one of these in place of the host.
};

struct HttpCall {
  std::string address;  // HOST:PORT
  std::string method = "GET";
  std::string path;        // The path with its query, already encoded.
  std::string token = {};  // If this is empty, no token is sent.
  std::string body = {};
  int timeout_s = 2;  // This limits the connecting, and each wait for bytes.
  HttpTls tls = {};
  std::string_view body_type = "application/json";
  std::string login = {};  // USER:PASSWORD, in place of the token
};

struct HttpAnswer {
  enum class Failure : uint8_t { kNone, kUnknownHost, kNoConnection, kSilent, kNotHttp, kTooLong, kTls };
  Failure failure = Failure::kNone;
  int status = 0;          // 0 after a failure
  std::string head;        // The fields of the header, each as "\r\nname: value" with the name in lower case.
  std::string body;        // After kNotHttp this is what came instead, and after kTls the reason.
  bool timed_out = false;  // After kSilent, this says that the connection was still open.
  TlsFault tls_fault = TlsFault::kOther;  // The cause of kTls.

  // `name` is in lower case. Empty: the header has no such field.
  std::string header_value(std::string_view name) const;
};

inline constexpr size_t kHttpAnswerMax = size_t{256} << 20U;

HttpAnswer http_call(const HttpCall& call);

}  // namespace cairn::server
