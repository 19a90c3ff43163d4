// Keeps the login of one session in step with the users of the cluster.
#pragma once

#include <string>
#include <string_view>

#include "server/session/hub.h"
#include "server/session/parts/client_state.h"

namespace cairn::server {

class CommandSink;
class Session;

// Thread safety: none; part of its session.
class LoginCheck {
 public:
  LoginCheck(Session& session, ClientState& client, CommandSink& sink)
      : session_(session), client_(client), sink_(sink) {}

  void new_input() { checked_ = false; }  // It may have been sent after a revocation.
  bool default_is_open() const;
  // False: its user was deleted. Commands that were handed over get their replies, and then the connection ends.
  bool follow_table();
  // Sets `postponed` until the node knows its users. Returns why the command is refused, or nothing.
  std::string_view await_users(const Invocation& command, bool& postponed);
  // Requires: the login is restricted. Empty: the user may run it.
  std::string denial_of(const Invocation& sent);

 private:
  Session& session_;
  ClientState& client_;
  CommandSink& sink_;
  bool checked_ = false;
};

}  // namespace cairn::server
