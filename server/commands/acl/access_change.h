// Checks every change of users and configuration for what it does to the protection of a node. It compares the states
// before and after the change, so it needs to know nothing of the way by which the change came
// (docs/operating/security.md#changes-that-are-refused). Pure.
#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "base/result.h"

namespace cairn::server::acl {

class UserTable;

// What the configuration of one node contributes to the protection of its ports.
struct NodeLocks {
  // A configuration key whose values range from weaker to stronger protection, such as `peer.tls`.
  struct Graded {
    std::string_view key;
    int strength = 0;
    bool stated = false;  // Somebody has written the value. False: it is the default.
  };

  std::string requirepass = {}, requirepass_second = {};
  bool admin_token = false;
  bool admin_certificates = false;  // A certificate logs a user in at the admin API.
  bool client_tls_port = false, asks_client_certificates = false, client_certificate_is_user = false;
  std::vector<Graded> graded = {};  // Every configuration has the same keys here, in the same order.
};

// All that decides who gets in at one node.
struct AccessSettings {
  const UserTable& users;
  const NodeLocks& node;
};

// What the author of a change to users or configuration has explicitly asked for.
struct Intent {
  bool may_open = false;  // The change names what it opens: `nopass`, a deletion, or an empty `requirepass`.
  // The configuration keys that the request sets. Answering OK would imply that they take effect.
  std::vector<std::string> keys = {};
};

// A value of the configuration that protects nothing, and the sentence that says so.
struct IdleSetting {
  std::string_view key;
  std::string text;
};

bool lets_anybody_in(const UserTable& users, bool node_has_password);  // Whether the client ports need no login.
// Whether a client without a login may do everything. Only then may the admin API and the peer port be open too,
// because they would otherwise be a way around the password or the rules.
bool lets_anybody_do_everything(const UserTable& users, bool node_has_password);
bool has_user_with_admin_api_role(const UserTable& users);
// Whether the client ports or the admin API need a login after the change, and needed none before it.
bool begins_to_require_login(const AccessSettings& before, const AccessSettings& after);
std::vector<IdleSetting> idle_settings(const AccessSettings& access);

// An error says why the change is refused: it lets people in without a login and does not say so in `intent`, leaves no
// admin who can log in, or sets a key that has no effect. Otherwise the result is what the author should know, one
// sentence each.
Result<std::vector<std::string>> check_access_change(const AccessSettings& before, const AccessSettings& after,
                                                     const Intent& intent);

}  // namespace cairn::server::acl
