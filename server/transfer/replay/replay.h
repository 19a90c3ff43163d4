// Writes the keys of a source, and then its commands, into keyspaces that are assigned to the import.
#pragma once

#include <bitset>

#include "server/transfer/import_survey.h"
#include "server/transfer/replay/code_replay.h"
#include "server/transfer/replay/import_progress.h"
#include "server/transfer/replay/omission.h"
#include "server/transfer/replay_action.h"
#include "sharding/slot.h"

namespace cairn::server::transfer {

using Slots = std::bitset<sharding::kSlots>;
inline constexpr std::string_view kSlotHasMoved =
    "a slot of the source is changing its shard. Run the import again when the resharding is over";

// The second pass of an import with commands. It numbers the writes in the order in which it takes them, and
// ImportProgress skips those that are applied already. So an import that resumes must either feed it the source from
// the beginning, or give the positions itself through replay_command().
class Replay final : public Sink {
 public:
  // The commands keep `left_out` current. `slots` are those that the source may write.
  // The cluster has refused the writes in `refused` before, so their keys are left out.
  Replay(Target& target, ImportProgress& following, const Plan& plan, LeftOutKeys& left_out, CodeReplay& code,
         const Slots& slots = Slots().set(), std::set<WriteId> refused = {})
      : target_(target),
        following_(following),
        plan_(plan),
        left_out_(left_out),
        code_(code),
        slots_(slots),
        refused_(std::move(refused)) {}

  Result<void> take_key_piece(const Piece& piece) override;
  Result<void> take_definition(const Command& definition) override;
  // Takes a command of a file. It ignores those beyond the number that the first pass has seen, and FUNCTION commands,
  // whose result is in Plan::libraries.
  Result<void> take_command(const Command& command) override;
  size_t command_bytes_max() const override { return plan_.command_bytes; }
  Result<void> replay_command(const Command& command, const ReplayAction& replay_action, uint64_t position);

 private:
  using What = std::function<std::string()>;
  using Place = std::pair<uint16_t, uint64_t>;  // A slot, and the number of its keyspace in the cluster.
  Result<Place> place_of(uint64_t database, std::string_view key);
  Result<void> send_write_at_position(uint64_t database, std::string_view key, uint64_t position,
                                      std::span<const std::string> words, What what);
  Result<void> replay_write_command(uint64_t database, const CommandSpec& spec, Words words, uint64_t position,
                                    const What& what);
  std::string unsupported_reason(const CommandSpec& spec, const Words& words, uint64_t position,
                                 std::string_view key) const;
  Result<void> write_split_by_slot(const Command& command, const ReplayAction& replay_action, uint64_t position,
                                   const What& what);
  Result<void> move_or_copy_across_keyspaces(const Command& command, const ReplayAction& replay_action,
                                             uint64_t position, const What& what);
  Result<void> replay_compaction_rule_command(const Command& command, const CommandSpec& spec, uint64_t position,
                                              const What& what);
  Result<void> replay_index_command(const Command& command, uint64_t position);
  uint64_t& target_database_of(uint64_t database);

  Target& target_;
  ImportProgress& following_;
  const Plan& plan_;
  LeftOutKeys& left_out_;
  CodeReplay& code_;
  const Slots slots_;
  const std::set<WriteId> refused_;
  // Maps each database of the source to its database in the cluster, after the SWAPDBs so far.
  std::map<uint64_t, uint64_t> places_;
  uint64_t position_ = ImportProgress::kFirstPosition, commands_ = 0;
};

}  // namespace cairn::server::transfer
