#include "server/daemon/node_locks.h"

#include "server/tls/node_tls.h"

namespace cairn::server {

acl::NodeLocks locks_of(const config::NodeConfig& config) {
  const config::TlsSettings& tls = config.tls;
  const auto graded = [&](std::string_view key, auto strength) {
    return acl::NodeLocks::Graded{key, static_cast<int>(strength), config.is_stated(key)};
  };
  return {.requirepass = config.node.requirepass,
          .requirepass_second = config.sessions.second_password,
          .admin_token = !config.admin_token.empty(),
          .admin_certificates = tls.admin_mode != config::AdminTls::kOff && tls.admin_user_is_cn &&
                                !tls_files_of(tls, TlsUse::kAdmin).ca.empty(),
          .client_tls_port = config.has_tls_port(),
          .asks_client_certificates = tls.client_auth != config::TlsAuth::kNo,
          .client_certificate_is_user = tls.client_user_is_cn,
          .graded = {graded("peer.secret", !config.peer_secret.empty()), graded("peer.tls", tls.peer_step),
                     graded("admin.tls", tls.admin_mode), graded("admin.tls_user", !tls.admin_user_is_cn),
                     graded("client.tls_auth", tls.client_auth)}};
}

acl::Intent intent_of(const config::NodeConfig& next, const ConfigValues& requested) {
  acl::Intent intent{.may_open = next.is_stated("requirepass")};
  for (const auto& [key, value] : requested) intent.keys.push_back(key);
  return intent;
}

}  // namespace cairn::server
