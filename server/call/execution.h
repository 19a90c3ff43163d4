// Where a command may run in a keyspace with one leader. The router decides that before it looks at any replica.
#pragma once

#include "server/call/command_call.h"
#include "server/commands/transaction.h"

namespace cairn::server {

enum class Execution : uint8_t {
  kOnLeader,
  kOnAnyReplica,  // On a follower too, if the connection has sent READONLY.
  kInSession,     // On a follower too, if it has all that the connection has seen.
  kAsItIs,        // On a follower too, however old its rows are.
};

// Whether a follower could run the call. Internal commands need what only the leader has, except for transactions that
// only read and watch no key.
inline bool only_reads_rows(const CommandCall& call) {
  if (call.spec == &kExecReadingCommand) return call.argv.size() > 2 && call.argv[1].empty();
  return (call.spec->flags & kReadOnly) != 0 && call.spec->evaluate != nullptr && call.spec->name.front() != '\x01';
}

inline Execution execution_of(const CommandCall& call) {
  if (!only_reads_rows(call)) return Execution::kOnLeader;
  switch (call.target.consistency) {
    case Consistency::kDefault: return Execution::kOnAnyReplica;
    case Consistency::kSession: return Execution::kInSession;
    case Consistency::kOne: return Execution::kAsItIs;
    default: return Execution::kOnLeader;
  }
}

}  // namespace cairn::server
