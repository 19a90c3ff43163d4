// CAIRN.IMPORT, and the state of a keyspace that is receiving an import (docs/design/backups.md#imports).
#pragma once

#include <array>
#include <map>
#include <optional>
#include <string>
#include <string_view>

#include "server/commands/command.h"

namespace cairn::server {

inline constexpr std::string_view kFollowsImport =
    "READONLY the keyspace follows an import. It takes writes after `cairnd import --switch` or `--abort`, or "
    "after the end of its restore";
inline constexpr std::string_view kOtherImport =
    "TRYAGAIN the keyspace does not follow this import; the command was not applied";

// clang-format off
inline constexpr auto kImportCommands = std::to_array<CommandSpec>({
    {.name = "CAIRN.IMPORT", .arity = -2, .flags = kAdmin | kNoScript | kNeedsRules, .categories = kAclAdmin | kAclSlow | kAclDangerous, .session = SessionCommand::kImport,
     .arguments = "action [arg]...", .summary = "Takes the writes of `cairnd import`, each of them once", .since = "7.0.0",
     .differs = "Not in Redis. [Imports](../design/backups.md#imports)"},
});
// clang-format on

// The id of the import that each keyspace is receiving. The map is stored as one row of the cluster's metadata.
using Imports = std::map<KeyspaceId, std::string>;
std::string encode_imports(const Imports& imports);
Imports decode_imports(std::string_view row);
// The number that stands for an import's id in steps and rows. It is never 0.
uint64_t import_number(std::string_view id);
// A value of RowView::import: the keyspace is receiving an import, but this node cannot be sure which. No import has an
// even number, so all writes are refused.
inline constexpr uint64_t kUnconfirmedImport = 2;
inline constexpr std::string_view kRestoreIdPrefix = "restore:";  // No import of `cairnd import` has such an id.

// This command never runs: EXEC decodes it as its ImportStep.
extern const CommandSpec kImportStepCommand;

// Marks a write as part of an import. It stands before the one command of an EXEC, or before its token.
struct ImportStep {
  // If `offset` is set, this is key_of_slot(), among whose rows the slot's last applied offset is stored.
  std::string_view key;
  uint64_t import = 0;
  uint64_t previous = 0, offset = 0;  // Offset 0: no row notes the command, so it runs as often as it is sent.

  static std::string_view key_of_slot(uint16_t slot);
  std::string encode() const;
  static std::optional<ImportStep> decode(std::string_view command);
};

// Checks the step before its command runs. It answers if the command has run already, or must not run yet. Otherwise it
// records the offset.
std::optional<EvalStatus> take_step(EvalContext& ctx, const ImportStep& step);

// The flush of an import or a restore brings its number, as a word in decimal. Returns 0 if the word is no number.
uint64_t parse_import_number(std::string_view word);
// Evaluates one range's part of a flush. Its arguments are the generation of the range, and perhaps such a number.
EvalStatus evaluate_flush_of_range(EvalContext& ctx, Argv argv);
inline uint64_t import_of_range_flush(Argv argv) { return argv.size() > 2 ? parse_import_number(argv[2]) : 0; }

inline bool bars_writes(const RowView& rows) { return rows.import != 0 && !rows.importing; }

}  // namespace cairn::server
