// From request to operation: method, path, parameters, body and Accept are checked against the route table.
#pragma once

#include <expected>

#include "base/executor.h"
#include "base/types.h"
#include "server/http/route.h"

namespace cairn::server {

// Media types that `accept` (null: anything) takes, by its wish; nullopt: none of them.
std::optional<size_t> preferred_type(const std::string* accept, const std::vector<std::string_view>& offered);

// Thread safety: any thread, after construction. `range_loop` outlives it.
class Router {
 public:
  // Finds the node that the parameter `field` names. It runs on the range loop, and routes with kNode need it.
  using NodeNames = std::function<std::expected<NodeId, Problem>(std::string_view name, std::string_view field)>;

  Router(RouteTable routes, Executor& range_loop, NodeNames node_names = {});
  const RouteTable& routes() const { return routes_; }

  // The path is served without a token. Paths that do not exist are not: who has no token learns nothing.
  bool open(std::string_view target) const;
  const Route* route_of(const AdminRequest& request) const;  // null: none, so handle() runs no handler
  // Calls `done` once, on any thread.
  void handle(AdminRequest request, AdminDone done) const;

 private:
  std::vector<const Route*> at(std::string_view path) const;
  std::optional<Problem> resolve_node_names(const Route& route, RouteCall& call) const;

  RouteTable routes_;
  Executor& range_loop_;
  NodeNames node_names_;
};

}  // namespace cairn::server
