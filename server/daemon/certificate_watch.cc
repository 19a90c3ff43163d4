#include "server/daemon/certificate_watch.h"

#include <fmt/format.h>

#include "server/daemon/credentials.h"
#include "server/net/peer_transport.h"
#include "server/node/node_admin.h"
#include "server/observe/logging.h"

namespace cairn::server {
namespace {

std::string describe_peer_tls_failure(NodeId peer, std::string_view refusal) {
  return fmt::format("node {} and this node cannot connect anew with their certificates: {}", peer.value, refusal);
}

}  // namespace

void CertificateWatch::look(const config::NodeConfig& config, const NodeAdmin& node, PeerTransport& transport) {
  recheck_if_certificates_changed(config);
  if (seen_[TlsUse::kPeer] == nullptr) return peers_.clear();
  test_handshake_with_next_peer(node, transport);
}

void CertificateWatch::recheck_if_certificates_changed(const config::NodeConfig& config) {
  bool changed = false;
  for (const TlsUse use : kTlsUses) {
    const auto context = tls_.context(use);
    changed = std::exchange(seen_[use], context) != context || changed;
  }
  if (!changed) return;
  for_clients_ = client_certificate_warnings(config, tls_);
  for (auto& [id, peer] : peers_) peer.due = 0;
}

void CertificateWatch::test_handshake_with_next_peer(const NodeAdmin& node, PeerTransport& transport) {
  const Instant now = clock_.now();
  std::map<NodeId, Peer> members;
  const NodeRecord* next = nullptr;
  const std::vector<PeerView> views = node.peers();
  for (const PeerView& view : views) {
    const NodeId id = view.record.id;
    const std::optional<TlsFacts> facts = node.report_of(id).tls;
    if (id == node.identity().node || view.record.membership >= Membership::kLost ||
        (facts && facts->peer_step == config::PeerTls::kOff))
      continue;
    const Peer& peer = members[id] = peers_[id];
    if (peer.due <= now && (next == nullptr || peer.due < members[next->id].due)) next = &view.record;
  }
  peers_ = std::move(members);
  if (next == nullptr) return;
  peers_[next->id].due = now + kTrialEvery;
  transport.try_tls(next->addresses.peer,
                    [this, id = next->id](const Result<TlsTrial>& trial) { record_test_handshake(id, trial); });
}

// A peer that does not answer gives no verdict, so the last one stands.
void CertificateWatch::record_test_handshake(NodeId id, const Result<TlsTrial>& trial) {
  const auto found = peers_.find(id);
  if (found == peers_.end()) return;
  Peer& peer = found->second;
  if (!trial || !trial->refusal.empty()) peer.due = std::min(peer.due, clock_.now() + kFailedTrialEvery);
  if (!trial) return;
  peer.expired = trial->peer_expired;
  if (std::exchange(peer.refusal, trial->refusal) == trial->refusal || trial->refusal.empty()) return;
  log_line(LogLevel::kWarn, "TLS: " + describe_peer_tls_failure(id, trial->refusal));
}

TlsFindings CertificateWatch::findings() const {
  TlsFindings found{.of_clients = for_clients_};
  // This node's own expired certificate explains all refusals, and is reported separately.
  if (tls_.has_own_certificate_expired(TlsUse::kPeer)) return found;
  for (const auto& [id, peer] : peers_) {
    if (peer.refusal.empty()) continue;
    auto& list = peer.expired ? found.of_expired_peers : found.of_peers;
    list.push_back(describe_peer_tls_failure(id, peer.refusal));
  }
  return found;
}

}  // namespace cairn::server
