// Produces the warnings and notes of the cluster status that do not concern replica health, each with a next step for
// the operator. They cover blocked jobs, an unfinished recovery, failure domains, mixed versions, unreachable
// addresses, costly splits, filling disks and failed backups. It does no I/O.
#pragma once

#include <map>
#include <set>
#include <string>
#include <vector>

#include "server/cluster/backups/backup_catalog.h"
#include "server/cluster/planner/cluster_health.h"
#include "server/cluster/planner/jobs.h"
#include "server/cluster/planner/workload_history.h"
#include "server/cluster/wire/node_facts.h"

namespace cairn::server {

struct AdviceFacts {
  struct Node {
    NodeId id;
    std::string zone = {};
    bool stays = true;
    std::string version = {};  // Empty: the node's version is not known.
    uint32_t level = 0;        // The highest format version (cluster level) that the node's build can read.
    bool stale_users = false;
    std::string machine = {};
    std::optional<DiskFacts> disk = {};  // Unset if the disk usage is unknown, or the disk is full already.
    // Set only if the node's SSTable indexes do not fit into memory.
    std::optional<TableIndexFacts> table_indexes = {};
    bool unconfirmed_users = false;  // The node is unreachable, and has not reported the current version of the users.
  };
  struct Range {
    RangeId id;
    std::vector<NodeId> voters;
    bool has_primary_zone = false;  // The operator has chosen the zone on which the range depends.
  };
  // A keyspace whose rebalancing policy is `dynamic`.
  struct Keyspace {
    std::string name;
    WorkloadHistory::Verdict verdict = {};
    size_t ranges = 0, ranges_min = 0;
    uint64_t bytes = 0, largest_bytes = 0;  // The size of all ranges of the keyspace, and of the largest one.
    // The commands per second of the busiest range that has long been overloaded and could be split, or 0.
    uint64_t hot_load = 0;
  };
  std::vector<Node> nodes;
  std::vector<Range> ranges;  // The ranges that need a majority, including the system range.
  std::vector<Job> jobs;
  std::set<NodeId> given_up;            // The nodes that the operator has declared lost on this node.
  std::vector<std::string> unanswered;  // Peer addresses that new nodes have named lately, at which nobody answers.
  std::string own_address_doubt;        // A member's complaint about this node's peer address, or empty.
  std::string own_address;
  bool own_address_untold = false;  // This node has a new address, but reaches no member to announce it to.
  // The remembered members that do not answer a restarted node, while it finds no majority and so cannot read the
  // system range.
  std::map<NodeId, std::string> silent_peers;
  std::set<NodeId> rejecting_peers;  // The silent peers at whose addresses a process refuses the handshake.
  std::vector<Keyspace> keyspaces;
  uint64_t split_bytes = 0;
  BackupCatalog backups;
  uint64_t wall_ms = 0;
};

struct PlannerFacts;
void collect_keyspace_advice_inputs(const PlannerFacts& planner, AdviceFacts& facts);

struct Advice {
  std::vector<HealthMessage> warnings;
  std::vector<HealthMessage> notes;  // Information that needs no action now.
};

Advice compute_tuning_advice(const AdviceFacts& facts);

class Directory;
// The prefix rules that need a decision of the operator.
std::vector<HealthMessage> prefix_rule_warnings(const Directory& directory);

}  // namespace cairn::server
