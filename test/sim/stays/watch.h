// Looks at every node a few times a second, as a monitor would, and keeps what it has seen.
#pragma once

#include <cstdint>
#include <map>
#include <string>
#include <vector>

#include "test/sim/stays/cluster.h"

namespace cairn::sim::stays {

// One look at a node. A node that is dead or paused gives none.
struct Sample {
  struct Range {
    Term term;
    NodeId leader;
    LogIndex last_index;
    uint64_t orders = 0;  // The number of the newest move, split or merge.
  };
  Instant at = 0;
  size_t node = 0;
  std::vector<server::HealthMessage> status;
  std::vector<server::HealthMessage> notes;  // These leave the status "ok".
  std::string not_ready;                     // Empty: the node is ready.
  NodeId master;                             // Sentinel names this node. 0: it can only guess.
  bool withholds_master = false;  // The node is a member, and yet would answer a request for the address with a null.
  std::vector<NodeId> reached;
  std::map<RangeId, Range> ranges;

  std::string status_text() const;
};

struct LogLine {
  Instant at = 0;
  size_t node = 0;
  std::string text;
};

class Watch {
 public:
  // No fault has a period that is a multiple of this one.
  static constexpr Duration kPeriod = 230 * kMillisecond;

  explicit Watch(Cluster& cluster) : cluster_(cluster), shown_(cluster.size()) {}
  ~Watch();

  void start();  // Requires: the cluster has formed.

  const std::vector<Sample>& samples() const { return samples_; }
  const std::vector<LogLine>& log_lines() const { return log_lines_; }

 private:
  void look_at(size_t index);

  Cluster& cluster_;
  std::vector<Sample> samples_;
  std::vector<LogLine> log_lines_;
  std::vector<std::string> shown_;  // A verbose life has last printed this of each node.
};

}  // namespace cairn::sim::stays
