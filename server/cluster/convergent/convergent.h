// The keyspaces of a shard that have no single leader: `quorum` and `sites` (docs/using/convergent.md). The rest of the
// node knows only this class of the folder.
#pragma once

#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "server/cluster/convergent/host.h"
#include "server/cluster/wire/health_report.h"
#include "server/cluster/wire/transport.h"

namespace cairn::sharding {
struct RangeDescriptor;
}  // namespace cairn::sharding

namespace cairn::server {

class RowSteps;

// Thread safety: on the range loop.
class Convergent {
 public:
  Convergent(const ShardPart& part, ConvergentHost& host);
  Convergent(const Convergent&) = delete;
  Convergent& operator=(const Convergent&) = delete;
  ~Convergent();

  // ---- replicas ----
  void add(Replica& replica, bool born_filled);  // true: it is one of the first replicas of its range
  void forget(RangeId range);                    // after Replica::abandon()
  bool keeps(RangeId range);                     // of a replica that has left: it has writes to hand over first
  RowSteps& row_steps();
  void step_done(uint64_t step, std::string_view reply);

  // ---- commands ----
  // Of a command of this node's clients. May change its consistency. Returns the error that refuses it, or nothing.
  std::string admit(CommandCall& call, RangeId range);
  // The node that runs them: this one where it can. 0: none is reached.
  NodeId origin(RangeId range);
  bool is_behind(const CommandCall& call) const;  // it must run here, to keep the order of its connection
  bool coordinates(RangeId range);                // commands of other nodes may run here
  NodeId origin_after_this(RangeId range);        // where they go if not
  void refused(RangeId range, NodeId other);      // by its origin, which has named another one
  // Requires coordinates(). False: the replica here answers it by itself. Otherwise the reply is delivered.
  bool execute(const CommandCall& call, RangeId range);
  void session_closed(uint64_t session);

  // ---- the node ----
  void on_frame(const PeerIdentity& from, std::string_view frame);
  void end_turn();
  void tick(Instant now);
  void liveness_changed(NodeId peer, bool met);
  void peer_lost(NodeId peer);
  void stop();
  bool owes_peers() const;

  bool has_carried_out(const sharding::RangeDescriptor& row);
  std::vector<HealthReport::Copy> copies(RangeId range);  // as they look from here
  std::optional<uint64_t> digest(RangeId range);          // of the rows here; none: they are not all known
  const ConvergentMetrics& metrics() const;
  uint64_t hint_bytes() const;  // noted and stored

 private:
  class Parts;
  std::unique_ptr<Parts> parts_;
};

}  // namespace cairn::server
