// Answers CAIRN.TRACE on the client's node. Once the command has its reply, it asks the nodes that the steps name for
// their own steps, until nothing more is under way.
#pragma once

#include <functional>
#include <map>
#include <set>

#include "server/call/trace/tracer.h"
#include "server/cluster/state/data_plane_part.h"
#include "server/coordination/trace/trace_merge.h"

namespace cairn::server {

// Thread safety: on the range loop.
class TraceCollector final : public Tracer, DataPlanePart {
 public:
  // Followers apply an entry, and a transaction cleans up, after the reply. Such steps are awaited for this long.
  static constexpr Duration kSettleMax = 250 * kMillisecond;

  struct Host {
    std::function<ReplicaReport(TraceId)> own_part;
    // Asks other nodes for their parts. The callback runs once, maybe inside the call.
    std::function<void(TraceId, const std::set<NodeId>&, std::function<void(RangeReport)>)> ask;
    std::function<bool(uint64_t session)> is_connected;
  };
  TraceCollector(const DataPlanePart& part, Host host) : DataPlanePart(part), host_(std::move(host)) {}

  TraceId begin_trace(uint64_t session) override;
  void collect_trace_and_reply(TraceId trace, std::string reply, int proto,
                               std::function<void(std::string_view)> done) override;
  void cancel(TraceId trace) override;
  void cancel_traces_of_closed_clients();  // Ends the traces whose clients are gone.
  void reply_with_partial_traces();        // Answers at once, with the steps that are known.

 private:
  struct Open {
    uint64_t session = 0;
    std::string reply = {};
    int proto = 2;
    std::function<void(std::string_view)> done = {};  // It is empty until the command has its reply.
    Instant answered_at = 0;
    uint32_t rounds = 0;
    TraceParts parts = {};
    std::set<NodeId> silent = {};  // These nodes have not answered, and are not asked again.
  };
  void request_trace_parts(TraceId trace);
  void store_reports_then_reply_or_poll(TraceId trace, Instant asked_at, RangeReport found);
  std::set<NodeId> nodes_to_ask(const Open& open) const;
  void reply_with_merged_trace(TraceId trace);

  Host host_;
  std::map<TraceId, Open> open_;
};

}  // namespace cairn::server
