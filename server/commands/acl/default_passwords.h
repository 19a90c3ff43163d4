// What a request to set `requirepass` does: it changes the stored user `default`, and so all nodes. Pure.
#pragma once

#include <optional>
#include <string>

#include "base/result.h"
#include "server/commands/acl/user.h"

namespace cairn::server::acl {

class UserTable;

// The values of `requirepass` and `requirepass_second` in a request. An empty one removes that password.
struct PasswordChange {
  std::optional<std::string> first = {}, second = {};
};

// As in Redis, a new first password replaces all earlier ones. Afterwards the passwords in the nodes' files no longer
// count, or the old one would come back with the next reload. `node` has those of the node that was asked.
Result<void> set_default_passwords(UserTable& table, const PasswordChange& change, NodePasswords node);

}  // namespace cairn::server::acl
