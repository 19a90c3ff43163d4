#include "server/cli/lab/lab_server.h"

#include <fmt/format.h>

#include <sstream>

#include "server/admin/openapi.h"
#include "server/cli/lab/lab_views.h"
#include "server/cli/lab/node_calls.h"
#include "server/cli/lab/rig/demo_logins.h"
#include "server/daemon/node_secrets.h"
#include "server/daemon/private_file.h"
#include "server/http/embedded.h"
#include "server/http/file_route.h"
#include "server/http/http_guard.h"
#include "server/http/http_server.h"
#include "server/http/router.h"

namespace cairn::server {
namespace {

constexpr std::string_view kAnyObject = R"({"type": "object"})", kAnyArray = R"({"type": "array"})";

Route lab_route(std::string_view method, std::string_view path, std::string_view id, std::string_view summary,
                std::vector<Parameter> parameters, Handler run, std::string_view schema = kAnyObject) {
  return {.method = method,
          .path = path,
          .id = id,
          .summary = summary,
          .access = Access::kAdmin,
          .runs_on = RunsOn::kAdminThread,
          .parameters = std::move(parameters),
          .body = {},
          .answers = {{200, kJson, schema, summary}},
          .run = std::move(run)};
}

constexpr std::string_view kLabScript = "text/javascript; charset=utf-8";

Route lab_javascript_module_route() {
  return {.method = "GET",
          .path = "/lab/{module}",
          .id = "getLabModule",
          .summary = "A script of the lab's page",
          .access = Access::kOpen,
          .runs_on = RunsOn::kAdminThread,
          .parameters = {{.name = "module", .help = "name of a script", .example = "drawing.js"}},
          .body = {},
          .answers = {{200, kLabScript, "", "The file"}, {404, kProblemJson, "Problem", "No such script"}},
          .run = [](const CallPointer& call, const AdminDone& done) {
            const std::string& name = *call->text("module");
            const auto content = name.ends_with(".js") ? embedded_file("cli/lab/page/" + name) : "";
            if (!content.empty()) return done(file_reply(*call, kLabScript, content));
            done(Problem{.status = 404, .detail = "no such script", .field = "module"}.reply());
          }};
}

void add_lab_static_file_routes(RouteTable& table) {
  constexpr std::string_view kScript = kLabScript, kStyle = "text/css; charset=utf-8";
  table.push_back(file_route("/", "getLab", "text/html; charset=utf-8", "cli/lab/page/lab.html"));
  table.push_back(file_route("/lab.css", "getLabStyle", kStyle, "cli/lab/page/lab.css"));
  table.push_back(file_route("/lab.js", "getLabScript", kScript, "cli/lab/page/lab.js"));
  table.push_back(file_route("/console.css", "getConsoleStyle", kStyle, "admin/console/console.css"));
  table.push_back(lab_javascript_module_route());
  table.push_back(file_route("/console/api.js", "getConsoleApi", kScript, "admin/console/api.js"));
  table.push_back(file_route("/console/page.js", "getConsoleParts", kScript, "admin/console/page.js"));
  table.push_back(file_route("/console/text.js", "getConsoleText", kScript, "admin/console/text.js"));
  table.push_back(file_route("/favicon.svg", "getConsoleIcon", "image/svg+xml", "admin/console/icon.svg"));
}

AdminReply log_effect_and_make_reply(const Result<std::string>& effect, const LabServer::Say& say) {
  if (effect) {
    say(*effect);
    return json_reply({{"effect", *effect}});
  }
  const ErrorCode code = effect.error().code;
  const unsigned status = code == ErrorCode::kInvalidArgument ? 400 : code == ErrorCode::kNotFound ? 404 : 409;
  return Problem{.status = status, .detail = effect.error().message}.reply();
}

void add_node_fault_routes(RouteTable& table, LabCluster& rig, const LabServer::Say& say) {
  const auto add = [&](NodeSwitch what, std::string_view path, std::string_view id, std::string_view summary) {
    const Parameter node{.name = "node", .kind = ParameterKind::kNumber, .help = "number of a node", .example = "1"};
    table.push_back(
        lab_route("POST", path, id, summary, {node}, [&rig, say, what](const CallPointer& call, const AdminDone& done) {
          done(log_effect_and_make_reply(rig.apply_node_process_action(what, call->number("node").value_or(0)), say));
        }));
  };
  add(NodeSwitch::kKill, "/v1/lab/nodes/{node}/kill", "killNode", "Ends a node without warning");
  add(NodeSwitch::kPause, "/v1/lab/nodes/{node}/pause", "pauseNode", "Freezes a node");
  add(NodeSwitch::kResume, "/v1/lab/nodes/{node}/resume", "resumeNode", "Resumes a paused node");
  add(NodeSwitch::kStart, "/v1/lab/nodes/{node}/start", "startNode", "Starts a dead node again");
}

void add_link_fault_routes(RouteTable& table, LabCluster& rig, const LabServer::Say& say) {
  using Kind = LinkChange::Kind;
  const auto add = [&](Kind kind, std::string_view path, std::string_view id, std::string_view summary) {
    std::vector<Parameter> parameters = {{.name = "a", .help = "a node or a site", .example = "east"},
                                         {.name = "b", .help = "the other side; default: all", .example = "west"}};
    if (kind == Kind::kCut) {
      parameters.push_back({.name = "one_way",
                            .kind = ParameterKind::kChoice,
                            .help = "true: only what a sends to b is stopped",
                            .example = "true",
                            .choices = "true|false"});
    }
    if (kind == Kind::kDelay) {
      parameters.push_back({.name = "ms",
                            .kind = ParameterKind::kNumber,
                            .help = "delay in milliseconds, each way",
                            .example = "50",
                            .high = kLinkDelayMsMax,
                            .required = true});
    }
    table.push_back(lab_route(
        "POST", path, id, summary, parameters, [&rig, say, kind](const CallPointer& call, const AdminDone& done) {
          const auto text = [&](const char* name) { return call->text(name) != nullptr ? *call->text(name) : ""; };
          const auto delay_ms = static_cast<uint32_t>(call->number("ms").value_or(0));
          const bool one_way = text("one_way") == "true";
          done(log_effect_and_make_reply(rig.apply_link_fault_change({kind, text("a"), text("b"), delay_ms, one_way}),
                                         say));
        }));
  };
  add(Kind::kCut, "/v1/lab/cut", "cutLinks", "Cuts the links between two sides");
  add(Kind::kPart, "/v1/lab/part", "partSites", "Cuts the links between two sites");
  add(Kind::kDelay, "/v1/lab/delay", "delayLinks", "Delays links; without sides, those between sites");
  add(Kind::kHeal, "/v1/lab/heal", "healLinks", "Restores cut or delayed links; without sides, all of them");
}

RouteTable lab_routes(LabCluster& rig, DemoClusterDirectory& files, LabStatusCache& views, const LabServer::Say& say) {
  RouteTable table;
  add_lab_static_file_routes(table);
  add_node_fault_routes(table, rig, say);
  add_link_fault_routes(table, rig, say);
  add_node_call_route(table, rig);
  table.push_back(lab_route("POST", "/v1/lab/nodes", "addNode", "Starts one more node", {},
                            [&rig, &files, say](const CallPointer&, const AdminDone& done) {
                              rig.add_node(files, [say, done](const Result<std::string>& effect) {
                                done(log_effect_and_make_reply(effect, say));
                              });
                            }));
  table.push_back(
      lab_route("GET", "/v1/lab", "getSwitches", "The nodes and their links", {},
                [&rig](const CallPointer&, const AdminDone& done) { done(json_reply(nodes_and_links_json(rig))); }));
  const auto gather = [&views](const CallPointer&, const AdminDone& done) {
    views.fetch_node_statuses([done](const nlohmann::json& all) { done(json_reply(all)); });
  };
  table.push_back(
      lab_route("GET", "/v1/lab/views", "getViews", "What each node says of itself", {}, gather, kAnyArray));
  nlohmann::json document = openapi(table);
  document["info"]["title"] = "Cairn lab";
  document["info"]["description"] = "The switches of `cairnd demo --lab`.";
  table.push_back(
      lab_route("GET", "/v1/openapi.json", "getOpenApi", "This API", {},
                [reply = json_reply(document)](const CallPointer&, const AdminDone& done) { done(reply); }));
  return table;
}

GuardOptions lab_access_guard_options(const DemoClusterDirectory& files) {
  GuardOptions options{.token = files.token(), .hosts = {}};
  std::string names = files.hosts();
  std::ranges::replace(names, ',', ' ');
  std::istringstream words(names);
  for (std::string name; words >> name;) options.hosts.push_back(name);
  return options;
}

}  // namespace

struct LabServer::Parts {
  Parts(LabCluster& rig, DemoClusterDirectory& files, const Say& say)
      : demo(files),
        views(rig),
        guard(lab_access_guard_options(files)),
        router(lab_routes(rig, files, views, say), rig.executor()),
        server(rig.loop(),
               [this](AdminRequest request, AdminDone done) { handle(std::move(request), std::move(done)); }) {}

