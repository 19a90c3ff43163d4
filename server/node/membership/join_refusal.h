// Why a member has refused a request to join, or an announcement of new addresses. The frames carry only a text, and
// 0.33 searches it for the phrases below, so these must not change. Only parse_join_refusal() reads them.
#pragma once

#include <cstdint>
#include <string_view>

namespace cairn::server {

inline constexpr std::string_view kNotServed = "not a request this node serves";
inline constexpr std::string_view kLevelTooLow = "the cluster needs a newer version of Cairn";
inline constexpr std::string_view kNameClusterPort = "the cluster asks for a cluster port";
inline constexpr std::string_view kWasRemoved = "has been removed from the cluster";
inline constexpr std::string_view kNobodyAnswers = "and nobody answers at its new address";
inline constexpr std::string_view kAdvertiseAdvice = "peer.advertise must name where the other nodes reach this one";

enum class JoinRefusal : uint8_t {
  kOther,
  kNeedsClusterPort,   // The request does not state the node's Redis Cluster port.
  kRemoved,            // The node was removed from the cluster.
  kStillAtOldAddress,  // The node answers at its recorded peer address, and nobody at the announced one.
  kWrongAddress,       // The advertised peer address reaches nobody, or another node.
};

inline JoinRefusal parse_join_refusal(std::string_view text) {
  if (text == kNameClusterPort) return JoinRefusal::kNeedsClusterPort;
  if (text.contains(kWasRemoved)) return JoinRefusal::kRemoved;
  if (text.contains(kNobodyAnswers)) return JoinRefusal::kStillAtOldAddress;  // This text has kAdvertiseAdvice too.
  return text.contains(kAdvertiseAdvice) ? JoinRefusal::kWrongAddress : JoinRefusal::kOther;
}

}  // namespace cairn::server
