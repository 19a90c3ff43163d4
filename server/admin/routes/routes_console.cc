// The console page: files of the binary, so that it works without a network beyond this node.
#include <fmt/format.h>

#include "base/checksum.h"
#include "server/admin/admin_api.h"
#include "server/http/embedded.h"

namespace cairn::server {
namespace {

// Only what this node serves itself, and no code or style inside the page.
constexpr const char* kPolicy =
    "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; base-uri 'none'; "
    "form-action 'none'; frame-ancestors 'none'";

constexpr std::string_view kScriptType = "text/javascript; charset=utf-8";

AdminReply file_reply(const RouteCall& call, std::string_view type, std::string_view content) {
  const std::string tag = fmt::format("\"{:08x}\"", crc32c(content));
  const std::string* known = call.request.header("if-none-match");
  AdminReply reply{200, std::string(type), std::string(content)};
  if (known != nullptr && *known == tag) reply = {304, "", ""};
  reply.headers = {{"ETag", tag}, {"Cache-Control", "no-cache"}, {"Content-Security-Policy", kPolicy}};
  return reply;
}

void add_file(RouteTable& table, std::string_view path, std::string_view id, std::string_view type,
              std::string_view file, std::string_view schema = "") {
  const std::string_view content = embedded_file(fmt::format("admin/console/{}", file));
  table.push_back(
      {.method = "GET",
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
       }});
}

void add_modules(RouteTable& table) {
  table.push_back({.method = "GET",
                   .path = "/console/{module}",
                   .id = "getConsoleModule",
                   .summary = "A file of the console page",
                   .access = Access::kOpen,
                   .runs_on = RunsOn::kAdminThread,
                   .parameters = {{.name = "module", .help = "name of a script", .example = "api.js"}},
                   .body = {},
                   .answers = {{200, kScriptType, "", "The file"},
                               {304, "", "", "The copy named by If-None-Match is the same"},
                               {404, kProblemJson, "Problem", "No such script"}},
                   .run = [](const CallPointer& call, const AdminDone& done) {
                     const std::string& name = *call->text("module");
                     const auto content = name.ends_with(".js") ? embedded_file("admin/console/" + name) : "";
                     if (!content.empty()) return done(file_reply(*call, kScriptType, content));
                     done(Problem{.status = 404, .detail = "no such script", .field = "module"}.reply());
                   }});
}

}  // namespace

void add_console_routes(RouteTable& table) {
  add_file(table, "/", "getConsole", "text/html; charset=utf-8", "index.html");
  add_file(table, "/console.css", "getConsoleStyle", "text/css; charset=utf-8", "console.css");
  add_file(table, "/console.js", "getConsoleScript", kScriptType, "console.js");
  add_modules(table);
  add_file(table, "/protocols", "getProtocolsPage", "text/html; charset=utf-8", "protocols.html");
  add_file(table, "/protocols.js", "getProtocolsScript", "text/javascript; charset=utf-8", "protocols.js");
  add_file(table, "/protocols.json", "getProtocolsFigures", "application/json", "protocols.json", "ProtocolFigures");
  add_file(table, "/favicon.svg", "getConsoleIcon", "image/svg+xml", "icon.svg");
}

}  // namespace cairn::server
