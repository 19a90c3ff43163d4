// What a node tells an operator about one replica or about its denials, and the frames that ask for it
// (docs/internals/formats/peer.md).
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "base/types.h"

namespace cairn::server {

// The state of one replica. Its role and the kinds of its events are strings, so a node can pass on those that only a
// later version knows.
struct ReplicaReport {
  struct Event {
    uint64_t seq = 0, time_ms = 0, last_ms = 0, count = 0;
    uint64_t term = 0;
    uint64_t to = 0, from = 0;  // The node at the other end of a message. 0: none.
    std::string kind, text;
    friend bool operator==(const Event&, const Event&) = default;
  };
  NodeId node;
  std::string role;
  uint64_t term = 0, leader = 0;
  uint64_t first = 0, last = 0, commit = 0, applied = 0;  // These are indexes in the replica's log.
  std::vector<Event> events;
  friend bool operator==(const ReplicaReport&, const ReplicaReport&) = default;
};

// An entry of ACL LOG.
struct ReportedDenial {
  uint64_t node = 0, count = 0, age_ms = 0;
  std::string reason, context, object, user, client;
};

struct RangeReport {
  std::vector<ReplicaReport> replicas;       // The reports are sorted by node.
  std::vector<NodeId> unreachable;           // The nodes that have not answered, or whose build cannot.
  std::vector<ReportedDenial> denials = {};  // If denials were asked for, they come in place of `replicas`.
};

struct ReportRequestFrame {
  uint64_t request = 0;
  RangeId range;
  bool of_denials = false;  // The request asks for the node's ACL LOG, and `range` is unused.
  std::string encode() const;
  static std::optional<ReportRequestFrame> decode(std::string_view frame);
};

struct ReportFrame {
  uint64_t request = 0;
  std::optional<ReplicaReport> report;       // None: the sender has no replica of the range.
  std::vector<ReportedDenial> denials = {};  // A frame has denials only if it has no report.
  std::string encode() const;
  static std::optional<ReportFrame> decode(std::string_view frame);
};

}  // namespace cairn::server
