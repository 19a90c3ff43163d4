// What an operator should know beyond the health of the copies, and the next step: jobs that are blocked, a recovery
// that is half done, zones, versions, addresses at which nobody answers, and splits that would hurt. Pure.
#pragma once

#include <map>
#include <set>
#include <string>
#include <vector>

#include "server/cluster/planner/cluster_health.h"
#include "server/cluster/planner/jobs.h"
#include "server/cluster/planner/traffic_watch.h"

namespace cairn::server {

struct AdviceFacts {
  struct Node {
    NodeId id;
    std::string zone = {};
    bool stays = true;
    std::string version = {};  // empty: not known
    uint32_t level = 0;        // that its build can read
    bool stale_users = false;
  };
  struct Range {
    RangeId id;
    std::vector<NodeId> voters;
  };
  // A keyspace with the policy dynamic.
  struct Keyspace {
    std::string name;
    TrafficWatch::Verdict verdict = {};
    size_t ranges = 0, ranges_min = 0;
    uint64_t bytes = 0, largest_bytes = 0;  // of all its ranges, and of the largest one
    uint64_t hot_load = 0;  // of the busiest range that has been too busy for long and could be halved; 0: none
  };
  std::vector<Node> nodes;
  std::vector<Range> ranges;  // that need a majority; group 0 among them
  std::vector<Job> jobs;
  std::set<NodeId> given_up;            // by this node
  std::vector<std::string> unanswered;  // peer addresses that new nodes have named lately, where nobody answers
  std::string own_address_doubt;        // what a member has said of this node's peer address; empty: nothing
  std::string own_address;
  bool own_address_untold = false;  // it is new, and this node reaches nobody to tell
  // Of a node that was restarted and finds no majority, so that it cannot read its rows: members that it remembers.
  std::map<NodeId, std::string> silent_peers;
  std::vector<Keyspace> keyspaces;
  uint64_t split_bytes = 0;
};

struct PlannerFacts;
void add_keyspace_facts(const PlannerFacts& planner, AdviceFacts& facts);

struct Advice {
  std::vector<HealthMessage> warnings;
  std::vector<HealthMessage> notes;  // worth knowing, and nothing to mend in this cluster as it is
};

Advice advise(const AdviceFacts& facts);

}  // namespace cairn::server
