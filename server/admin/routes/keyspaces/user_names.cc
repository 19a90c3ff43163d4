#include "server/admin/routes/keyspaces/user_names.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <vector>

#include "server/commands/acl/user_table.h"
#include "server/node/node_admin.h"
#include "server/session/users/users.h"

namespace cairn::server {

std::string names_of_users_with_only(const NodeAdmin& node, uint32_t allowed, uint32_t denied) {
  constexpr size_t kNamesMax = 10;
  const auto is_affected = [&](const acl::Selector& selector) {
    return selector.allows_database(allowed) && !selector.allows_database(denied);
  };
  std::vector<std::string> names;
  for (const auto& [name, user] : node.users().table()->users()) {
    if (std::ranges::any_of(user->selectors, is_affected)) names.push_back(sharding::quoted(name));
  }
  const size_t more = names.size() - std::min(names.size(), kNamesMax);
  names.resize(names.size() - more);
  return fmt::format("{}{}", fmt::join(names, ", "), more != 0 ? fmt::format(" and {} more", more) : "");
}

}  // namespace cairn::server
