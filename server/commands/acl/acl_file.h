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
  Words notes;  // what the file says about users, and is not imported

  static Result<AclFile> parse(std::string_view text);
  // Each user of the file gets exactly its rules, and keeps his role and tokens. After an error, drop the table.
  Result<void> apply_to(UserTable& table, uint32_t level) const;
};

Words split_at_blanks(std::string_view text);
// As UserTable::set_user() by an admin, with errors for people.
Result<void> apply_rules(UserTable& table, std::string_view name, const Words& rules, uint32_t level);

}  // namespace cairn::server::acl
