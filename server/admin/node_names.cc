#include "server/admin/node_names.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include "server/cluster/state/directory.h"

namespace cairn::server {

std::expected<NodeId, Problem> node_named(const Directory& directory, std::string_view number_or_name,
                                          std::string_view field) {
  NodeId found;
  std::vector<std::string> candidates;
  for (const auto& [id, node] : directory.nodes()) {
    if (number_or_name.empty() || (node.name != number_or_name && std::to_string(id.value) != number_or_name)) continue;
    found = id;
    candidates.push_back(fmt::format("node {} at {}", id.value, node.addresses.peer));
  }
  if (candidates.size() == 1) return found;
  if (candidates.empty()) {
    return std::unexpected(Problem{.status = 404,
                                   .detail = fmt::format("no node {}", number_or_name),
                                   .hint = "/v1/nodes lists them.",
                                   .field = std::string(field)});
  }
  return std::unexpected(
      Problem{.status = 400,
              .detail = fmt::format("several nodes are called {}: {}", number_or_name, fmt::join(candidates, ", ")),
              .hint = "Name the node by its number.",
              .field = std::string(field)});
}

std::string node_name(const Directory& directory, NodeId node) {
  const auto found = directory.all_nodes().find(node);
  return found != directory.all_nodes().end() ? found->second.name : "";
}

std::string node_identity_text(const Directory& directory, NodeId node) {
  const auto found = directory.all_nodes().find(node);
  if (found == directory.all_nodes().end()) return fmt::format("node {} is not known here", node.value);
  const NodeRecord& record = found->second;
  return fmt::format("node {} is {}{}at {}", node.value, record.name, record.name.empty() ? "" : " ",
                     record.addresses.peer);
}

}  // namespace cairn::server
