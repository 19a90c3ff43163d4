// Brings the surviving replicas of a range up to date with each other while they have no quorum.
//
// A recovery relies on elections, which compare only the logs of voters. But a learner may have applied entries that no
// surviving voter has, and a voter that has missed its own replacement would lead beside its successor. So a replica of
// the system range or of a moving range first sends a snapshot to those behind it. That needs no consent of the
// operator, because a snapshot holds only committed entries.
#pragma once

#include <map>
#include <set>
#include <string>
#include <vector>

#include "base/types.h"
#include "server/node/duties/node_part.h"

namespace cairn::server {

struct RangeReport;

class SurvivorCatchUp : NodePart {
 public:
  explicit SurvivorCatchUp(const NodePart& part) : NodePart(part) {}

  void tick(Instant now);
  std::string obstacle() const;  // Returns why a recovery must wait, or nothing.

 private:
  struct Comparison {
    LogIndex applied;
    std::set<NodeId> up_to_date;  // These nodes need nothing up to `applied`.
    Instant ask_at = 0;
  };
  std::vector<RangeId> stranded_ranges() const;
  NodeId awaited_node(RangeId range) const;
  void send_snapshots(RangeId range, const RangeReport& reports);

  std::map<RangeId, Comparison> comparisons_;
};

}  // namespace cairn::server
