#include "server/commands/acl/default_passwords.h"

#include <algorithm>
#include <utility>

#include "server/commands/acl/secrets.h"
#include "server/commands/acl/user_table.h"

namespace cairn::server::acl {

Result<void> set_default_passwords(UserTable& table, const PasswordChange& change, NodePasswords node) {
  User user = *table.default_user();
  Words hashes;
  if (change.first) {
    if (!change.first->empty()) hashes.push_back(sha256_hex_of_secret(*change.first));
  } else if (user.node_passwords && !node.first.empty()) {
    hashes.push_back(sha256_hex_of_secret(node.first));
  } else if (!user.password_hashes.empty()) {
    hashes.push_back(user.password_hashes.front());
  }
  if (change.second && !change.second->empty()) {
    if (hashes.empty())
      return Error{ErrorCode::kInvalidArgument, "ERR `requirepass_second` is set, but not `requirepass`"};
    if (std::string hash = sha256_hex_of_secret(*change.second); hash != hashes.front())
      hashes.push_back(std::move(hash));
  }
  if (!change.first && hashes.empty()) return {};  // There is no second password to remove.
  user.no_password = hashes.empty();
  // Without any password the user is as in a new cluster, so that one which is written into the files later counts.
  user.node_passwords = hashes.empty() && node.first.empty();
  user.password_hashes = std::move(hashes);
  table.put(std::move(user));
  return {};
}

}  // namespace cairn::server::acl
