// Makes the core of each protocol.
#include "consensus/multipaxos/multipaxos.h"
#include "consensus/raft/raft.h"
#include "consensus/zab/zab.h"

namespace cairn::consensus {

std::unique_ptr<ReplicatedLog> make_core(Protocol protocol, NodeId self, ReplicaId replica, Incarnation incarnation,
                                         const RaftOptions& options, const LivenessView& liveness, Random& random,
                                         Instant now, RecoveredState recovered) {
  const ReplicaSetup setup{self, replica, incarnation, options, &liveness, &random, now};
  switch (protocol) {
    case Protocol::kQuorum:
    case Protocol::kSites:  // the replica is the only voter of its own log
    case Protocol::kRaft: return std::make_unique<Raft>(setup, std::move(recovered));
    case Protocol::kMultiPaxos: return MultiPaxos::recover(setup, std::move(recovered));
    case Protocol::kZab: return std::make_unique<Zab>(setup, std::move(recovered));
  }
  return nullptr;
}

}  // namespace cairn::consensus
