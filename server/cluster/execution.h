// Where a command may run. The protocol of its keyspace decides that, before the router looks at any replica.
#pragma once

#include "consensus/protocol.h"
#include "server/commands/transaction.h"
#include "server/replica/command_call.h"

namespace cairn::server {

enum class Execution : uint8_t {
  kOnLeader,
  kOnAnyReplica,  // on a follower too, if the connection has sent READONLY
};

// Internal commands need what only the leader has, but for transactions that read and watch nothing.
inline bool only_reads_rows(const CommandCall& call) {
  if (call.spec == &kExecReadingCommand) return call.argv.size() > 2 && call.argv[1].empty();
  return (call.spec->flags & kReadOnly) != 0 && call.spec->evaluate != nullptr && call.spec->name.front() != '\x01';
}

inline Execution execution_of(consensus::Protocol protocol, const CommandCall& call) {
  switch (protocol) {
    case consensus::Protocol::kMultiPaxos:
    case consensus::Protocol::kZab:
    case consensus::Protocol::kRaft: return only_reads_rows(call) ? Execution::kOnAnyReplica : Execution::kOnLeader;
  }
  return Execution::kOnLeader;
}

}  // namespace cairn::server
