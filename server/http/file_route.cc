#include "server/http/file_route.h"

#include <fmt/format.h>

#include "base/checksum.h"
#include "server/http/embedded.h"

namespace cairn::server {
namespace {

// Only what this process serves itself, and no code or style inside the page.
constexpr const char* kPagePolicy =
    "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; base-uri 'none'; "
    "form-action 'none'; frame-ancestors 'none'";

}  // namespace

AdminReply file_reply(const RouteCall& call, std::string_view type, std::string_view content) {
  const std::string tag = fmt::format("\"{:08x}\"", crc32c(content));
  const std::string* known = call.request.header("if-none-match");
  AdminReply reply{200, std::string(type), std::string(content)};
  if (known != nullptr && *known == tag) reply = {304, "", ""};
  reply.headers = {{"ETag", tag}, {"Cache-Control", "no-cache"}, {"Content-Security-Policy", kPagePolicy}};
  return reply;
}

Route file_route(std::string_view path, std::string_view id, std::string_view type, std::string_view file,
                 std::string_view schema) {
  const std::string_view content = embedded_file(file);
  return {.method = "GET",
          .path = path,
          .id = id,
          .summary = "A file of the console page",
          .access = Access::kOpen,
          .runs_on = RunsOn::kAdminThread,
          .parameters = {},
          .body = {},
          .answers = {{200, type, schema, "The file"}, {304, "", "", "The copy named by If-None-Match is the same"}},
          .run = [type, content](const CallPointer& call, const AdminDone& done) {
            done(file_reply(*call, type, content));
          }};
}

}  // namespace cairn::server
