// The load of all nodes over the last day, as one node has heard of it. The charts of the console show it.
#pragma once

#include <array>
#include <cstdint>
#include <deque>
#include <map>
#include <optional>
#include <set>
#include <string_view>
#include <vector>

#include "base/metrics.h"
#include "base/types.h"
#include "server/cluster/wire/node_facts.h"

namespace cairn::server {

// Turns the counters that the nodes report into rates and quantiles, and keeps them in several resolutions. Pure.
//
// Invariants: a span never has more than its `points` and one that is still open. Figures are never invented: a node
// that is unreachable or has stopped reporting is left out of the cluster's figures, and the point names it as missing.
class ClusterHistory {
 public:
  static constexpr Duration kLookPeriod = 2 * kSecond;  // The owner calls record_load_sample() at this interval.
  struct Span {
    std::string_view name;
    size_t looks_of_point = 0;
    size_t points = 0;
  };
  static constexpr std::array<Span, 3> kSpans{{{"5m", 1, 150}, {"1h", 10, 180}, {"24h", 240, 180}}};

  struct Latency {
    double p50_s = 0, p99_s = 0;
  };
  struct Figures {
    double commands_per_s = 0, log_syncs_per_s = 0;
    double busy_share = 0;  // The utilization of the range loop. For the cluster, it is that of the busiest node.
    std::optional<Latency> reads, writes;  // None: there was no such command.
    uint64_t connections = 0, memory_bytes = 0, disk_bytes = 0;
  };
  struct Point {
    Instant at = 0;  // The time of the point's last sample.
    Figures cluster;
    std::vector<std::pair<NodeId, Figures>> nodes;
    std::vector<NodeId> missing;  // The members that were missing in at least one sample.
  };

  // `members` has every member with its newest facts, or with none if it is unreachable. A member that is reachable
  // and has not reported yet has empty facts. An idle member may report as rarely as `report_interval` says.
  void record_load_sample(Instant now, const std::map<NodeId, std::optional<NodeFacts>>& members,
                          Duration report_interval = kSecond);
  // The oldest comes first. `resolution_index` is an index of kSpans.
  std::vector<Point> points(size_t resolution_index) const;
  const Point* latest_point() const;  // Returns the newest sample, or null.

 private:
  // The work of one node in one interval.
  struct Work {
    uint64_t ms = 0, commands = 0, log_syncs = 0, busy_us = 0;
    HistogramView reads, writes;
    uint64_t connections = 0, memory_bytes = 0, disk_bytes = 0;  // These are the values at the end of that time.
    void add(const Work& later);
    Figures compute_rates_and_latencies() const;
  };
  struct Member {
    std::optional<LoadFacts> counters;  // The newest that the member has reported.
    std::optional<Work> work;           // What it did between its last two reports.
    size_t silent_looks = 0;            // The number of samples since `counters` last changed.
    size_t looks = 0;                   // The number of samples since the node became known as a member.
    void add_load_report(const NodeFacts& facts);
  };
  struct OpenPoint {
    Instant at = 0;
    size_t looks = 0;
    std::map<NodeId, Work> work;
    std::set<NodeId> missing;
    Point aggregate_into_point() const;
  };
  struct Resolution {
    std::deque<Point> closed;
    OpenPoint open;
  };

  std::map<NodeId, Member> members_;
  std::array<Resolution, kSpans.size()> resolutions_;
  size_t early_looks_ = 0;  // The number of samples that were skipped at startup because a member was missing.
};

}  // namespace cairn::server
