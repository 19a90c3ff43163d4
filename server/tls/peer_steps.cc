#include "server/tls/peer_steps.h"

#include <fmt/format.h>

namespace cairn::server {

Result<void> check_peer_tls_transition(config::PeerTls from, config::PeerTls to, const std::vector<MemberStep>& others,
                                       uint64_t plain_connections) {
  using config::PeerTls;
  const bool up = to > from;
  // This stage is compatible with every stage that a peer can be in.
  if (to == from || to == (up ? PeerTls::kAccept : PeerTls::kDial)) return {};
  const auto before = static_cast<PeerTls>(static_cast<int>(to) + (up ? -1 : 1));
  const auto too_early = [&](const std::string& why) {
    return Error{ErrorCode::kUnavailable,
                 fmt::format("`peer.tls` cannot be {} yet, {}: {}", config::name_of(to), kStepTooEarly, why)};
  };
  for (const MemberStep& other : others) {
    // When TLS is being turned off, unreachable nodes are ignored, because failing TLS may be why they are unreachable.
    if (up && (!other.reachable || !other.step))
      return too_early(
          fmt::format("node {} does not report its step. Start it, or take it out of the cluster", other.node.value));
    if (!other.reachable || !other.step || (up ? *other.step >= before : *other.step <= before)) continue;
    return too_early(fmt::format("node {} is at {}. Set {} on all nodes first", other.node.value,
                                 config::name_of(*other.step), config::name_of(before)));
  }
  if (to != PeerTls::kRequire || plain_connections == 0) return {};
  return too_early("other nodes still have plain connections to this one. If that lasts, its log says why TLS fails");
}

}  // namespace cairn::server
