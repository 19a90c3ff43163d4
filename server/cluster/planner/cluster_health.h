// How the cluster is, from what its nodes have reported: are there copies enough, and what would one more failure cost.
#pragma once

#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "server/cluster/state/keyspace_record.h"
#include "server/cluster/wire/health_report.h"

namespace cairn::server {

inline constexpr Duration kReportGood = 3 * kSecond;  // for how long a report holds, and a range may have no leader
inline constexpr int64_t kClockTolerance = 1000;      // ms between the clocks of two nodes

struct HealthView {
  struct Node {
    NodeId id;
    std::string address;                   // for people
    bool reachable = false;                // from here
    Instant changed_at = 0;                // when that last changed, or the node started again
    const HealthReport* report = nullptr;  // null: none yet, or its build sends none
    Instant reported_at = 0;
    std::optional<int64_t> clock_ms;  // ahead of the clock here
    bool stands_still = false;        // that is why it is not reachable
    std::string peer_address;         // where this node calls it
    bool leaves = false;
    bool given_up = false;  // by a recovery, or another node has its place: it must not come back
  };
  struct Range {
    RangeId id;
    std::vector<NodeId> members;  // as far as is known here: its leader knows better
    NodeId leader;                // as the replica here knows it; 0: it knows none, or there is none here
    NodeId hint;                  // without a replica here: who led when it was last asked; 0: not known
    uint32_t copies = 0;          // that its keyspace wants; 0: HealthView::copies
    Replication replication = {};
  };
  Instant now = 0;
  NodeId self;
  Instant settled_at = 0;  // from then on a range that nobody leads is one without a leader
  uint32_t copies = 1;     // wanted of each range
  std::vector<Node> nodes;
  std::vector<Range> ranges;  // ascending
};

struct HealthMessage {
  std::string name;
  bool error = false;  // some commands are not served
  std::string text, hint;
};

struct HealthSummary {
  size_t ranges = 0;
  size_t leaderless = 0;
  size_t refusing = 0;                  // led, but too few of their copies can take a write
  size_t short_of_copies = 0;           // a copy is lost or was never made
  size_t led_short_of_copies = 0;       // of these, led from this node
  size_t at_risk = 0;                   // take writes, and the loss of one node may end that
  std::map<NodeId, size_t> decisive;    // for how many of these that is so of a node
  std::vector<HealthMessage> messages;  // errors first
  bool failing() const { return !messages.empty() && messages.front().error; }
  // Any one node may be lost, and every range still takes writes.
  bool survives_a_loss() const { return ranges > 0 && leaderless + refusing + at_risk == 0; }
};

// Pure.
HealthSummary summarize(const HealthView& view);

}  // namespace cairn::server
