#include "server/commands/acl/access_change.h"

#include <fmt/format.h>

#include <algorithm>

#include "server/commands/acl/user_table.h"

namespace cairn::server::acl {
namespace {

Error access_change_error(std::string why) { return {ErrorCode::kInUse, std::move(why)}; }

bool clients_need_no_login(const AccessSettings& access) {
  return lets_anybody_in(access.users, !access.node.requirepass.empty());
}

bool has_admin_logins(const AccessSettings& access) {
  return access.node.admin_token || has_user_with_admin_api_role(access.users);
}

bool admin_api_needs_no_login(const AccessSettings& access) {
  return !has_admin_logins(access) && lets_anybody_do_everything(access.users, !access.node.requirepass.empty());
}

// A token that expires does not count, because it only puts the lockout off.
bool has_working_admin(const AccessSettings& access) {
  const auto can_log_in = [&](const auto& entry) {
    const User& user = *entry.second;
    return user.role == Role::kAdmin && user.enabled &&
           (!user.password_hashes.empty() || access.node.admin_certificates ||
            std::ranges::count(user.tokens, uint64_t{0}, &Token::expires_ms) != 0);
  };
  return access.node.admin_token || !has_user_with_admin_api_role(access.users) ||
         std::ranges::any_of(access.users.users(), can_log_in);
}

Result<void> check_defaults_keep_protection(const NodeLocks& before, const NodeLocks& after) {
  for (size_t i = 0; i < std::min(before.graded.size(), after.graded.size()); ++i) {
    const NodeLocks::Graded& lock = after.graded[i];
    if (lock.stated || lock.strength >= before.graded[i].strength) continue;
    return access_change_error(fmt::format(
        "`{}` is not in the file, and its default protects less than the present value. Write the value that is meant",
        lock.key));
  }
  return {};
}

// Reports settings that protect nothing: when a setting loses its effect, and when an unused password is changed.
Result<void> check_ineffective_settings(const AccessSettings& before, const AccessSettings& after, const Intent& intent,
                                        Words& warnings) {
  const std::vector<IdleSetting> known = idle_settings(before);
  const bool new_password = before.node.requirepass != after.node.requirepass ||
                            before.node.requirepass_second != after.node.requirepass_second;
  for (IdleSetting& idle : idle_settings(after)) {
    if (std::ranges::count(intent.keys, idle.key) != 0) return access_change_error(std::move(idle.text));
    if (std::ranges::count(known, idle.key, &IdleSetting::key) == 0 ||
        (new_password && idle.key.starts_with("requirepass")))
      warnings.push_back(std::move(idle.text));
  }
  return {};
}

}  // namespace

bool lets_anybody_in(const UserTable& users, bool node_has_password) {
  const User& usual = *users.default_user();
  return usual.enabled && usual.no_password && !(usual.node_passwords && node_has_password);
}

bool lets_anybody_do_everything(const UserTable& users, bool node_has_password) {
  return lets_anybody_in(users, node_has_password) && users.default_user()->unrestricted();
}

bool has_user_with_admin_api_role(const UserTable& users) {
  return std::ranges::any_of(users.users(), [](const auto& entry) { return entry.second->role != Role::kNone; });
}

bool begins_to_require_login(const AccessSettings& before, const AccessSettings& after) {
  const auto is_wide_open = [](const AccessSettings& access) {
    return lets_anybody_do_everything(access.users, !access.node.requirepass.empty());
  };
  return (clients_need_no_login(before) && !clients_need_no_login(after)) ||
         (is_wide_open(before) && !is_wide_open(after)) ||
         (admin_api_needs_no_login(before) && has_admin_logins(after));
}

std::vector<IdleSetting> idle_settings(const AccessSettings& access) {
  std::vector<IdleSetting> all;
  const auto add = [&](std::string_view key, bool is_idle, std::string_view why) {
    if (is_idle) all.push_back({key, fmt::format("`{}` has no effect: {}", key, why)});
  };
  const NodeLocks& node = access.node;
  const bool stored_only = !access.users.default_user()->node_passwords;
  constexpr std::string_view kStoredOnly =
      "the user 'default' has only stored passwords since CONFIG SET requirepass, or its nopass, resetpass, reset or "
      "import; change them with CONFIG SET requirepass";
  add("requirepass", stored_only && !node.requirepass.empty(), kStoredOnly);
  add("requirepass_second", stored_only && !node.requirepass_second.empty(), kStoredOnly);
  add("client.tls_auth", node.asks_client_certificates && !node.client_tls_port, "`client.tls_listen` is off");
  add("client.tls_user", node.client_certificate_is_user && !(node.asks_client_certificates && node.client_tls_port),
      "no client is asked for a certificate; see `client.tls_auth`");
  return all;
}

Result<std::vector<std::string>> check_access_change(const AccessSettings& before, const AccessSettings& after,
                                                     const Intent& intent) {
  Words remarks;
  if (clients_need_no_login(after) && !clients_need_no_login(before)) {
    if (!intent.may_open) {
      return rule_error(
          before.node.requirepass != after.node.requirepass
              ? "`requirepass` is not in the file, so every client would get in without a password. If that is meant, "
                "write requirepass: \"\""
              : "the user `default` would let every client in without a password. If that is meant, first send ACL "
                "SETUSER default on nopass");
    }
    remarks.emplace_back("the ports of clients are now open: every client gets in without a password");
  }
  if (admin_api_needs_no_login(after) && has_admin_logins(before)) {
    if (!intent.may_open)
      return access_change_error("no user would keep a role, so the admin API would be open. Set admin.token first");
    remarks.emplace_back("the admin API is now open: no user has a role, and admin.token is not set");
  }
  if (has_working_admin(before) && !has_working_admin(after)) {
    return access_change_error(
        "there would be roles, but neither an admin who can log in nor admin.token. An admin must be on, and have a "
        "password, a token that does not expire, or logins by certificate");
  }
  CAIRN_TRY_VOID(check_defaults_keep_protection(before.node, after.node));
  CAIRN_TRY_VOID(check_ineffective_settings(before, after, intent, remarks));
  return remarks;
}

}  // namespace cairn::server::acl
