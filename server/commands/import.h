// CAIRN.IMPORT, and the state of a keyspace that is receiving an import (docs/design/backups.md#imports).
#pragma once

#include <array>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "server/commands/command.h"

namespace cairn::server {

inline constexpr std::string_view kFollowsImport =
    "READONLY the keyspace follows an import. It takes writes after `cairnd import --switch` or `--abort`, or "
    "after the end of its restore";
inline constexpr std::string_view kKeyspaceLoading =
    "LOADING a restore or an import is loading the keyspace; the command was not applied";
inline constexpr std::string_view kFenceUnknown =
    "TRYAGAIN this node does not know yet whether the keyspace is loading; the command was not applied";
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
// Values of RowView::import on a node that cannot be sure which import is active. No import has one of these numbers,
// so all writes are refused.
inline constexpr uint64_t kUnconfirmedImport = 2;  // The last import that the node knows of lets clients read.
inline constexpr uint64_t kUnconfirmedLoad = 4;    // That import is a load.
inline constexpr uint64_t kUnknownImport = 6;      // A range has seen a fence that is newer than the node's metadata.

// A load is an import or a restore whose keys are incomplete, so that clients get LOADING. Its number is a multiple of
// four, and that of any other import is odd. Loads exist from kLoadsLevel on.
inline bool is_load(uint64_t import) { return import != 0 && import % 4 == 0; }
inline bool is_unconfirmed(uint64_t import) { return import != 0 && import % 2 == 0 && import <= kUnknownImport; }
inline uint64_t as_unconfirmed(uint64_t import) {
  if (import == 0 || is_unconfirmed(import)) return import;
  return is_load(import) ? kUnconfirmedLoad : kUnconfirmedImport;
}

bool has_load(const Imports& imports);

// An id has these parts, of which only the last is required: `restore:`, `load:`, `undo:`, and a name.
inline constexpr std::string_view kRestoreIdPrefix = "restore:";  // No import of `cairnd import` has such an id.
inline constexpr std::string_view kLoadIdPrefix = "load:";
inline constexpr std::string_view kUndoIdPrefix = "load:undo:";  // The load has failed, and its keys are being removed.
// An import of commands closes a keyspace under such an id before it takes it (docs/design/backups.md#loads). The
// keyspace is read-only then, and an abort leaves its keys alone. So the importer can count them without a race.
inline constexpr std::string_view kClaimIdPrefix = "claim-";
// The import of an RDB file has a name with one of these prefixes. It cannot be resumed, so the cluster aborts it when
// its importer has gone. The second one writes beside existing keys, and so has an undo log.
inline constexpr std::string_view kFileImportPrefix = "rdb-", kMergingImportPrefix = "rdb-merge-";
std::string_view name_in_import_id(std::string_view id);
// Returns the id with which the import goes on when it is aborted. Empty: it just ends.
std::string import_id_after_abort(std::string_view id);
// Returns the row of the imports in which `id` has become `new_id`. With an empty `new_id` the import ends.
std::string rename_import_in_row(std::string_view row, std::string_view id, std::string_view new_id);

// One element of the undo log of an import, which is a list in the lowest database that follows the import. It tells
// what some keys were before the import wrote them.
struct UndoLogPage {
  struct Key {
    std::string name;
    uint64_t expire_ms = 0;
    std::string dump = {};  // As DUMP has returned it. Empty: the key did not exist.
  };
  uint64_t database = 0;
  std::vector<Key> keys = {};

  static std::string key_of_log(std::string_view import_id);
  std::string encode() const;
  static std::optional<UndoLogPage> decode(std::string_view bytes);
};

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
