// What this node has done for each keyspace, for /metrics and the API.
#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "base/metrics.h"

namespace cairn::consensus {
struct PeerStatus;
struct Status;
}  // namespace cairn::consensus

namespace cairn::server {

class MetricsText;
class NodeAdmin;

struct KeyspaceFigures {
  std::string name;
  std::string_view consensus;
  size_t replicas = 0;    // The number of the keyspace's replicas on this node.
  HistogramView latency;  // The latency of the commands that this node's clients have sent.
  uint64_t messages = 0, syncs = 0, repairs = 0, unavailable = 0;  // KeyspaceMetrics explains these four.
  uint64_t lag_entries = 0;  // How far the slowest follower is behind, among the ranges that this node leads.
  uint64_t evicted = 0;      // The keys that ranges led by this node have evicted.
  uint64_t max_bytes = 0, used_bytes = 0;  // Both are 0 without a size limit.
};

// Returns the figures of each keyspace: `default` first, then the others by age. Call it on the range loop.
std::vector<KeyspaceFigures> keyspace_figures(const NodeAdmin& node);
void add_keyspace_metrics(MetricsText& page, const NodeAdmin& node);

// How far a follower is behind. Until it has answered a new leader, only the entries since the election count.
// Otherwise the whole log would be the lag of a dead node.
uint64_t known_lag_entries(const consensus::Status& leader, const consensus::PeerStatus& follower);

}  // namespace cairn::server
