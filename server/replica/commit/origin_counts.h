// Counts the commands of a range by the node that received them, so that the leadership can move to the clients. Pure.
#pragma once

#include <algorithm>
#include <cstdint>
#include <utility>
#include <vector>

#include "server/call/command_call.h"

namespace cairn::server {

struct OriginCounts {
  uint64_t own = 0;                                // Commands of local clients that do not follow redirections.
  uint64_t own_by_map = 0;                         // Commands of local cluster clients, which follow the slot map.
  std::vector<std::pair<NodeId, uint64_t>> peers;  // The commands that other nodes have sent, sorted by node.

  // The calls that nodes make for themselves do not count. `for_client` marks one that stands for a blocked client.
  void count(const ReplyTarget& target, bool for_client) {
    if (target.kind == ReplyTarget::Kind::kPeer) {
      const bool of_connection = target.session() >> 63 == 0;  // See stream_of().
      if (of_connection || for_client) ++of_peer(target.node);
    } else if (target.kind == ReplyTarget::Kind::kSession || for_client) {
      ++(target.follows_map ? own_by_map : own);
    }
  }

  uint64_t& of_peer(NodeId node) {
    const auto place = std::ranges::lower_bound(peers, node, {}, &std::pair<NodeId, uint64_t>::first);
    return (place != peers.end() && place->first == node ? place : peers.emplace(place, node, 0))->second;
  }
};

}  // namespace cairn::server
