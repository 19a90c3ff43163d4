#include "server/commands/keyspaces/database_zero.h"

#include <algorithm>
#include <ranges>

#include "base/key_place.h"

namespace cairn::server {

bool has_positions(KeyspaceId keyspace) { return !is_ordered(keyspace) && !is_compound(keyspace); }

const DatabaseZero::Route* DatabaseZero::route_of(std::string_view key) const {
  for (const Route& route : routes | std::views::reverse) {
    if (key.starts_with(route.prefix) && !route.is_pending) return &route;
  }
  return nullptr;
}

KeyspaceId DatabaseZero::keyspace_of(std::string_view key) const {
  const Route* route = route_of(key);
  return route != nullptr ? route->keyspace : KeyspaceId();
}

bool DatabaseZero::shows(KeyspaceId keyspace, std::string_view key) const {
  const Route* route = route_of(key);
  if (route != nullptr ? route->keyspace == keyspace && !route->is_hidden : is_default(keyspace)) return true;
  return std::ranges::any_of(routes, [&](const Route& one) {
    return one.is_pending && one.keyspace == keyspace && key.starts_with(one.prefix);
  });
}

std::vector<KeyspaceId> DatabaseZero::keyspaces_of_prefix(std::string_view head) const {
  std::vector<KeyspaceId> keyspaces;
  if (const KeyspaceId own = keyspace_of(head); shows(own, head)) keyspaces.push_back(own);
  for (const Route& route : routes) {
    const bool may_match = route.prefix.starts_with(head) || (route.is_pending && head.starts_with(route.prefix));
    if (may_match && !route.is_hidden) keyspaces.push_back(route.keyspace);
  }
  std::ranges::sort(keyspaces);
  keyspaces.erase(std::ranges::unique(keyspaces).begin(), keyspaces.end());
  return keyspaces;
}

std::vector<KeyspaceId> DatabaseZero::keyspaces_of_pattern(std::string_view pattern) const {
  return keyspaces_of_prefix(literal_head_of(pattern));
}

bool DatabaseZero::stays_in_default(std::string_view pattern) const {
  const std::string_view head = literal_head_of(pattern);
  return std::ranges::none_of(
      routes, [head](const Route& route) { return route.prefix.starts_with(head) || head.starts_with(route.prefix); });
}

bool DatabaseZero::has_leader(KeyspaceId keyspace) const {
  return std::ranges::all_of(routes,
                             [keyspace](const Route& route) { return route.keyspace != keyspace || route.has_leader; });
}

}  // namespace cairn::server
