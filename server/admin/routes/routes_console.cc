// The console page: files of the binary, so that it works without a network beyond this node.
#include <fmt/format.h>

#include "server/admin/admin_api.h"
#include "server/http/embedded.h"
#include "server/http/file_route.h"

namespace cairn::server {
namespace {

constexpr std::string_view kScriptType = "text/javascript; charset=utf-8";

void add_file(RouteTable& table, std::string_view path, std::string_view id, std::string_view type,
              std::string_view file, std::string_view schema = "") {
  table.push_back(file_route(path, id, type, fmt::format("admin/console/{}", file), schema));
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

// The build embeds the Markdown pages and the SVG drawings of docs/, and the console's page /manual renders them.
void add_manual_files(RouteTable& table) {
  static constexpr std::string_view kText = "text/plain; charset=utf-8", kDrawing = "image/svg+xml";
  const auto serve = [](const CallPointer& call, const AdminDone& done) {
    const std::string path = call->text("path") != nullptr ? *call->text("path") : "README.md";
    const std::string_view content = embedded_file("../docs/" + path);
    if (!content.empty()) return done(file_reply(*call, path.ends_with(".svg") ? kDrawing : kText, content));
    done(Problem{.status = 404, .detail = "the manual has no such page", .field = "path"}.reply());
  };
  table.push_back({.method = "GET",
                   .path = "/manual/file",
                   .id = "getManualFile",
                   .summary = "A page of the manual in Markdown, or one of its drawings in SVG",
                   .access = Access::kOpen,
                   .runs_on = RunsOn::kAdminThread,
                   .parameters = {{.name = "path",
                                   .help = "the file's path in the manual; README.md by default",
                                   .example = "limits.md"}},
                   .body = {},
                   .answers = {{200, kText, "", "The file; a drawing has the type image/svg+xml"},
                               {304, "", "", "The copy named by If-None-Match is the same"},
                               {404, kProblemJson, "Problem", "No such file"}},
                   .run = serve});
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
  add_file(table, "/manual", "getManualPage", "text/html; charset=utf-8", "manual.html");
  add_manual_files(table);
  add_file(table, "/favicon.svg", "getConsoleIcon", "image/svg+xml", "icon.svg");
}

}  // namespace cairn::server
