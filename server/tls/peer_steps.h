// Whether a running node may change its value of peer.tls, which a cluster turns on in stages. Pure.
#pragma once

#include <cstdint>
#include <optional>
#include <string_view>
#include <vector>

#include "base/result.h"
#include "base/types.h"
#include "config/settings/tls.h"

namespace cairn::server {

struct MemberStep {
  NodeId node;
  bool reachable = false;
  std::optional<config::PeerTls> step;  // none: it has not reported
};

// The command lines of released builds search a refusal for this phrase, so it must not change.
inline constexpr std::string_view kStepTooEarly = "the cluster is not ready for it";

// Checks that this node may change peer.tls from `from` to `to`. `others` are all other members, and
// `plain_connections` counts the connections without TLS that they have open to this node. kUnavailable: the
// other members are not ready for the change.
Result<void> check_peer_tls_transition(config::PeerTls from, config::PeerTls to, const std::vector<MemberStep>& others,
                                       uint64_t plain_connections);

}  // namespace cairn::server
