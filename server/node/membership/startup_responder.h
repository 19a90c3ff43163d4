// Answers other nodes while this one still loads its data. It tells who this node is, so that no copy of it starts
// meanwhile, and it tells a caller that runs on an outdated copy of its directory.
#pragma once

#include <string>
#include <vector>

#include "server/cluster/state/identity.h"
#include "server/cluster/wire/peer_frames.h"
#include "server/cluster/wire/transport.h"

namespace cairn::server {

// Detects a peer that runs on an outdated copy of its data directory. Returns the boot counter known for that peer if
// it is higher than the one in `asking`, or is equal but belonged to another process. Otherwise returns 0.
Incarnation known_incarnation_if_outdated(const PeerHint& known, const LifeFrame& asking);

class StartupResponder final : public TransportEvents {
 public:
  // `life` is a random number other than 0, which tells this process from every other one.
  StartupResponder(Identity identity, std::vector<PeerHint> peers, uint64_t life)
      : identity_(std::move(identity)), peers_(std::move(peers)), life_(life) {}

  const Identity& identity() const { return identity_; }
  const std::vector<PeerHint>& peers() const { return peers_; }

  void on_frame(const PeerIdentity&, Channel, SharedBytes) override {}
  void on_disconnected(NodeId, Channel, bool) override {}
  void on_call(std::string request, Transport::CallDone done) override;

 private:
  const Identity identity_;
  const std::vector<PeerHint> peers_;
  const uint64_t life_;
};

}  // namespace cairn::server
