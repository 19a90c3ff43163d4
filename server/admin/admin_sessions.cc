#include "server/admin/admin_sessions.h"

#include <openssl/rand.h>

#include <algorithm>
#include <array>

#include "base/text.h"
#include "server/admin/admin_logins.h"
#include "server/commands/acl/secrets.h"
#include "server/runtime/event_loop.h"

namespace cairn::server {
namespace {

constexpr std::string_view kSessionTokenPrefix = "cairn_session_";

std::string session_token_hash_of(const AdminRequest& request) {
  const std::string_view token = credentials_of(request, "bearer").value_or("");
  return token.starts_with(kSessionTokenPrefix) ? acl::sha256_hex_of_secret(token) : "";
}

}  // namespace

std::optional<HashedLogin> AdminSessions::login_of(const AdminRequest& request) const {
  const auto found = by_hash_.find(session_token_hash_of(request));
  if (found == by_hash_.end() || found->second.ends_at <= RealClock().now()) return std::nullopt;
  return found->second.login;
}

AdminReply AdminSessions::create_session(const AdminRequest& request) {
  Session session{hashed_login_of(request), name_of(request.caller), RealClock().now() + kLifetime};
  if (std::exchange(session.login.of_session, true)) {  // Otherwise a session could be extended for ever.
    return Problem{.status = 403, .detail = "a session makes no session", .hint = "Log in by password or token."}
        .reply();
  }
  std::erase_if(by_hash_, [now = RealClock().now()](const auto& entry) { return entry.second.ends_at <= now; });
  auto oldest = by_hash_.end();
  size_t of_owner = 0;
  for (auto it = by_hash_.begin(); it != by_hash_.end(); ++it) {
    if (it->second.owner != session.owner) continue;
    if (of_owner++ == 0 || it->second.ends_at < oldest->second.ends_at) oldest = it;
  }
  if (of_owner >= kSessionsOfUserMax) by_hash_.erase(oldest);
  if (by_hash_.size() >= kSessionsMax) return Problem{.status = 503, .detail = "there are too many sessions"}.reply();
  std::array<unsigned char, 32> bytes{};
  if (RAND_bytes(bytes.data(), bytes.size()) != 1)
    return Problem{.status = 503, .detail = "the system gives no random bytes"}.reply();
  const std::string token = std::string(kSessionTokenPrefix) + to_hex(bytes);
  by_hash_[acl::sha256_hex_of_secret(token)] = std::move(session);
  return json_reply({{"token", token}, {"lifetime_s", kLifetime / kSecond}});
}

void AdminSessions::add_routes(RouteTable& table) {
  table.push_back(
      {.method = "POST",
       .path = "/v1/session",
       .id = "beginSession",
       .summary = "Creates a bearer token for this login, valid on this node until it restarts",
       .access = Access::kViewer,
       .runs_on = RunsOn::kAdminThread,
       .parameters = {},
       .body = {},
       .answers = {{200, kJson, "Session", "With its token, which is shown only now"}},
       .run = [this](const CallPointer& call, const AdminDone& done) { done(create_session(call->request)); }});
  table.push_back({.method = "DELETE",
                   .path = "/v1/session",
                   .id = "endSession",
                   .summary = "Ends the session whose token the request carries",
                   .access = Access::kViewer,
                   .runs_on = RunsOn::kAdminThread,
                   .parameters = {},
                   .body = {},
                   .answers = {{200, kJson, "SessionEnd", "Whether there was one"}},
                   .run = [this](const CallPointer& call, const AdminDone& done) {
                     done(json_reply({{"ended", by_hash_.erase(session_token_hash_of(call->request)) != 0}}));
                   }});
}

}  // namespace cairn::server
