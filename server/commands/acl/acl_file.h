// The users of an ACL file or of a redis.conf. Pure.
#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "server/commands/acl/user_table.h"

namespace cairn::server::acl {

// The message of an error names the line and the cause, and no password.
struct AclFile {
  struct Line {
    size_t number = 0;
    std::string user;
    Words rules;
  };
  std::vector<Line> lines;
  Words notes;  // Messages about what the file says of users, but is not imported.

  static Result<AclFile> parse(std::string_view text);
  // Gives each user of the file exactly the file's rules. Roles and tokens stay. After an error the table must be
  // dropped.
  Result<void> apply_to(UserTable& table) const;
};

Words split_at_blanks(std::string_view text);
// Applies rules as UserTable::set_user() does for an admin, with errors that are worded for people.
Result<void> apply_acl_rules_to_user(UserTable& table, std::string_view name, const Words& rules);

}  // namespace cairn::server::acl
