#include "server/http/metrics_token.h"

#include "base/assert.h"
#include "server/commands/acl/secrets.h"
#include "server/http/http_guard.h"

namespace cairn::server {

// Without the prefix this would be the hash by which a forwarded request proves admin.token.
std::string metrics_token_of(std::string_view admin_token) {
  CAIRN_ASSERT(!admin_token.empty());
  return acl::sha256_hex_of_secret("cairn-metrics:" + std::string(admin_token));
}

bool carries_metrics_token(const AdminRequest& request, std::string_view admin_token) {
  return !admin_token.empty() &&
         equal_in_constant_time(credentials_of(request, "bearer").value_or(""), metrics_token_of(admin_token));
}

}  // namespace cairn::server
