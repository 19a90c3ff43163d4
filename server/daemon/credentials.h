// The node's current peer secrets and TLS certificates, kept in step with the configuration and the certificate files.
#pragma once

#include <string>
#include <vector>

#include "base/executor.h"
#include "config/node_config.h"
#include "server/daemon/certificate_watch.h"
#include "server/daemon/node_secrets.h"
#include "server/net/peer_secrets.h"
#include "server/tls/node_tls.h"

namespace cairn::server {

class NodeAdmin;

// Thread safety: on the range loop; its secrets and its TLS may be used on any thread.
class Credentials {
 public:
  static constexpr Duration kLookEvery = 10 * kSecond;

  // The files are looked at on `reader`, which may wait for a disk. `config` outlives this.
  Credentials(const config::NodeConfig& config, const Clock& clock, Executor& reader)
      : peer_secrets_(config.peer_secret, config.peer_secret_second),
        generated_(config),
        tls_(clock),
        watch_(tls_, clock),
        reader_(reader) {}

  PeerSecrets& peer_secrets() { return peer_secrets_; }
  NodeSecrets& generated() { return generated_; }
  const NodeTls& tls() const { return tls_; }
  CertificateWatch& watch() { return watch_; }

  Result<void> start(const config::NodeConfig& config);
  // Puts the TLS settings of `next` in effect, unless their files are bad or the cluster is not ready for their value
  // of peer.tls. `plain_connections` counts the connections without TLS that other nodes have open to this one.
  Result<void> change(const config::NodeConfig& next, const NodeAdmin& node, uint64_t plain_connections);
  void look_at_files();
  void report_to(NodeAdmin& node) const;

 private:
  void schedule_periodic_tls_reload();

  PeerSecrets peer_secrets_;
  NodeSecrets generated_;
  NodeTls tls_;
  CertificateWatch watch_;
  Executor& reader_;
};

// Why clients will refuse a certificate: it does not name a host that they are told, or is not made for servers.
std::vector<std::string> client_certificate_warnings(const config::NodeConfig& config, const NodeTls& tls);
// Returns the warnings of client_certificate_warnings(), and warnings about certificates that expire soon.
std::vector<std::string> tls_doubts(const config::NodeConfig& config, const NodeTls& tls);

}  // namespace cairn::server
