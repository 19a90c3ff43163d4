// What a node answers to others while it loads its data: who it is, so that no copy of it starts meanwhile, and who is
// an older copy of another node.
#pragma once

#include <string>
#include <vector>

#include "server/cluster/state/identity.h"
#include "server/cluster/wire/peer_frames.h"
#include "server/cluster/wire/transport.h"

namespace cairn::server {

// The life of the asking node that is newer than its own, or has its number and is another one; 0: none.
Incarnation newer_life(const PeerHint& known, const LifeFrame& asking);

class StartupResponder final : public TransportEvents {
 public:
  // `life`: random, not 0.
  StartupResponder(Identity identity, std::vector<PeerHint> peers, uint64_t life)
      : identity_(std::move(identity)), peers_(std::move(peers)), life_(life) {}

  void on_frame(const PeerIdentity&, Channel, SharedBytes) override {}
  void on_disconnected(NodeId, Channel, bool) override {}
  void on_call(std::string request, Transport::CallDone done) override;

 private:
  const Identity identity_;
  const std::vector<PeerHint> peers_;
  const uint64_t life_;
};

}  // namespace cairn::server
