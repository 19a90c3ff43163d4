// The sessions of the console. A page keeps a session's token across a reload, so that it never stores a password.
#pragma once

#include <map>
#include <optional>
#include <string>

#include "base/types.h"
#include "server/http/route.h"

namespace cairn::server {

// A session only remembers a hashed login, which is judged anew for each request. It lives in the memory of one
// process. Its token travels in the header Authorization and never in a cookie, so no other site can make a browser
// send it. Thread safety: on the admin thread.
class AdminSessions {
 public:
  static constexpr Duration kLifetime = 12 * 3600 * kSecond;
  static constexpr size_t kSessionsMax = 4096;
  static constexpr size_t kSessionsOfUserMax = 64;  // Beyond this limit, a new session replaces the user's oldest.

  void add_routes(RouteTable& table);
  // Returns the login of the session whose token the request carries. None: it carries none, or the session has ended.
  std::optional<HashedLogin> login_of(const AdminRequest& request) const;

 private:
  struct Session {
    HashedLogin login;
    std::string owner;
    Instant ends_at = 0;
  };
  AdminReply create_session(const AdminRequest& request);

  std::map<std::string, Session> by_hash_;  // The key is the hash of the token.
};

}  // namespace cairn::server
