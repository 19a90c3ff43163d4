// From the bytes of an HTTP request to what the router takes.
#pragma once

#include <boost/beast/http.hpp>
#include <optional>
#include <string>
#include <string_view>

#include "server/http/admin_message.h"

namespace cairn::server {

using HttpParser = boost::beast::http::request_parser<boost::beast::http::string_body>;

inline constexpr uint32_t kHttpHeaderBytesMax = 16 * 1024;
inline constexpr uint64_t kHttpBodyBytesMax = 1024 * 1024;
// vmagent sends up to 8 MB before compression. A request that is forwarded to another node must fit a frame of 16 MiB.
inline constexpr uint64_t kUploadBodyBytesMax = uint64_t{15} << 20;

// The header decides whether the lower limit of a body applies.
inline void set_limits(HttpParser& parser) {
  parser.header_limit(kHttpHeaderBytesMax);
  parser.body_limit(kUploadBodyBytesMax);
}
// Whether the header is that of a remote write, whose body may be large and slow (see UploadAllowance).
bool is_upload(const HttpParser::value_type& request);
// No control characters: such a value of a header stays on its line.
bool is_printable(std::string_view text);
// A whole request that the parser took, whose body is moved. The problem, if it is not one that may go on.
std::optional<Problem> take_request(HttpParser::value_type& request, AdminRequest& out);

}  // namespace cairn::server
