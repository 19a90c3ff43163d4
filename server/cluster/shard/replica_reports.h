// Tells operators how far the replicas of a range are and what they have done lately, and what the nodes have denied.
// It works only when it is asked.
#pragma once

#include <functional>
#include <map>
#include <optional>
#include <set>

#include "server/cluster/state/shard_part.h"
#include "server/cluster/wire/replica_report.h"

namespace cairn::server {

class DenialLog;
class Ranges;
class Relay;

class ReplicaReports : ShardPart {
 public:
  using Done = std::function<void(RangeReport)>;
  ReplicaReports(const ShardPart& part, const Ranges& ranges, const Relay& relay, const DenialLog& denials)
      : ShardPart(part), ranges_(ranges), relay_(relay), denials_(denials) {}

  std::optional<ReplicaReport> own(RangeId range) const;  // none: no replica of it is here
  // `done` runs once, within a second, and maybe inside this call.
  void gather(RangeId range, Done done);
  void gather_denials(Done done);  // likewise

  void on_request(NodeId from, std::string_view frame);
  void on_report(NodeId from, std::string_view frame);

 private:
  struct Gathering {
    RangeReport found;
    std::set<NodeId> awaited;
    Done done;
  };
  std::set<NodeId> holders(RangeId range) const;
  std::vector<ReportedDenial> own_denials() const;
  void ask(const std::set<NodeId>& nodes, ReportRequestFrame question, Gathering begun);
  void finish(uint64_t request);

  const Ranges& ranges_;
  const Relay& relay_;
  const DenialLog& denials_;
  std::map<uint64_t, Gathering> gatherings_;  // at most one for each connection of the admin API
  uint64_t last_request_ = 0;
};

}  // namespace cairn::server
