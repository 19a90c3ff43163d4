// Who has sent a request to the admin API, and whether that user's role allows it (docs/operating/security.md).
#pragma once

#include <atomic>
#include <expected>
#include <functional>
#include <memory>
#include <mutex>
#include <optional>

#include "server/http/http_guard.h"
#include "server/http/route.h"

namespace cairn::server {
namespace acl {
class UserTable;
}
struct AdminSources;

// Authenticates and authorizes requests to the admin API. A request waits on the range loop until the node knows that
// its copy of the users is current, as a Redis command does. Invariant: a node that has not loaded the users admits
// only admin.token. Thread safety: call admit() on the admin thread, and adopt() on any thread.
class AdminLogins {
 public:
  using Table = std::shared_ptr<const acl::UserTable>;
  using Admitted = std::function<void(const std::expected<Caller, Problem>&)>;

  AdminLogins(const AdminSources& sources, const HttpGuard& guard) : sources_(sources), guard_(guard) {}
  void adopt(Table table);
  // `route` is null if the request names none. `needed` is the least role. `done` runs once, on the admin thread.
  void admit(const std::shared_ptr<const AdminRequest>& request, const Route* route, Access needed,
             Admitted done) const;
  void set_node_has_password(bool has_password) { node_has_password_ = has_password; }
  // False: this node has no admin.token, knows no user with a role, and its clients need no login either.
  bool needs_login() const { return !is_open(user_table()); }
  // The login that another node gets for a request that this one has admitted.
  HashedLogin login_to_forward(const AdminRequest& request) const;

 private:
  struct Admission;
  Table user_table() const;  // Null: the node has not loaded the users.
  bool is_open(const Table& table) const;
  Problem login_required_problem(const AdminRequest& request, std::string why, bool with_roles) const;
  bool has_valid_admin_token(const AdminRequest& request) const;
  void await_current_user_table(const std::shared_ptr<Admission>& admission) const;
  void decide_access(Admission& admission, const Table& table, std::optional<Problem> doubt) const;
  std::expected<Caller, Problem> identify(const AdminRequest& request, const Table& table,
                                          std::optional<Problem> doubt) const;

  const AdminSources& sources_;
  const HttpGuard& guard_;
  mutable std::mutex mutex_;
  Table table_;  // `mutex_` guards it.
  std::atomic<bool> node_has_password_ = false;
  mutable std::atomic<bool> confirmed_ = false;  // The system range has confirmed the users since the node started.
};

// Returns the login of a request in a form that may be kept, or sent to another node.
HashedLogin hashed_login_of(const AdminRequest& request);
// Returns a 403 if the caller of the request lacks the role, and records the denial. Thread safety: any thread.
std::optional<Problem> problem_if_role_is_missing(const AdminSources& sources, const AdminRequest& request,
                                                  const Caller& caller, const Route* route, Access needed);
// Whether the caller of an admitted request has at least the same role under a newer table of users.
bool keeps_role(const AdminSources& sources, const AdminRequest& request, const acl::UserTable& table);
Problem login_not_shared_problem();  // For a forwarded request whose caller this node would take for somebody else.
std::string_view to_string(Caller::Proof proof);
// The next three functions never show a secret. Thread safety: any thread.
std::string name_of(const Caller& caller);
std::string audited_text(const AdminRequest& request, const Route* route);
void audit(const AdminSources& sources, const AdminRequest& request, std::string_view action, std::string_view object);
// Notes a refused request in ACL LOG, the metrics and the audit log. `reason` is "auth" for a failed login.
void record_denied_request(const AdminSources& sources, const AdminRequest& request, std::string user,
                           std::string reason, std::string object);

}  // namespace cairn::server
