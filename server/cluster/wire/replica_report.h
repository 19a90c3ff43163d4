// The frames with which one node asks another for the state of a replica, its steps of a command trace, or its ACL LOG
// (docs/internals/formats/peer.md).
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "base/trace_id.h"
#include "base/types.h"

namespace cairn::server {

// The state of one replica. Its role and the kinds of its events are strings, so a node can pass on those that only a
// later version knows. The part of a node in a trace is such a report too. It has the role "trace", and the steps of
// the command as its events.
struct ReplicaReport {
  struct Event {
    uint64_t seq = 0, time_ms = 0, last_ms = 0, count = 0;
    uint64_t term = 0;
    uint64_t to = 0, from = 0;  // The node at the other end of a message. 0: none.
    std::string kind, text;
    uint64_t index = 0;  // The index in the log that the event is about, or 0.
    // Only the step of a trace has the following fields. `at` is by the monotonic clock of its node.
    uint64_t range = 0, at = 0, message = 0;
    friend bool operator==(const Event&, const Event&) = default;
  };
  NodeId node;
  std::string role;
  uint64_t term = 0, leader = 0;
  uint64_t first = 0, last = 0, commit = 0, applied = 0;  // These are indexes in the replica's log.
  std::vector<Event> events;
  std::vector<uint64_t> terms = {};  // The terms of the newest entries in the log, which end with that of `last`.
  // Only the part of a trace has the following fields.
  Instant clock = 0;       // The monotonic clock of the node, when it made the report.
  uint64_t dropped = 0;    // The number of trace steps that were dropped because of the limit.
  bool under_way = false;  // The node expects further steps.
  Instant heard_at = 0;    // When the report has arrived, by the clock of the node that has asked. It is not sent.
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
  TraceId trace = 0;        // The request asks for the node's part in this trace, and `range` is unused.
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

// A leader sends this ahead of an append with an entry that holds writes of a traced command.
struct TracedEntryFrame {
  TraceId trace = 0;
  RangeId range;
  Term term;
  LogIndex index;
  std::string encode() const;
  static std::optional<TracedEntryFrame> decode(std::string_view frame);
};

}  // namespace cairn::server
