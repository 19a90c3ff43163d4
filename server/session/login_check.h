// Keeps the login of one session in step with the users of the cluster.
#pragma once

#include <string>
#include <string_view>

#include "server/session/connection/client_state.h"
#include "server/session/hub.h"

namespace cairn::server {

class CommandSender;
class CommandSink;
class Session;

// Whether the command only sets up its connection or asks for the state of this node, so that it needs no cluster.
bool is_answered_before_joining(const Invocation& command);

// Before a command runs, it makes sure that the node's table of users is current enough, moves the login to the newest
// table, and checks the user's rights.
// Thread safety: none; part of its session.
class LoginCheck {
 public:
  LoginCheck(Session& session, ClientState& client, CommandSink& sink, CommandSender& sender)
      : session_(session), client_(client), sink_(sink), sender_(sender) {}

  // New input may have been sent after a revocation, so the table must be checked again.
  void new_input() { checked_ = false; }
  bool is_default_user_passwordless() const;
  bool authenticated() const { return client_.authenticated || is_default_user_passwordless(); }
  // Applies a change of the table of users to the connection. True: the connection has output, or wants to close.
  bool follow_users();
  // Looks up the connection's user in the newest table of users. Returns false if its user was deleted; commands that
  // are under way then get their replies, and the connection ends.
  bool follow_table();
  // The node has admitted this connection while it did not know that the cluster requires a login.
  void doubt_login();
  // Sets `postponed`, which makes the command wait, until the node knows its users. Returns why the command is refused,
  // or nothing.
  std::string_view postpone_until_users_current(const Invocation& command, bool& postponed);
  // Returns the error that denies the command, or an empty text if the user may run it. Requires: the login is
  // restricted.
  std::string check_acl_and_log_denial(const Invocation& sent);

 private:
  bool recheck_login();
  bool may_keep_connection_state() const;
  bool outlasts_staleness_limit(const Invocation& sent) const;

  Session& session_;
  ClientState& client_;
  CommandSink& sink_;
  CommandSender& sender_;
  bool checked_ = false;
  bool served_provisionally_ = false;  // Commands have run under a login that is not confirmed yet.
};

}  // namespace cairn::server
