#include "server/cli/lab/rig/demo_logins.h"

#include <fmt/format.h>

#include <algorithm>

#include "config/text.h"
#include "server/commands/acl/access_change.h"
#include "server/daemon/user_file.h"
#include "server/http/http_guard.h"

namespace cairn::server {

namespace {
std::string secret_in_file(const DemoNode& node, std::string_view name) {
  const std::string text = config::read_text(fmt::format("{}/{}", node.data_dir, name)).value_or("");
  return text.substr(0, text.find('\n'));
}
}  // namespace

bool demo_needs_login(const DemoClusterDirectory& files) {
  return std::ranges::any_of(files.nodes(), [](const DemoNode& node) {
    const Users::Table users = saved_users_of(node.data_dir);
    return acl::has_user_with_admin_api_role(*users) || !acl::lets_anybody_do_everything(*users, node.has_password);
  });
}

// An open lab sends no token, or it would let strangers into a node that has just got a password.
std::string demo_token_for(const DemoClusterDirectory& files, const DemoNode& node) {
  if (!files.token().empty() || !demo_needs_login(files)) return files.token();
  return secret_in_file(node, kGeneratedTokenFile);
}

std::string demo_peer_secret(const DemoClusterDirectory& files) {
  return demo_needs_login(files) ? secret_in_file(files.nodes().front(), "peer-secret") : "";
}

}  // namespace cairn::server
