// Judges the health of the cluster from what its nodes have reported: whether there are enough replicas, and what one
// more failure would cost.
#pragma once

#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "server/cluster/state/keyspace_record.h"
#include "server/cluster/state/network_diagnosis.h"
#include "server/cluster/wire/health_report.h"
#include "server/cluster/wire/node_links.h"

namespace cairn::server {

// For how long a health report holds, and for how long a range may lack a leader.
inline constexpr Duration kReportGood = 3 * kSecond;
inline constexpr int64_t kClockTolerance = 1000;  // The clocks of two nodes may differ by this many ms.

struct HealthView {
  struct Node {
    NodeId id;
    std::string address;                   // The address that messages show for the node.
    bool reachable = false;                // This node reaches it.
    Instant changed_at = 0;                // When `reachable` last changed, or the node started again.
    const HealthReport* report = nullptr;  // Null: the node has not reported yet, or its build sends no reports.
    Instant reported_at = 0;
    std::optional<int64_t> clock_ms;  // How far the node's clock is ahead of the local one.
    bool stands_still = false;        // The node counts as unreachable because its disk or its loop is stuck.
    std::string peer_address;         // The address that this node dials to reach the node.
    bool leaves = false;
    // The node was declared lost in a recovery, or another node has replaced it. It must not come back.
    bool given_up = false;
    // Idle nodes of a large cluster report rarely. The last report is known to have been accurate until this time.
    Instant unchanged_at = 0;
    PeerReport::Contact contact = PeerReport::Contact::kSilent;  // It says why a peer is not reachable.
    Ailment ailment = Ailment::kNone;
    bool on_probation = false;
    bool keeps_restarting = false;
    Outcomes outcomes = {};
    std::vector<NodeId> bypasses = {};  // See Findings::bypassed.
  };
  struct Range {
    RangeId id;
    std::vector<NodeId> members;  // The members as this node knows them. The range's leader knows better.
    NodeId leader;        // The leader that the local replica knows. 0: it knows none, or there is no local replica.
    NodeId hint;          // Without a local replica: the node that led the range when it was last asked. 0: not known.
    uint32_t copies = 0;  // The replication factor of the range's keyspace. 0: that of HealthView::copies.
    Replication replication = {};
    bool has_default_copies = false;  // Nobody has chosen the replication factor.
    KeyspaceId keyspace = {};
  };
  Instant now = 0;
  NodeId self;
  Instant settled_at = 0;  // Before this time a range without a known leader is not reported as leaderless.
  uint32_t copies = 1;     // The default replication factor.
  std::vector<Node> nodes;
  std::vector<Range> ranges;  // The ranges are sorted by id.
  std::map<NetworkDiagnosis::Link, Ailment> faulty_links = {};
  bool has_lost_nodes = false;  // The cluster once had a node that it no longer has.
  bool briefed = true;          // See NetworkDiagnosis::briefed().

  const Node* find_node(NodeId id) const;  // Null: the node is no member.
  // These name nodes in messages.
  std::string describe_node(NodeId id) const;
  std::string describe_nodes(const std::vector<NodeId>& ids) const;
};

struct HealthMessage {
  std::string name;
  bool error = false;  // The problem keeps some commands from being served.
  std::string text, hint;
  // The faulty node, or both ends of the faulty link. Empty if the message describes only a symptom.
  std::vector<NodeId> nodes = {};
};

struct HealthSummary {
  size_t ranges = 0;
  size_t leaderless = 0;
  size_t refusing = 0;                    // Ranges that have a leader, but too few replicas that can take a write.
  size_t short_of_copies = 0;             // Ranges of which a replica is lost or was never made.
  size_t led_short_of_copies = 0;         // The ranges in `short_of_copies` that this node leads.
  size_t at_risk = 0;                     // Ranges that take writes, but may stop if one more node is lost.
  std::vector<RangeId> without_writes;    // The ranges in `leaderless` and `refusing`.
  std::map<NodeId, size_t> decisive;      // For each node, the number of ranges in `at_risk` that depend on it.
  std::vector<HealthMessage> messages;    // The errors come first.
  std::vector<HealthMessage> notes;       // These do not count for the status.
  std::vector<HealthReport::Feed> feeds;  // The change feeds that lag or have an error.
  std::optional<Duration> standby_lag;    // None: there is no standby zone, or its lag is not known.
  bool failing() const { return !messages.empty() && messages.front().error; }
  // Any one node may be lost, and every range still takes writes.
  bool survives_a_loss() const { return ranges > 0 && leaderless + refusing + at_risk == 0; }
};

// How many replicas of a `sites` range must answer, so that another one can be replaced. The move ends when most of its
// new members have the data, and the new replica is one of those.
constexpr size_t site_replicas_needed_for_move(size_t replicas) { return replicas < 2 ? 1 : replicas / 2; }

// Counts the ranges that are in trouble, and words the messages for the operator. Pure.
HealthSummary summarize_cluster_health(const HealthView& view);

}  // namespace cairn::server
