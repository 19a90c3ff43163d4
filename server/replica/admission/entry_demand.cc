#include "server/replica/admission/entry_demand.h"

#include "server/call/convergent_row_steps.h"
#include "server/commands/eviction.h"
#include "server/commands/generic/spare_cursors.h"
#include "server/commands/index/maintenance_step.h"
#include "server/commands/inner_commands.h"
#include "storage/rows/write_batch.h"

namespace cairn::server {
namespace {
// The pass that removes a dropped index also overwrites the rows that hold its progress, and they do not count.
bool stores_rows(const CommandSpec& spec, std::string_view operations) {
  storage::BatchReader reader(operations);
  for (storage::Op op; reader.next(op);) {
    if (op.kind == storage::OpKind::kPut && !(&spec == &indexing::kIndexPassCommand && indexing::is_head_row(op.key)))
      return true;
  }
  return false;
}

// RENAME and MOVE leave the amount of data as it is, so `maxmemory` allows them. But they write the value again. So may
// a transaction that carries them.
bool copies_data(const CommandSpec& spec, const EntryEffects& effects) {
  constexpr size_t kSmallEntryBytesMax = 4U << 10;
  const bool may_copy =
      (spec.flags & kCarriesTransaction) != 0 || spec.name.starts_with("RENAME") || spec.name == "MOVE";
  return may_copy && effects.took_room &&
         (effects.staged_bytes != 0 || effects.operations.size() > kSmallEntryBytesMax);
}

// Deletions also store rows, such as the new length of a collection. So the command has to tell whether it adds data.
EntryDemand::Kind kind_of(const CommandCall& call, const EntryEffects& effects) {
  const CommandSpec& spec = *call.spec;
  if ((spec.flags & kDenyOom) == 0)
    return copies_data(spec, effects) ? EntryDemand::Kind::kAdds : EntryDemand::Kind::kDeletes;
  if (effects.staged_bytes == 0 && !stores_rows(spec, effects.operations)) return EntryDemand::Kind::kDeletes;
  if ((spec.flags & kRunsScripts) != 0)
    return effects.took_room ? EntryDemand::Kind::kFinishes : EntryDemand::Kind::kDeletes;
  const bool is_spare_cursor =
      call.place.keyspace == kCursorKeyspace && call.argv.size() > 1 && call.argv[1].starts_with(kSpareCursorPrefix);
  const bool adds = !is_spare_cursor && (is_internal(spec.name) || takes_room(spec, call.argv));
  return adds ? EntryDemand::Kind::kAdds : EntryDemand::Kind::kDeletes;
}
}  // namespace

EntryDemand demand_of(const CommandCall& call, const EntryEffects& effects) {
  const EntryDemand::Kind kind = kind_of(call, effects);
  const bool stages = effects.staged_bytes != 0 && kind != EntryDemand::Kind::kDeletes;
  return {stages ? EntryDemand::Kind::kStages : kind, stored_bytes_of(call, effects)};
}

// A read must work even if it deletes expired keys, and a transaction must end once it is decided. A step of an
// eventually consistent range cannot be undone, so ConvergentReplica asks before it edits a row.
bool is_always_admitted(const CommandSpec& spec) {
  return (spec.flags & kWrite) == 0 || spec.step_kind == StepKind::kResolve || spec.step_kind == StepKind::kForget ||
         &spec == &kExpireDueCommand || &spec == &kWritingStepCommand || &spec == &kFreeingStepCommand;
}

}  // namespace cairn::server
