// What this node has done for each keyspace, for /metrics and the API.
#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "base/metrics.h"

namespace cairn::server {

class MetricsText;
class NodeAdmin;

struct KeyspaceFigures {
  std::string name;
  std::string_view consensus;
  size_t replicas = 0;                                             // here
  HistogramView latency;                                           // of the commands of this node's clients
  uint64_t messages = 0, syncs = 0, repairs = 0, unavailable = 0;  // see KeyspaceMetrics
  uint64_t lag_entries = 0;                                        // of the farthest follower of a range led here
};

// `default` comes first, then the others by age. On the range loop.
std::vector<KeyspaceFigures> keyspace_figures(const NodeAdmin& node);
void add_keyspace_metrics(MetricsText& page, const NodeAdmin& node);

}  // namespace cairn::server