  void handle(AdminRequest request, AdminDone done) const {
    if (const auto refused = guard.refuse(request, router.open(request.target))) return done(refused->reply());
    if (!guard.has_token() && !router.open(request.target) && demo_needs_login(demo) &&
        !equal_in_constant_time(credentials_of(request, "bearer").value_or(""), generated_token)) {
      const std::string file = (demo.dir() / kGeneratedTokenFile).string();
      return done(Problem{.status = 401,
                          .detail = "the nodes need a login, so the lab does too",
                          .hint = "The token is the first line of the file admin-token in the demo's directory.",
                          .token_file = file}
                      .reply());
    }
    if (closed) return done(Problem{.status = 503, .detail = "the lab is ending"}.reply());
    router.handle(std::move(request), std::move(done));
  }

  const DemoClusterDirectory& demo;
  const std::string generated_token = random_secret();
  LabStatusCache views;
  HttpGuard guard;
  Router router;
  HttpServer server;
  bool closed = false;
};

LabServer::LabServer(LabCluster& rig, DemoClusterDirectory& files, const Say& say)
    : parts_(std::make_unique<Parts>(rig, files, say)) {}
LabServer::~LabServer() = default;

Result<void> LabServer::listen(const std::string& address) {
  CAIRN_TRY_VOID(parts_->server.listen(address));
  if (parts_->guard.has_token()) return {};
  return write_private_file(parts_->demo.dir().string(), kGeneratedTokenFile,
                            token_file_text(parts_->generated_token, address));
}

void LabServer::close() {
  parts_->closed = true;
  parts_->server.close();
}

}  // namespace cairn::server
