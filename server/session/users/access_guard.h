// Who the client of one connection is, and whether he may run a command.
#pragma once

#include <optional>
#include <string>
#include <string_view>

#include "server/call/keyspace_choices.h"
#include "server/commands/acl/authorize.h"
#include "server/session/parts/client_state.h"
#include "server/session/users/users.h"

namespace cairn::server {

// As for a connection that has selected this, with the prefix rules and indexes of the cluster.
std::optional<acl::Denial> judge_among(const KeyspaceChoices& keyspaces, std::span<const acl::Selector> selectors,
                                       const Invocation& command, const Selection& selected);

// A view of the connection's login. Thread safety: none; part of its session.
class AccessGuard {
 public:
  AccessGuard(ClientState& client, const Users& users, const KeyspaceChoices& keyspaces, acl::NodePasswords passwords)
      : client_(client), users_(users), keyspaces_(keyspaces), passwords_(passwords) {}

  // The connection is new, or was reset. It has the user of its certificate, or `default` if he needs no password.
  void begin();
  bool log_in(std::string_view name, std::string_view password);  // false: the login is as before
  // Takes the user from the newest table. False: he was deleted.
  bool follow_table();
  // The table is current now. A login that was made under another one is made again, or ends.
  void confirm();

  std::optional<acl::Denial> judge(const acl::User& user, const Invocation& command, const Selection& selected) const;
  // An EXEC is judged with its commands, for the rules may have changed since they were queued.
  std::optional<acl::Denial> judge(const Invocation& command) const;

 private:
  bool enter(std::string_view name, const std::string& password_hash);
  void become(std::shared_ptr<const acl::User> user, bool authenticated);

  ClientState& client_;
  const Users& users_;
  const KeyspaceChoices& keyspaces_;
  const acl::NodePasswords passwords_;
};

}  // namespace cairn::server
