#include "server/cli/connection_urls.h"

#include <fmt/format.h>

#include "server/cli/parts/terminal_text.h"
#include "server/http/admin_message.h"
#include "server/tls/node_tls.h"

namespace cairn::server {
namespace {

// A node that advertises a wildcard is reached at least on its own machine.
std::string replace_wildcard_with_loopback(const std::string& address) {
  if (!config::is_wildcard(address)) return address;
  return (address.starts_with('[') ? "[::1]" : "127.0.0.1") + address.substr(address.rfind(':'));
}

}  // namespace

// The URL names the user, because some clients send an empty name otherwise.
std::string client_url(const config::NodeConfig& config, bool internal) {
  const std::string& password = config.node.requirepass;
  return fmt::format(
      "{}://{}{}", config.has_plain_port() ? "redis" : "rediss",
      password.empty() ? "" : "default:" + percent_encode(password) + "@",
      replace_wildcard_with_loopback(internal ? config.internal.advertise : config.first_client_advertise()));
}

std::string connection_text(const config::NodeConfig& config) {
  std::string text;
  const auto line = [&](std::string_view label, const std::string& value) {
    text += fmt::format("{:<18}{}\n", label, terminal_text(value));
  };
  line("Clients:", client_url(config, false));
  if (config.has_internal_ports()) line("Internal clients:", client_url(config, true));
  if (!config.has_plain_port()) line("Their CA file:", tls_files_of(config.tls, TlsUse::kClient).ca);
  const bool needs_https = config.tls.admin_mode == config::AdminTls::kRequire;
  line("Console:",
       fmt::format("{}://{}/", needs_https ? "https" : "http", replace_wildcard_with_loopback(config.admin_advertise)));
  if (!config.admin_token.empty()) {
    line("Admin token:", config.admin_token);
    text +=
        "In the console, leave the user empty and paste the token. With curl, send 'Authorization: Bearer TOKEN'.\n";
  }
  return text;
}

}  // namespace cairn::server
