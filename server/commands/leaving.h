// Commands that a leader sends back, to be run again as a transaction across ranges
// (docs/design/transactions.md). That happens to a script that meets a key of another slot, and to a
// write that brings a new term for a global index; neither has changed anything by then. It also happens to a command
// that was sent to the only range of a keyspace, if that range has split since.
#pragma once

#include <string>
#include <string_view>

#include "server/commands/command.h"
#include "server/commands/once.h"

namespace cairn::server {

// The first byte of the reply that sends a command back. No RESP reply begins so. The identity of a script (u64)
// follows. The leader adds keyspace (u32), consistency (u8), protocol (u8) and the words of the call, which may be an
// EXEC. So the node of the connection need not keep them.
inline constexpr char kLeavesSlot = 'L';
inline bool leaves_slot(std::string_view reply) { return reply.starts_with(kLeavesSlot); }
inline void write_leaving(std::string& reply, uint64_t script = 0) {
  reply.push_back(kLeavesSlot);
  put_u64(reply, script);
}

// Whether this is a client's write that runs as a whole on one range, and so may create a hash. That includes EXEC and
// scripts, but no blocking command.
inline bool writes_for_client(const CommandSpec& spec) {
  const bool whole = is_internal(spec.name) ? is_exec(spec) || (spec.flags & kRunsScripts) != 0
                                            : spec.place == CommandPlace::kRange && (spec.flags & kBlocking) == 0;
  return whole && (spec.flags & kWrite) != 0;
}
// Whether this is a client's command, EXEC or script that a coordinator can run in place of a leader.
inline bool can_run_as_transaction(const CommandSpec& spec) {
  if (!is_internal(spec.name)) return spec.place == CommandPlace::kRange || spec.place == CommandPlace::kScatter;
  return is_exec(spec) || &spec == &kSettleForUserCommand ||
         ((spec.flags & kRunsScripts) != 0 && spec.movable_keys.kind == MovableKeys::Kind::kCounted);
}
inline bool may_leave(const CommandSpec& spec) { return (spec.flags & kRunsScripts) != 0 || writes_for_client(spec); }

}  // namespace cairn::server
