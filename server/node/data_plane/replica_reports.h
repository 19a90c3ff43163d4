// Collects reports from the nodes for operators: how far the replicas of a range are, what they have done lately,
// which steps a traced command has taken, and which commands the nodes have denied. It does nothing until it is asked.
#pragma once

#include <functional>
#include <memory>
#include <optional>
#include <set>

#include "server/cluster/state/data_plane_part.h"
#include "server/cluster/wire/pending_requests.h"
#include "server/cluster/wire/replica_report.h"
#include "server/coordination/trace/trace_collector.h"

namespace cairn::server {

class DenialLog;
class Ranges;
class Relay;
class SessionHub;

class ReplicaReports : DataPlanePart {
 public:
  using Done = std::function<void(RangeReport)>;
  // It registers its TraceCollector with `hub`.
  ReplicaReports(const DataPlanePart& part, const Ranges& ranges, const Relay& relay, SessionHub& hub);

  std::optional<ReplicaReport> local_report(RangeId range) const;  // None: this node has no replica of the range.
  // Collects the reports of all replicas of the range. `done` runs once, after about a second at most, and maybe inside
  // this call.
  void gather_range_reports(RangeId range, Done done);
  // Collects the ACL LOG of all nodes. `done` runs as in gather_range_reports().
  void gather_acl_log_from_nodes(Done done);

  void answer_report_request(NodeId from, std::string_view frame);
  void collect_peer_report(NodeId from, std::string_view frame);
  void record_traced_entry_announcement(std::string_view frame);
  void expire_requests_and_traces();
  void stop() { traces_.reply_with_partial_traces(); }

 private:
  struct Gathering {
    RangeReport found;
    Done done;
    size_t awaited = 1;  // Each node that has not answered counts, and so does request_reports() until it returns.
    void count_answer_and_finish_if_last();
  };
  std::set<NodeId> nodes_with_replica(RangeId range) const;
  std::vector<ReportedDenial> local_acl_log_entries() const;
  ReplicaReport local_trace_report(TraceId trace) const;
  void request_reports(const std::set<NodeId>& nodes, ReportRequestFrame question, Gathering begun);

  const Ranges& ranges_;
  const Relay& relay_;
  const DenialLog& denials_;
  TraceCollector traces_;
  // The questions that other nodes have not answered yet. Each trace and each connection of the admin API collects at
  // most one report at a time, which bounds their number.
  PendingRequests<std::shared_ptr<Gathering>> pending_{[](NodeId node, const std::shared_ptr<Gathering>& gathering) {
    gathering->found.unreachable.push_back(node);
    gathering->count_answer_and_finish_if_last();
  }};
};

}  // namespace cairn::server
