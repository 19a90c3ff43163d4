// Asks the planner what to do while this node leads the system range, and does it. Answers the requests of operators.
// Invariant: at most one write to the system range is in progress, and nothing is planned meanwhile.
#pragma once

#include <deque>
#include <functional>
#include <map>
#include <utility>

#include "server/call/command_call.h"
#include "server/cluster/planner/cluster_planner.h"
#include "server/node/duties/node_part.h"

namespace cairn::server {

class NodeHealthMonitor;
class RangeStatsReporter;

class PlannerDriver : NodePart {
 public:
  PlannerDriver(const NodePart& part, const NodeHealthMonitor& health, const RangeStatsReporter& reports)
      : NodePart(part), health_(health), reports_(reports) {}
  void tick();
  void request(std::string_view encoded, const ReplyTarget& target);

  // Writes the rows to the system range. Nothing is planned until that has ended. Requires: this node leads the system
  // range, and is not writing().
  void write_system_rows(SystemRows step, std::function<void(bool written)> done = {});
  bool writing() const { return writing_; }

  // Returns the planner's input, without the field `group0`. It works on any node, and is valid until the present task
  // of the event loop ends.
  PlannerFacts build_planner_input() const;
  UpgradeStatus upgrade_status() const { return planner_.upgrade().status(build_planner_input()); }

 private:
  void update_last_reachable_times();
  void search_keys_for_prefix_rule();
  void plan_and_apply_next_change();
  void schedule_next_step();
  void plan_and_commit_request(const Request& request, const ReplyTarget& target, const PlannerFacts& facts);

  const NodeHealthMonitor& health_;
  const RangeStatsReporter& reports_;
  Planner planner_;
  bool writing_ = false;
  bool later_ = false;
  bool checking_ = false;  // A search for keys with the prefix of a new rule is in progress.
  struct Checked {
    Term term;
    KeyspaceId keyspace;
    PrefixRule rule;
    bool found = false;
  };
  std::optional<Checked> checked_;
  std::deque<std::pair<Request, ReplyTarget>> requests_;
  std::map<NodeId, Instant> heard_at_;  // When this node, or a node that it reaches, has last heard each member.
};

}  // namespace cairn::server
