// Exchanges health reports with the other nodes: about disks, clocks, and the replicas of the ranges that each node
// leads. So every node can say how the cluster is. It also makes replicas refuse the writes that no majority has disk
// space for.
#pragma once

#include <deque>
#include <map>
#include <optional>
#include <set>
#include <span>
#include <string_view>
#include <vector>

#include "base/clock.h"
#include "server/cluster/planner/cluster_health.h"
#include "server/cluster/wire/transport.h"
#include "server/node/duties/compaction_gauge.h"
#include "server/node/duties/node_part.h"
#include "server/node/duties/standby_monitor.h"

namespace cairn::server {

class NodeHealthMonitor : NodePart {
 public:
  explicit NodeHealthMonitor(const NodePart& part) : NodePart(part), standby_(part) {}

  void tick(Instant now);
  // Tells each local replica whether too few of its voters have disk space to commit a write. Call it on every tick.
  void refuse_writes_without_space();
  // Sends the last report again if the disk's room has changed much. Leaders admit entries by that room, so they must
  // learn of it about as soon as of the acknowledgements of the entries that have taken it.
  void report_room_if_changed();
  // FrameKind::kHealth. `delayed`: the frame may have waited in a queue for long, so its clock says nothing.
  void on_frame(const PeerIdentity& from, std::string_view frame, bool delayed, Duration round_trip);
  // Sends the last report to a node that has just started, so that it learns the time before it leads.
  void greet(NodeId node);

  // False: the node says that it cannot lead the range, or any: its disk is full, or it is about to stop.
  bool can_accept_leadership(NodeId node, RangeId range = {}) const;
  // Whether the node should lead only if this one cannot. It is on probation, or its disk is slow and worse than the
  // local one.
  bool should_avoid_as_leader(NodeId node) const;
  DiskPace disk_speed_class(NodeId node) const;
  const HealthReport& own_report() const { return own_; }  // The report that this node has sent last.

  // The ranges of which this node or a reachable one has last reported a corrupt replica.
  std::set<RangeId> ranges_with_damaged_replicas() const;

  // The health of the whole cluster. The result is cached for up to 100 ms.
  const HealthSummary& summary() const;
  // How far the clock of another node is ahead of the one here, in ms; nullopt: it has not said so lately.
  std::optional<int64_t> clock_offset_ms(NodeId node) const;
  // The node's new replicas that wait for an unreachable node, according to its last valid report.
  std::span<const HealthReport::Wait> waits_of(NodeId node) const;
  // Returns a peer's last reported figures, however old, or null.
  const NodeFacts* last_reported_stats(NodeId node) const;
  // Unlike last_reported_stats(), this also works for the local node.
  std::optional<DiskFacts> disk_usage_of(NodeId node) const;
  // The highest format version (cluster level) that the node's running process can read. kOldestLevel if it has not
  // reported lately.
  uint32_t supported_format_level(NodeId node) const;
  Duration longest_report_interval() const;  // The longest time between two reports of a healthy peer.
  void set_own_facts(NodeFacts facts) { own_facts_ = std::move(facts); }
  const std::optional<NodeFacts>& own_facts() const { return own_facts_; }
  // What the node's newest process has last reported about TLS.
  std::optional<TlsFacts> tls_status_of(NodeId node) const;
  void set_and_broadcast_tls_status(TlsFacts facts);
  // What the node has last reported about its configuration, however old that is.
  std::optional<ConfigFacts> config_of(NodeId node) const;
  void set_and_broadcast_config(ConfigFacts facts);

