// What operators can learn about a node, and what they can ask it to do. The answers are facts: plain data and
// counters. The admin API sees nothing else of a node.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "base/result.h"
#include "server/cluster/state/directory.h"
#include "server/cluster/state/identity.h"
#include "server/cluster/status/job_history.h"
#include "server/cluster/wire/health_report.h"
#include "server/cluster/wire/node_facts.h"
#include "server/coordination/clients/prefix_search.h"
#include "server/node/duties/node_part.h"
#include "server/node/duties/upgrade_control.h"
#include "server/node/footprint.h"
#include "storage/rows/compression.h"
#include "storage/tablet/maintenance/scrub_status.h"

namespace cairn::storage {
enum class StrategyKind : uint8_t;
}

namespace cairn::server {

class NodeHealthMonitor;
class AdminCommandRunner;
class Node;
class PlannerDriver;
class RangeStatsReporter;
class ReadinessCheck;
class ScrubScheduler;
class TimeSeriesCommandRunner;
class QuorumLossRecovery;
class Users;
struct Advice;
struct BusyKeys;
struct DirectoryChange;
struct HealthSummary;
struct KeyspaceChoices;
struct RangeFacts;
struct RangeReport;
struct ReplicaReport;
struct Losses;
struct RangeStatus;
struct Request;
struct DataPlaneFacts;
struct SnapshotTransfer;
struct TabletFacts;
struct WriteBlock;

// A member of the cluster, as this node sees it.
struct PeerView {
  NodeRecord record;
  bool reachable = false;
  Incarnation incarnation;
  bool is_dead = false;  // It has been silent for cluster.replace_after. Only NodeAdmin::peers() sets this.
};

// What a member has reported about itself.
struct PeerReportFacts {
  bool has_room = true;
  std::optional<int64_t> clock_ahead_ms;  // None: the member has not reported lately.
  std::optional<NodeFacts> facts;
  std::optional<TlsFacts> tls;             // None: the member's newest process has not reported.
  Duration longest_interval = kSecond;     // So much time may pass between two reports of a healthy member.
  std::optional<ConfigFacts> config = {};  // However old it is.
};

struct KeyspaceFacts {
  std::string_view consensus;
  Sharding sharding = Sharding::kHash;
  size_t replication_factor = 0;
  size_t ranges = 0;
  storage::StrategyKind strategy = {};
  storage::Compression compression = storage::kDefaultCompression;
  sharding::Rebalancing rebalancing = sharding::Rebalancing::kFixed;
  uint64_t window_ms = 0;   // The time window of the compaction strategy twcs. 0: the default of one day.
  KeyspaceRecord chosen;    // What the owner has chosen. The node's configuration decides the rest.
  uint32_t ranges_min = 0;  // 0: the keyspace's ranges never merge, whatever its policy is.
  std::optional<uint64_t> used_bytes = std::nullopt;  // What counts towards its size limit. None: it has no limit.
};

// Thread safety: on the node's loop; data_dir() on any thread. References are valid until the present iteration of the
// loop ends.
class NodeAdmin : NodePart {
 public:
  NodeAdmin(const NodePart& part, const Node& node, NodeHealthMonitor& health, const RangeStatsReporter& reports,
            const PlannerDriver& planner, ScrubScheduler& scrubs, QuorumLossRecovery& quorum_loss_recovery)
      : NodePart(part),
        node_(node),
        health_(health),
        reports_(reports),
        planner_(planner),
        scrubs_(scrubs),
        recovery_(quorum_loss_recovery),
        upgrade_(part, planner) {}

  // ---- the node and the cluster ----
  const std::string& data_dir() const;
  Instant now() const;
  uint64_t wall_ms() const;
  const Identity& identity() const;
  uint32_t cluster_level() const;  // The cluster level, which says which data formats all nodes understand.
  const Directory& directory() const;
  const ReadinessCheck& readiness() const;
  bool cluster_ready(std::string* why) const;
  const HealthSummary& health() const;
  std::vector<PeerView> peers() const;  // All members, including this node.
  PeerReportFacts report_of(NodeId node) const;
  const RangeFacts* range_facts(RangeId range) const;  // Null: no leader has reported the range.
  std::vector<Job> jobs() const;                       // The jobs of the cluster, and the snapshots of this node.
  JobHistory& job_history() { return job_history_; }
  UpgradeControl& upgrade() { return upgrade_; }
  Advice advice() const;
  std::vector<WriteBlock> write_blocks() const;
  KeyspaceFacts keyspace(KeyspaceId id = {}) const;
  KeyspaceFacts system_keyspace() const;

