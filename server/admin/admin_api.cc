#include "server/admin/admin_api.h"

#include "base/version.h"
#include "server/admin/data_routes.h"
#include "server/admin/hidden_key_names.h"
#include "server/admin/local_jobs.h"
#include "server/admin/node_names.h"
#include "server/admin/openapi.h"
#include "server/http/metrics_token.h"
#include "server/node/node_admin.h"
#include "server/runtime/event_loop.h"
#include "server/session/users/users.h"

namespace cairn::server {
namespace {

using nlohmann::json;

// The description and the index tell about the whole table, themselves among it: their texts are made once it is whole.
struct Descriptions {
  std::string openapi, index;
};

void add_descriptions(RouteTable& table, const std::shared_ptr<Descriptions>& texts) {
  table.push_back({.method = "GET",
                   .path = "/v1/openapi.json",
                   .id = "getOpenApi",
                   .summary = "This description",
                   .access = Access::kViewer,
                   .runs_on = RunsOn::kAdminThread,
                   .parameters = {},
                   .body = {},
                   .answers = {{200, kJson, R"({"type": "object"})", "OpenAPI 3.1"}},
                   .run = [texts](const CallPointer&, const AdminDone& done) {
                     done({200, std::string(kJson), texts->openapi});
                   }});
  table.push_back({.method = "GET",
                   .path = "/v1",
                   .id = "getIndex",
                   .summary = "The resources under /v1",
                   .access = Access::kViewer,
                   .runs_on = RunsOn::kAdminThread,
                   .parameters = {},
                   .body = {},
                   .answers = {{200, kJson, "Index", "The operations"}},
                   .run = [texts](const CallPointer&, const AdminDone& done) {
                     done({200, std::string(kJson), texts->index});
                   }});
}

void describe(const RouteTable& table, Descriptions& texts) {
  texts.openapi = openapi(table).dump(1) + "\n";
  json operations = json::array();
  for (const Route& route : table) {
    operations.push_back({{"method", route.method}, {"path", route.path}, {"summary", route.summary}});
  }
  texts.index =
      json{{"cairn_version", kVersion}, {"openapi", "/v1/openapi.json"}, {"operations", operations}}.dump(1) + "\n";
}

// The header tells the processes behind one address apart, as a page behind a load balancer needs to.
AdminDone naming_process(Instant started, AdminDone done) {
  return [started, done = std::move(done)](AdminReply reply) {
    reply.headers.emplace_back("Cairn-Process", std::to_string(started));
    done(std::move(reply));
  };
}

AdminDone hiding_key_names(const Caller& caller, const Route* route, AdminDone done) {
  if (route == nullptr || caller.user == nullptr || !may_name_keys_in_messages(route->path) ||
      may_read_all_keys(*caller.user))
    return done;
  return [done = std::move(done)](AdminReply reply) {
    reply.body = without_key_names(std::move(reply.body));
    done(std::move(reply));
  };
}

}  // namespace

AdminApi::AdminApi(const AdminSources& sources, GuardOptions guard) : sources_(sources), guard_(std::move(guard)) {
  sources_.guard = &guard_.metrics();
  sources_.prometheus = &prometheus_;
  sources_.forward = [this](NodeId node, AdminRequest request, AdminDone done) {
    forwarder_->forward_to(node, std::move(request), std::move(done));
  };
  jobs_ = std::make_shared<LocalJobs>(sources_);
  sources_.jobs = jobs_.get();
  RouteTable table;
  const auto texts = std::make_shared<Descriptions>();
  add_health_routes(table, sources_);
  add_descriptions(table, texts);
  add_cluster_routes(table, sources_);
  add_keyspace_routes(table, sources_);
  add_key_routes(table, sources_);
  add_command_routes(table, sources_);
  add_series_routes(table, sources_);
  add_prometheus_routes(table, sources_);
  add_range_routes(table, sources_);
  add_event_routes(table, sources_);
  add_ring_routes(table, sources_);
  add_placement_routes(table, sources_);
  add_recovery_routes(table, sources_);
  add_upgrade_routes(table, sources_);
  add_job_routes(table, sources_);
  add_backup_routes(table, sources_);
  add_storage_routes(table, sources_);
  add_scrub_routes(table, sources_);
  add_node_routes(table, sources_);
  add_live_routes(table, sources_);
  add_transaction_routes(table, sources_);
  add_hot_key_routes(table, sources_);
  add_index_routes(table, sources_);
  add_user_routes(table, sources_);
  sessions_.add_routes(table);
  add_console_routes(table);
  describe(table, *texts);
  router_ = std::make_unique<Router>(std::move(table), *sources_.range_executor,
                                     [this](std::string_view name, std::string_view field) {
                                       return node_named(sources_.node->directory(), name, field);
                                     });
  forwarder_ = std::make_unique<AdminForwarder>(
      sources_, logins_, [this](AdminRequest request, AdminDone done) { serve(std::move(request), std::move(done)); });
}

void AdminApi::handle(AdminRequest request, AdminDone done) const {
  if (const auto refused = guard_.refuse(request, true)) return done(refused->reply());
  request.login = sessions_.login_of(request);
  auto destination = take_destination(request);
  if (!destination) return done(destination.error().reply());
  if (destination->node.empty()) return serve(std::move(request), std::move(done));
  forward(std::move(request), std::move(*destination), std::move(done));
}

void AdminApi::admit_header(AdminRequest request, AdminDone done) const {
  request.login = sessions_.login_of(request);
  const Route* route = router_->route_of(request);
  logins_.admit(std::make_shared<AdminRequest>(std::move(request)), route, Access::kViewer,
                [done = std::move(done)](const std::expected<Caller, Problem>& caller) {
                  done(caller ? AdminReply{HttpServer::kContinue, "", ""} : caller.error().reply());
                });
}

// Only a caller who may ask this node is forwarded. The forwarder checks the role for each target. An
// open route needs no login here either; a login only adds the names of the nodes to its answer.
void AdminApi::forward(AdminRequest request, AdminDestination destination, AdminDone done) const {
  const Route* route = router_->route_of(request);
  const Instant arrived = RealClock().now();
  const bool names_login = request.header("authorization") != nullptr;
  if (router_->open(request.target) && logins_.needs_login() && !names_login)
    return forwarder_->forward({std::move(request), route, std::move(destination), arrived}, std::move(done));
  const auto kept = std::make_shared<AdminRequest>(std::move(request));
  logins_.admit(kept, route, Access::kViewer,
                [this, kept, route, arrived, destination = std::move(destination),
                 done = std::move(done)](const std::expected<Caller, Problem>& caller) {
                  if (!caller && !router_->open(kept->target)) return done(caller.error().reply());
                  kept->caller = caller.value_or(Caller{});
                  forwarder_->forward({std::move(*kept), route, destination, arrived}, done);
                });
}

void AdminApi::serve(AdminRequest request, AdminDone done) const {
  if (router_->open(request.target)) return router_->handle(std::move(request), std::move(done));
  const Route* route = router_->route_of(request);
  if (route != nullptr && route->path == "/metrics" && carries_metrics_token(request, guard_.admin_token()))
    return router_->handle(std::move(request), std::move(done));
  const auto kept = std::make_shared<AdminRequest>(std::move(request));
  const Access needed = route != nullptr ? route->access.least : Access::kViewer;
  logins_.admit(kept, route, needed,
                [this, kept, route, done = std::move(done)](const std::expected<Caller, Problem>& caller) {
                  if (!caller) return done(caller.error().reply());
                  kept->caller = *caller;
                  AdminDone noted =
                      audited(*kept, route, naming_process(sources_.started, hiding_key_names(*caller, route, done)));
                  router_->handle(std::move(*kept), std::move(noted));
                });
}

// A Prometheus sends many requests a second, so its lines are counted together.
AdminDone AdminApi::audited(const AdminRequest& request, const Route* route, AdminDone done) const {
  if (!sources_.audit || route == nullptr || route->method == "GET") return done;
  return [audit = sources_.audit, user = name_of(request.caller), host = request.peer_host,
          object = audited_text(request, route), often = route->path.contains("/prometheus/"),
          done = std::move(done)](AdminReply reply) {
    audit({"admin", user, host, object, reply.status < 400 ? "ok" : std::to_string(reply.status)}, often);
    done(std::move(reply));
  };
}

}  // namespace cairn::server
