// Measures the lag of the standby zone in the ranges that this node leads, and combines the figures of all leaders for
// the status (docs/operating/two-data-centers.md).
#pragma once

#include <functional>
#include <map>
#include <optional>
#include <set>
#include <string>

#include "server/cluster/planner/cluster_health.h"
#include "server/cluster/zones/standby_lag.h"
#include "server/cluster/zones/standby_marks.h"
#include "server/node/duties/node_part.h"

namespace cairn::server {

class StandbyMonitor : NodePart {
 public:
  struct Report {
    const HealthReport::Standby* standby = nullptr;  // Null: the node has no valid report.
    Instant at = 0;
  };
  using ReportOf = std::function<Report(NodeId)>;

  explicit StandbyMonitor(const NodePart& part) : NodePart(part) {}

  void tick(Instant now, const ReportOf& report_of_peer);
  const HealthReport::Standby& own_report() const { return own_; }
  void add_lag_to(HealthSummary& summary) const;

 private:
  LogIndex durable_in_zone(const Replica& replica, const std::string& zone) const;
  std::optional<LogIndex> durable_on_standby(const Replica& replica) const;
  void measure_led_ranges(Instant now);
  void combine_reports(Instant now, const ReportOf& report_of_peer);

  ZoneByKeyspace standby_zones_;
  std::set<std::string> system_standbys_;  // The zones that need the system range for a promotion.
  std::map<std::pair<RangeId, Term>, RangeStandbyLag> led_;
  HealthReport::Standby own_;
  ClusterStandbyLag cluster_;
  ClusterStandbyLag::Worst worst_;
  Instant measure_at_ = 0, combine_at_ = 0;
};

}  // namespace cairn::server
