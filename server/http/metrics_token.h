// The token for Prometheus, which opens GET /metrics and nothing else. Pure.
//
// It follows from admin.token, so every installation has one before it has any user, and all nodes agree on it without
// a further secret. A hash cannot be reversed, so whoever holds it does not learn admin.token.
#pragma once

#include <string>
#include <string_view>

#include "server/http/admin_message.h"

namespace cairn::server {

// deploy/make-secrets computes the same. Requires: `admin_token` is not empty.
std::string metrics_token_of(std::string_view admin_token);
bool carries_metrics_token(const AdminRequest& request, std::string_view admin_token);  // False without an admin.token.

}  // namespace cairn::server