  // ---- its data ----
  std::vector<RangeId> local_ranges() const;
  std::optional<RangeStatus> replica(RangeId range) const;  // None: this node has no replica of the range.
  TabletFacts tablet(RangeId range) const;                  // Requires: this node has a replica of the range.
  // The state of each replica of an eventually consistent range, as this node sees it.
  std::vector<HealthReport::Replica> convergent_copies(RangeId range) const;
  // The Merkle root of the local replica of an eventually consistent range.
  std::optional<uint64_t> digest(RangeId range) const;
  DataPlaneFacts data_plane_facts() const;
  std::optional<ReplicaReport> local_replica_report(RangeId range) const;  // See ReplicaReports::own().
  void gather_replica_reports(RangeId range, std::function<void(RangeReport)> done);
  std::vector<SnapshotTransfer> snapshot_transfers() const;
  ScrubScheduler& scrubs() const { return scrubs_; }
  Footprint footprint() const;
  uint64_t used_disk_bytes() const;  // The same figure as footprint().disk(), but cheaper.
  DiskFacts disk_facts() const;
  std::optional<TableIndexFacts> table_index_facts() const;  // None: all indexes and filters fit.
  bool has_room() const;                                     // false: writes are refused because the disk is full
  bool has_memory() const;                                   // false: writes wait because flushes lag

  // ---- transactions across ranges ----
  TransactionFacts transactions() const;
  // Records which intents (prepared writes of undecided transactions) exist now. The age of an intent counts from the
  // first call that has seen it.
  void track_open_intent_ages();

  // ---- requests ----
  void find_busy_keys(std::function<void(BusyKeys)> done);  // See Peers::find_busy_keys().
  void set_reported_node_facts(NodeFacts facts);            // The health reports carry these facts to the other nodes.
  void set_reported_tls_facts(TlsFacts facts);  // The health reports carry these TLS facts to the other nodes.
  // The status of a range as its leader confirms it; none: no leader answered.
  void confirmed_status(RangeId range, std::function<void(std::optional<RangeStatus>)> done);
  // Writes one row outside the users' keys into every range. `done` gets "", or the first error.
  void probe(std::function<void(std::string)> done);
  // Writes the choices of the default keyspace into the system range. `done` gets "" once they are in this node's
  // directory, or else the error reply.
  void store_default_keyspace_settings(const KeyspaceRecord& record, std::function<void(std::string)> done);
  // Sends an operator's request to the leader of the system range. `done` gets the RESP reply (grants.h), and if the
  // request is granted, only once this node has applied the change. A dry run is answered from what this node knows.
  void submit_operator_request(const Request& request, bool dry_run, std::function<void(std::string)> done);
  // Cancels a job, but for a scrub. `done` gets a reply as from submit_operator_request().
  // With `skips_undo`, a restore ends at once, and clients get whatever it has written.
  void cancel_job(const Job& job, bool dry_run, std::function<void(std::string)> done, bool skips_undo = false);
  // What a request for a keyspace would change, or why it would be refused.
  Result<DirectoryChange> plan_request_without_applying(const Request& request) const;
  void find_key_with_prefix(KeyspaceId keyspace, const std::string& prefix, PrefixFound done);
  // `done` runs when no prefix rule is still being set up and all nodes know the result, or after some seconds.
  void await_prefix_rules(std::function<void()> done);
  // Runs CAIRN.RANGE, whose arguments must be valid. `done` gets the elements of its reply, which are valid during that
  // call.
  using Elements = std::vector<std::optional<std::string_view>>;
  void run_key_range_command(KeyspaceId keyspace, const std::vector<std::string>& words,
                             std::function<void(Result<Elements>)> done);
  TimeSeriesCommandRunner& time_series_runner();
  AdminCommandRunner& admin_commands();
  bool has_password() const;  // Whether `requirepass` sets a password for clients.
  Users& users() const;
  const KeyspaceChoices& keyspace_choices() const;
  void gather_acl_logs(std::function<void(RangeReport)> done);  // Collects the ACL LOG of all nodes.
  // See QuorumLossRecovery.
  Result<Losses> assess_loss_of_nodes(const std::set<NodeId>& lost, std::string_view zone = {}) const;
  Result<void> declare_nodes_lost(const std::set<NodeId>& lost);
  // flush() and compact() require a replica of the range on this node.
  void flush(RangeId range);
  void compact(RangeId range, std::move_only_function<void(Result<void>)> done);

 private:
  const Node& node_;
  NodeHealthMonitor& health_;
  const RangeStatsReporter& reports_;
  const PlannerDriver& planner_;
  ScrubScheduler& scrubs_;
  QuorumLossRecovery& recovery_;
  UpgradeControl upgrade_;
  JobHistory job_history_;
  // When track_open_intent_ages() first saw the prepared writes of each undecided transaction, by transaction id.
  std::map<std::string, Instant> intents_seen_;
};

// Of the members that have reported one and may still run, including this node.
std::map<NodeId, ConfigFacts> reported_configs(const NodeAdmin& node);

}  // namespace cairn::server
