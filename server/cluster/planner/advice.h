// What an operator should know beyond the health of the copies, and the next step: jobs that are blocked, a recovery
// that is half done, zones and machines, versions, addresses at which nobody answers, splits that would hurt, disks
// that fill, full keyspaces, and backups that fail. Pure.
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
    std::optional<DiskFacts> disk = {};                 // None: it is not known, or the disk is full already.
    std::optional<TableIndexFacts> table_indexes = {};  // None: it is not known, or all fit.
  };
  struct Range {
    RangeId id;
    std::vector<NodeId> voters;
  };
  // A keyspace whose rebalancing policy is `dynamic`.
  struct Keyspace {
    std::string name;
    WorkloadHistory::Verdict verdict = {};
    size_t ranges = 0, ranges_min = 0;
    uint64_t bytes = 0, largest_bytes = 0;  // The size of all ranges of the keyspace, and of the largest one.
    // The commands a second of the busiest range that has been too busy for long and could be split. 0: there is none.
    uint64_t hot_load = 0;
  };
  // A keyspace that is above its size limit, and has no key that its policy may evict.
  struct FullKeyspace {
    std::string name;
    uint64_t used_bytes = 0, max_bytes = 0;
    bool evicts = false;  // Its policy evicts keys, but only those with an expiry.
  };
  std::vector<Node> nodes;
  std::vector<Range> ranges;  // The ranges that need a majority, including the system range.
  std::vector<Job> jobs;
  std::set<NodeId> given_up;            // The nodes that the operator has declared lost on this node.
  std::vector<std::string> unanswered;  // Peer addresses that new nodes have named lately, at which nobody answers.
  std::string own_address_doubt;        // A member's complaint about this node's peer address, or empty.
  std::string own_address;
  bool own_address_untold = false;  // This node has a new address, and reaches nobody to tell.
  // The remembered members that do not answer a restarted node, while it finds no majority and so cannot read the
  // system range.
  std::map<NodeId, std::string> silent_peers;
  std::set<NodeId> rejecting_peers;  // The silent peers at whose addresses a process refuses the handshake.
  std::vector<Keyspace> keyspaces;
  uint64_t split_bytes = 0;
  std::vector<FullKeyspace> full_keyspaces;
  BackupCatalog backups;
  uint64_t wall_ms = 0;
};

struct PlannerFacts;
void add_keyspace_facts(const PlannerFacts& planner, AdviceFacts& facts);

struct Advice {
  std::vector<HealthMessage> warnings;
  std::vector<HealthMessage> notes;  // Notes are worth knowing, but name nothing that has to be mended now.
};

Advice advise(const AdviceFacts& facts);

}  // namespace cairn::server
