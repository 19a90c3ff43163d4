// Who the client of one connection is, and whether it may run a command.
#pragma once

#include <optional>
#include <string>
#include <string_view>

#include "server/call/keyspace_choices.h"
#include "server/commands/acl/authorize.h"
#include "server/session/connection/client_state.h"
#include "server/session/users/users.h"

namespace cairn::server {

// Checks a command against `selectors` as for a connection that has chosen `selected`, under the prefix rules and
// indexes of the cluster. Returns nothing if the command is allowed.
std::optional<acl::Denial> find_denial_in_keyspaces(const KeyspaceChoices& keyspaces,
                                                    std::span<const acl::Selector> selectors, const Invocation& command,
                                                    const Selection& selected);

// Logs a connection in, and checks its commands against the rights of its user. It has no state of its own, but works
// on the Login in ClientState. Thread safety: none; part of its session.
class AccessGuard {
 public:
  AccessGuard(ClientState& client, const Users& users, const KeyspaceChoices& keyspaces, acl::NodePasswords passwords)
      : client_(client), users_(users), keyspaces_(keyspaces), passwords_(passwords) {}

  // Gives a new or reset connection the user of its certificate, or else `default`. As `default` it is authenticated
  // only if that user needs no password.
  void begin();
  // Returns false, and keeps the present login, if the name or password is wrong.
  bool log_in(std::string_view name, std::string_view password);
  // Takes the connection's user from the newest table. Returns false if the user was deleted.
  bool refresh_user_from_table();
  // Checks again a login that was made under a possibly outdated table of users, and resets the connection's user if
  // that fails. The login stays provisional until it has passed under a table that is known to be current.
  void recheck_provisional_login();

  std::optional<acl::Denial> find_denial(const acl::User& user, const Invocation& command,
                                         const Selection& selected) const;
  // Checks a command of this connection. An EXEC is checked with its queued commands, because the rules may have
  // changed since they were queued.
  std::optional<acl::Denial> find_denial(const Invocation& command) const;

 private:
  bool log_in_with_hash(std::string_view name, const std::string& password_hash);
  void switch_user(std::shared_ptr<const acl::User> user, bool authenticated);

  ClientState& client_;
  const Users& users_;
  const KeyspaceChoices& keyspaces_;
  const acl::NodePasswords passwords_;
};

}  // namespace cairn::server
