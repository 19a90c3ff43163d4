#include "server/http/router.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>

#include "base/assert.h"
#include "server/http/arguments.h"

namespace cairn::server {
namespace {

bool same(std::string_view a, std::string_view b) {
  return std::equal(a.begin(), a.end(), b.begin(), b.end(),
                    [](unsigned char x, unsigned char y) { return std::tolower(x) == std::tolower(y); });
}

// How specific a range of Accept is for a type: 0 = does not cover it.
int covers(std::string_view range, std::string_view type) {
  if (same(range, type)) return 3;
  const size_t slash = type.find('/');
  if (range.size() > 2 && range.ends_with("/*") && same(range.substr(0, range.size() - 2), type.substr(0, slash))) {
    return 2;
  }
  return range == "*/*" || range == "*" ? 1 : 0;
}

// The weight that an Accept header gives a type; 0 = unwanted.
double weight_of(std::string_view accept, std::string_view type) {
  double weight = 0;
  int best = 0;
  for (const std::string_view item : split_at(accept, ',')) {
    const auto parts = split_at(item, ';');
    const int specific = covers(without_blanks(parts[0]), type);
    if (specific <= best) continue;
    best = specific;
    weight = 1;
    for (size_t i = 1; i < parts.size(); ++i) {
      const std::string_view part = without_blanks(parts[i]);
      if (part.starts_with("q=") || part.starts_with("Q="))
        weight = std::strtod(std::string(part.substr(2)).c_str(), nullptr);
    }
  }
  return weight;
}

bool matches(std::string_view pattern, std::string_view path) {
  const auto wanted = split_at(pattern, '/'), given = split_at(path, '/');
  if (wanted.size() != given.size()) return false;
  for (size_t i = 0; i < wanted.size(); ++i) {
    if (wanted[i].starts_with('{') ? given[i].empty() : wanted[i] != given[i]) return false;
  }
  return true;
}

std::string allow(const std::vector<const Route*>& routes) {
  std::string list;
  for (const Route* route : routes) {
    list += std::string(route->method) + ", ";
    if (route->method == "GET") list += "HEAD, ";
  }
  return list + "OPTIONS";
}

}  // namespace

std::optional<size_t> preferred_type(const std::string* accept, const std::vector<std::string_view>& offered) {
  if (offered.empty()) return std::nullopt;
  if (accept == nullptr || without_blanks(*accept).empty()) return 0;
  std::optional<size_t> best;
  double best_weight = 0;
  for (size_t i = 0; i < offered.size(); ++i) {
    const double weight = weight_of(*accept, bare_media_type(offered[i]));
    if (weight > best_weight) {
      best = i;
      best_weight = weight;
    }
  }
  return best;
}

AdminReply json_reply(const nlohmann::json& body, unsigned status) {
  return {status, std::string(kJson), body.dump(-1, ' ', false, nlohmann::json::error_handler_t::replace) + "\n"};
}

Router::Router(RouteTable routes, Executor& range_loop, NodeNames node_names)
    : routes_(std::move(routes)), range_loop_(range_loop), node_names_(std::move(node_names)) {
  // Names are resolved on the range loop, which knows the members.
  for (const Route& route : routes_) {
    CAIRN_ASSERT(route.runs_on == RunsOn::kRangeLoop ||
                 std::ranges::count(route.parameters, ParameterKind::kNode, &Parameter::kind) == 0);
  }
}

std::vector<const Route*> Router::at(std::string_view path) const {
  std::vector<const Route*> found;
  for (const Route& route : routes_) {
    if (matches(route.path, path)) found.push_back(&route);
  }
  return found;
}

bool Router::open(std::string_view target) const {
  const auto routes = at(target.substr(0, target.find('?')));
  return !routes.empty() &&
         std::all_of(routes.begin(), routes.end(), [](const Route* r) { return r->access.least == Access::kOpen; });
}

const Route* Router::route_of(const AdminRequest& request) const {
  const std::string_view method = request.method == "HEAD" ? "GET" : std::string_view(request.method);
  for (const Route* route : at(std::string_view(request.target).substr(0, request.target.find('?')))) {
    if (route->method == method) return route;
  }
  return nullptr;
}

std::optional<Problem> Router::resolve_node_names(const Route& route, RouteCall& call) const {
  for (const Parameter& parameter : route.parameters) {
    const auto given = call.parameters.find(parameter.name);
    if (parameter.kind != ParameterKind::kNode || given == call.parameters.end() || is_all_digits(given->second))
      continue;
    CAIRN_ASSERT(node_names_ != nullptr);
    const auto node = node_names_(given->second, parameter.name);
    if (!node) return node.error();
    given->second = std::to_string(node->value);
  }
  return std::nullopt;
}

void Router::handle(AdminRequest request, AdminDone done) const {
  const std::string target = request.target;
  const std::string_view path = std::string_view(target).substr(0, target.find('?'));
  if (path == "*" && request.method == "OPTIONS") {
    return done({204, "", "", {{"Allow", "GET, HEAD, POST, PUT, PATCH, DELETE, OPTIONS"}}});
  }
  const auto routes = at(path);
  if (routes.empty()) {
    return done(Problem{
        .status = 404, .detail = fmt::format("no such page: {}", path), .hint = "/v1/openapi.json lists what there is."}
                    .reply());
  }
  if (request.method == "OPTIONS") return done({204, "", "", {{"Allow", allow(routes)}}});
  const Route* found = route_of(request);
  if (found == nullptr) {
    AdminReply reply =
        Problem{.status = 405, .detail = fmt::format("{} is not served at {}", request.method, path)}.reply();
    reply.headers.emplace_back("Allow", allow(routes));
    return done(std::move(reply));
  }
  const Route& route = *found;
  auto call = std::make_shared<RouteCall>();
  call->request = std::move(request);
  std::vector<std::string_view> types;
  for (const Answer& answer : route.answers) {
    if (answer.status < 300 && !answer.type.empty()) types.push_back(answer.type);
  }
  const auto type = preferred_type(call->request.header("accept"), types);
  if (!types.empty() && !type) {
    return done(
        Problem{.status = 406, .detail = fmt::format("{} is served as {}", path, fmt::join(types, " or "))}.reply());
  }
  if (type) call->type = types[*type];
  if (const auto wrong = read_arguments(route, *call)) return done(wrong->reply());
  if (route.runs_on == RunsOn::kAdminThread) return route.run(std::move(call), std::move(done));
  range_loop_.post([this, &route, call = std::move(call), done = std::move(done)]() mutable {
    if (const auto wrong = resolve_node_names(route, *call)) return done(wrong->reply());
    route.run(std::move(call), std::move(done));
  });
}

}  // namespace cairn::server