 private:
  struct Peer {
    Incarnation incarnation;
    HealthReport report;
    Instant reported_at = 0;
    bool well = false;         // The report tells of no trouble.
    Instant unchanged_at = 0;  // See HealthView::Node.
    std::deque<int64_t>
        clocks;  // How far the peer's clock was ahead of the monotonic one here in its last reports, in ms.
  };
  struct Mark {  // A log entry that a follower lacked, and since when.
    LogIndex entry;
    Instant since = 0;
  };
  using Marks = std::map<std::pair<RangeId, NodeId>, Mark>;
  struct Pause {  // An elected replica takes no commands, as during a split or a merge.
    // The range's version and the number of its planned change when the pause began. If either changes, a new pause
    // begins.
    uint64_t generation = 0, serial = 0;
    Instant since = 0;
  };
  using Pauses = std::map<RangeId, Pause>;
  // A pass over all local replicas that builds the next report. It may take several ticks.
  struct Survey {
    RangeId next;
    std::map<std::vector<HealthReport::Replica>, std::vector<RangeId>> led;
    std::map<NodeId, HealthReport::Lag> lags;
    std::map<ReplicaCondition, std::vector<RangeId>> unhealthy;
    std::vector<HealthReport::Feed> feeds;
    std::vector<HealthReport::Wait> waits;
    Marks marks;
    Pauses pauses;
  };

  // Null: the node has sent no report, or its last one is too old.
  const Peer* peer_with_valid_report(NodeId node) const;
  void track_reachability_and_slow_disks(Instant now);
  bool needs_early_report() const;
  uint64_t topology_change_count() const;
  bool can_resend_last_report(Instant now) const;
  uint64_t log_end() const;
  void begin_replica_survey(Instant now);
  void survey_next_replicas(Instant now);
  void record_replica_health(const Replica& replica, Instant now);
  bool is_leader_paused_too_long(const Replica& replica,
                                 Instant now);  // True: the replica has taken no commands for too long.
  ReplicaCondition track_follower_lag(const Replica& replica, NodeId node, LogIndex match, LogIndex last, Instant now);
  // Ends the pass over the local replicas, and sends the resulting health report.
  void finish_survey_and_broadcast(Instant now);
  void broadcast_report(Instant now);
  uint64_t idle_report_interval_factor()
      const;  // An unchanged report is sent to each peer only once in this many reporting intervals.
  bool is_idle_and_unchanged(Instant now);
  void extend_peer_report_validity(Instant now);
  bool lacks_space_for_log_entries() const;  // See HealthReport::log_full.
  void update_disk_full_state(Instant now);
  void record_room_of_peer(NodeId node, const HealthReport& report);
  HealthView build_health_view() const;

  std::map<NodeId, Peer> peers_;
  struct Heard {
    bool reachable = false;
    Incarnation life;
    friend bool operator==(const Heard&, const Heard&) = default;
  };
  std::map<NodeId, std::pair<Heard, Instant>> heard_;  // What was last seen of each node, and since when.
  uint64_t hearings_ = 0;                              // How often an entry of `heard_` has changed.
  CompactionGauge compactions_;
  StandbyMonitor standby_;
  HealthReport own_;
  std::optional<NodeFacts> own_facts_;
  TlsFacts own_tls_;
  std::optional<ConfigFacts> own_config_;
  DiskRoom reported_room_;
  Instant own_at_ = 0;
  uint64_t round_ = 0;  // Counts the reports that were sent.
  // What the last report has said apart from its clock and figures, and `hearings_` at that time.
  std::pair<HealthReport, uint64_t> gist_;
  Instant news_at_ = 0;  // When a report has last been worth sending to all peers.
  uint64_t own_leaderships_ = 0;
  std::optional<Survey> survey_;
  Instant next_survey_ = 0;
  Instant surveyed_at_ = 0;
  uint64_t surveyed_log_ = 0;
  Marks marks_;
  Pauses pauses_;
  RangeId newest_range_;
  Instant settled_at_ = 0;
  Instant room_at_ = 0;    // From then on the local disk counts as having room, unless it is full again.
  bool refusing_ = false;  // Some peer's disk was full at the last tick, so replicas may be refusing writes.
  mutable std::optional<HealthSummary> summary_;
  mutable Instant summary_at_ = 0;
};

}  // namespace cairn::server
