#include "server/session/users/users.h"

#include "server/commands/acl/user_table.h"

namespace cairn::server {

Users::Users() : table_(std::make_shared<const acl::UserTable>()) {}

void Users::adopt(Table table) {
  table_ = std::move(table);
  stored_ = table_->version() != 0;
  missed_ = false;
  ++generation_;
  if (changed) changed(table_);
}

void Users::mark_first_users_missed() {
  missed_ = true;
  if (changed) changed(nullptr);
}

bool Users::exceeds_staleness_limit(Instant now) const {
  const Duration limit = staleness_limit_;
  const Instant confirmed_at = confirmed_at_;
  return has_staleness_limit() && (confirmed_at == 0 || now > confirmed_at + limit);
}

}  // namespace cairn::server
