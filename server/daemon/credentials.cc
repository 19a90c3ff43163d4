#include "server/daemon/credentials.h"

#include <fmt/format.h>

#include <algorithm>

#include "server/cluster/wire/address.h"
#include "server/node/node_admin.h"
#include "server/observe/logging.h"
#include "server/tls/peer_steps.h"
#include "server/tls/tls_context.h"

namespace cairn::server {

Result<void> Credentials::start(const config::NodeConfig& config) {
  CAIRN_TRY_VOID(tls_.configure(config.tls, config.has_tls_port()));
  for (const std::string& doubt : tls_doubts(config, tls_)) log_line(LogLevel::kWarn, "TLS: " + doubt);
  schedule_periodic_tls_reload();
  return {};
}

Result<void> Credentials::change(const config::NodeConfig& next, const NodeAdmin& node, uint64_t plain_connections) {
  std::vector<MemberStep> members;
  for (const PeerView& peer : node.peers()) {
    if (peer.record.id == node.identity().node || peer.record.membership >= Membership::kLost) continue;
    const std::optional<TlsFacts> facts = node.report_of(peer.record.id).tls;
    members.push_back({peer.record.id, peer.reachable, facts ? std::optional(facts->peer_step) : std::nullopt});
  }
  CAIRN_TRY_VOID(check_peer_tls_transition(tls_.settings().peer_step, next.tls.peer_step, members, plain_connections));
  return tls_.configure(next.tls, next.has_tls_port());
}

void Credentials::look_at_files() {
  reader_.post([this] { tls_.reload_changed_files(log_line); });
}

void Credentials::schedule_periodic_tls_reload() {
  reader_.run_after(kLookEvery, [this] {
    tls_.reload_changed_files(log_line);
    schedule_periodic_tls_reload();
  });
}

void Credentials::report_to(NodeAdmin& node) const {
  const bool ends = std::ranges::any_of(tls_.expiries(), &TlsExpiry::is_soon);
  node.set_reported_tls_facts({tls_.settings().peer_step,
                               ends || !watch_.findings().of_peers.empty() || !tls_.faults().empty(),
                               tls_.has_own_certificate_expired(TlsUse::kClient)});
}

std::vector<std::string> client_certificate_warnings(const config::NodeConfig& config, const NodeTls& tls) {
  std::vector<std::string> doubts;
  for (const auto& [use, key, address] :
       {std::tuple(TlsUse::kClient, "client.tls_advertise", config.client_tls_advertise),
        std::tuple(TlsUse::kClient, "client.internal_advertise", config.internal.advertise),
        std::tuple(TlsUse::kAdmin, "admin.advertise", config.admin_advertise)}) {
    const auto context = tls.context(use);
    if (!context || address.empty()) continue;
    // Avoid a duplicate warning.
    if (!context->has_server_certificate_purpose() && std::string_view(key) != "client.internal_advertise") {
      doubts.push_back(
          fmt::format("the certificate in {} is not made for servers: clients of the {} port will refuse it",
                      context->files().cert.path, name_of(use)));
    }
    const std::string host = split_address(address).first;
    if (config::is_wildcard(address) || certificate_names_host(context->files().cert, host).value_or(true)) continue;
    doubts.push_back(fmt::format(
        "`{}` is {}, but the certificate in {} does not name {}: clients that are sent there will refuse it", key,
        address, context->files().cert.path, host));
  }
  return doubts;
}

std::vector<std::string> tls_doubts(const config::NodeConfig& config, const NodeTls& tls) {
  std::vector<std::string> doubts = client_certificate_warnings(config, tls);
  std::ranges::copy(near_ends(tls.expiries()), std::back_inserter(doubts));
  return doubts;
}

}  // namespace cairn::server
