// What a node says to all others about once a second: whether its disk has room, its clock, the ranges that it leads
// and how their replicas are (docs/internals/formats/peer.md). An idle node of a large cluster repeats it less often.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "base/types.h"
#include "config/settings/tls.h"
#include "server/cluster/wire/disk_pace.h"
#include "server/cluster/wire/node_facts.h"
#include "server/replica/admission/disk_room.h"

namespace cairn::server {

enum class ReplicaCondition : uint8_t {
  kWhole = 0,
  kUnreachable = 1,  // The leader does not hear the replica's node.
  kLagging = 2,      // The replica has lacked a log entry for some seconds.
  kSnapshot = 3,     // The replica waits for a snapshot or receives one.
  kDamaged = 4,
  kFull = 5,      // The replica's node has no disk space.
  kReadOnly = 6,  // The replica cannot write its memtables to its disk.
  kOther = 7,     // The replica is unusable in a way that only a later version knows.
  kHalted = 8,    // The replica is the elected leader, but has taken no commands for some seconds.
};

struct TlsFacts {
  config::PeerTls peer_step = config::PeerTls::kOff;
  bool certificate_ends = false;            // A certificate of the node expires soon, or has expired.
  bool client_certificate_expired = false;  // Other nodes learn this with the NodeFacts.
  friend bool operator==(const TlsFacts&, const TlsFacts&) = default;
};

struct HealthReport {
  struct Replica {
    NodeId node;
    ReplicaCondition state = ReplicaCondition::kWhole;
    friend auto operator<=>(const Replica&, const Replica&) = default;
  };
  // Ranges whose voters are on the same nodes and in the same states. Thousands of ranges need only a few such entries.
  struct Group {
    std::vector<Replica> copies;  // The leader's own replica is among them.
    std::vector<RangeId> ranges;
    friend bool operator==(const Group&, const Group&) = default;
  };
  struct Lag {  // The largest lag of one node's replicas, over all ranges that the sender leads.
    NodeId node;
    uint64_t entries = 0;
    uint64_t ms = 0;  // For how long the replicas have lagged.
    friend bool operator==(const Lag&, const Lag&) = default;
  };
  struct UnhealthyReplicas {  // The sender's own replicas that are in one bad state.
    ReplicaCondition state = ReplicaCondition::kDamaged;
    std::vector<RangeId> ranges;
    friend bool operator==(const UnhealthyReplicas&, const UnhealthyReplicas&) = default;
  };
  struct Feed {  // The worst figures among some ranges of a keyspace with a feed.
    std::string keyspace;
    uint64_t lag_ms = 0, bytes = 0;  // The age of the oldest change that waits, and the size of the largest queue.
    bool lags = false, has_dropped = false;
    std::string trouble = {};  // The error of a failed attempt to publish changes, or empty.

    void join(std::vector<Feed>& all) const;  // Adds these figures to those of the keyspace in `all`.
    friend bool operator==(const Feed&, const Feed&) = default;
  };
  struct Wait {  // A new replica of the sender cannot get the range's data, because `source` is unreachable.
    RangeId range;
    NodeId source;
    friend bool operator==(const Wait&, const Wait&) = default;
  };
  struct Standby {  // The ranges for which the sender knows the lag of the standby zone, and the largest of those lags.
    std::vector<RangeId> ranges;
    uint64_t lag_ms = 0;
    friend bool operator==(const Standby&, const Standby&) = default;
  };

  bool has_room = true;
  bool log_full = false;  // The sender's disk is full, so it takes only entries that no majority can commit without it.
  bool draining = false;
  DiskPace disk = DiskPace::kFine;
  TlsFacts tls;
  uint64_t wall_ms = 0;
  std::vector<Group> led;
  std::vector<Lag> lags;
  std::vector<UnhealthyReplicas> unhealthy;
  std::vector<Feed> feeds = {};    // The change feeds that lag or have an error.
  std::optional<NodeFacts> facts;  // None: the sender does not know its facts yet.
  std::vector<Wait> waits = {};
  Standby standby = {};
  std::optional<DiskRoom> room = {};       // Unset below kReportedRoomLevel.
  std::optional<ConfigFacts> config = {};  // Unset below kStoredSettingsLevel.

  // Requires: all lists of ranges are ascending.
  std::string encode() const;  // FrameKind::kHealth
  // Ignores any bytes after the known fields, because a later version may add fields.
  static std::optional<HealthReport> decode(std::string_view frame);
  friend bool operator==(const HealthReport&, const HealthReport&) = default;
};

}  // namespace cairn::server
