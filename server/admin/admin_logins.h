// Who has sent a request to the admin API, and whether that user's role allows it (docs/operating/security.md).
#pragma once

#include <expected>
#include <functional>
#include <memory>
#include <mutex>

#include "server/http/http_guard.h"
#include "server/http/route.h"

namespace cairn::server {
namespace acl {
class UserTable;
}
struct AdminSources;

// Authenticates and authorizes requests to the admin API. If the cluster stores users, a request waits on the range
// loop until the node knows that its copy of them is current, as a Redis command does. Thread safety: call admit() on
// the admin thread, and adopt() on any thread.
class AdminLogins {
 public:
  using Table = std::shared_ptr<const acl::UserTable>;
  using Admitted = std::function<void(const std::expected<Caller, Problem>&)>;

  AdminLogins(const AdminSources& sources, const HttpGuard& guard) : sources_(sources), guard_(guard) {}
  void adopt(Table table);
  // `route` is null if the request names none. `needed` is the least role. `done` runs once, on the admin thread.
  void admit(const std::shared_ptr<const AdminRequest>& request, const Route* route, Access needed,
             Admitted done) const;
  bool needs_login() const;  // False: there is neither admin.token nor a user with a role, so anybody is an admin.

 private:
  struct Admission;
  Table user_table() const;
  bool has_valid_admin_token(const AdminRequest& request) const;
  void await_current_user_table(const std::shared_ptr<Admission>& admission) const;
  void decide_access(Admission& admission, const Table& table, bool outdated) const;

  const AdminSources& sources_;
  const HttpGuard& guard_;
  mutable std::mutex mutex_;
  Table table_;  // Null until the first adopt(). `mutex_` guards it.
};

// Returns the login of a request in a form that may be kept, or sent to another node.
HashedLogin hashed_login_of(const AdminRequest& request);
Problem users_outdated_problem();
std::string_view to_string(Caller::Proof proof);
// The next three functions never show a secret. Thread safety: any thread.
std::string name_of(const Caller& caller);
std::string audited_text(const AdminRequest& request, const Route* route);
void audit(const AdminSources& sources, const AdminRequest& request, std::string_view action, std::string_view object);
// Notes a refused request in ACL LOG, the metrics and the audit log. `reason` is "auth" for a failed login.
void record_denied_request(const AdminSources& sources, const AdminRequest& request, std::string user,
                           std::string reason, std::string object);

}  // namespace cairn::server
