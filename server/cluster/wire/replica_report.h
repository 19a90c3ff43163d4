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

// Roles and kinds are words, so a node passes on those of a later version too.
struct ReplicaReport {
  struct Event {
    uint64_t seq = 0, time_ms = 0, last_ms = 0, count = 0;
    uint64_t term = 0;
    uint64_t to = 0, from = 0;  // the node at the other end of a message; 0: none
    std::string kind, text;
    friend bool operator==(const Event&, const Event&) = default;
  };
  NodeId node;
  std::string role;
  uint64_t term = 0, leader = 0;
  uint64_t first = 0, last = 0, commit = 0, applied = 0;  // of its log
  std::vector<Event> events;
  friend bool operator==(const ReplicaReport&, const ReplicaReport&) = default;
};

// An entry of ACL LOG.
struct ReportedDenial {
  uint64_t node = 0, count = 0, age_ms = 0;
  std::string reason, context, object, user, client;
};

struct RangeReport {
  std::vector<ReplicaReport> replicas;       // by node
  std::vector<NodeId> unreachable;           // they have not answered, or their build cannot
  std::vector<ReportedDenial> denials = {};  // if they were asked for, in place of replicas
};

struct ReportRequestFrame {
  uint64_t request = 0;
  RangeId range;
  bool of_denials = false;  // and of no range
  std::string encode() const;
  static std::optional<ReportRequestFrame> decode(std::string_view frame);
};

struct ReportFrame {
  uint64_t request = 0;
  std::optional<ReplicaReport> report;       // none: the sender has no such replica
  std::vector<ReportedDenial> denials = {};  // only without a report
  std::string encode() const;
  static std::optional<ReportFrame> decode(std::string_view frame);
};

}  // namespace cairn::server
