// Finds the certificates that peers or clients will not take. Open connections outlive a change of certificates, so
// without a trial handshake such a fault would show only at the next restart.
#pragma once

#include <map>
#include <memory>
#include <string>

#include "base/clock.h"
#include "base/types.h"
#include "config/node_config.h"
#include "server/tls/node_tls.h"

namespace cairn::server {

class NodeAdmin;
class PeerTransport;
struct TlsTrial;

// Thread safety: on the range loop, which must be that of `transport`.
class CertificateWatch {
 public:
  CertificateWatch(const NodeTls& tls, const Clock& clock) : tls_(tls), clock_(clock) {}

  // Call this a few times a second. Each call begins at most one trial handshake, so a large cluster costs no more.
  void look(const config::NodeConfig& config, const NodeAdmin& node, PeerTransport& transport);
  TlsFindings findings() const;

 private:
  static constexpr Duration kTrialEvery = 30 * kSecond, kFailedTrialEvery = 3 * kSecond;

  struct Peer {
    Instant due = 0;
    std::string refusal;   // Why the last conclusive handshake was refused. Empty: it succeeded.
    bool expired = false;  // The cause of `refusal` is that the peer's certificate has expired.
  };

  void recheck_if_certificates_changed(const config::NodeConfig& config);
  void test_handshake_with_next_peer(const NodeAdmin& node, PeerTransport& transport);
  void record_test_handshake(NodeId id, const Result<TlsTrial>& trial);

  const NodeTls& tls_;
  const Clock& clock_;
  std::map<TlsUse, std::shared_ptr<const TlsContext>> seen_;  // The findings are about these contexts.
  std::vector<std::string> for_clients_;
  std::map<NodeId, Peer> peers_;  // the other members that take TLS
};

}  // namespace cairn::server
