// Tells what the effects of a command demand of the disks, for admit_entry(). Pure.
#pragma once

#include "server/call/command_call.h"
#include "server/replica/admission/disk_room.h"

namespace cairn::server {

// An intent is stored twice: as one row, and as its effects when the transaction commits.
inline uint64_t stored_bytes_of(const CommandCall& call, const EntryEffects& effects) {
  return (effects.operations.size() + effects.staged_bytes) * (call.spec->step_kind == StepKind::kPrepare ? 2 : 1);
}
EntryDemand demand_of(const CommandCall& call, const EntryEffects& effects);
// Whether the effects of the command enter the log however full the disks are.
bool is_always_admitted(const CommandSpec& spec);

}  // namespace cairn::server
