// The table of the commands that take a value of several types, such as DUMP, MOVE, OBJECT and SORT.
#pragma once

#include <array>

#include "server/commands/collection/call.h"

namespace cairn::server {

void run_dump(Call& call);
EvalStatus evaluate_move(EvalContext& ctx, Argv argv);
void run_object(Call& call);
void run_restore(Call& call);
void run_sort(Call& call);
void run_sort_ro(Call& call);

// clang-format off
inline constexpr auto kValueCommands = std::to_array<CommandSpec>({
    {.name = "DUMP", .arity = 2, .flags = kReadOnly, .first_key = 1, .last_key = 1, .step = 1,
     .categories = kAclKeyspace | kAclRead | kAclSlow, .place = CommandPlace::kRange, .evaluate = &with_call<run_dump>,
     .tips = "nondeterministic_output", .key_flags = "RO access", .arguments = "key:key",
     .summary = "The value of a key in the format of Redis", .since = "2.6.0",
     .differs = "Writes plain encodings, and compresses only bitmaps above 32 MiB"},
    {.name = "MOVE", .arity = 3, .flags = kWrite | kFast | kMovesToDatabase, .first_key = 1, .last_key = 1, .step = 1, .cost = Cost::kValue,
     .categories = kAclKeyspace | kAclWrite | kAclFast, .place = CommandPlace::kRange, .evaluate = &evaluate_move,
     .key_flags = "RW access update", .arguments = "key:key db:int",
     .summary = "Moves a key to another database", .since = "1.0.0",
     .differs = "Needs [databases](../using/keyspaces.md#databases)"},
    {.name = "OBJECT", .arity = -2, .flags = kReadOnly | kKeepsIdle, .first_key = 2, .last_key = 2, .step = 1,
     .categories = kAclSlow, .place = CommandPlace::kRange, .evaluate = &with_call<run_object>,
     .session = SessionCommand::kContainer, .summary = "Facts about the value of a key", .since = "2.2.3"},
    {.name = "RESTORE", .arity = -4, .flags = kWrite | kDenyOom | kRestoresUse, .first_key = 1, .last_key = 1, .step = 1,
     .categories = kAclKeyspace | kAclWrite | kAclSlow | kAclDangerous, .place = CommandPlace::kRange,
     .evaluate = &with_call<run_restore>, .key_flags = "OW update",
     .arguments = "key:key ttl:int serialized-value [REPLACE@3.0.0] [ABSTTL@5.0.0] [IDLETIME seconds:int@5.0.0] [FREQ"
                  " frequency:int@5.0.0]",
     .summary = "Makes a key from what DUMP gave", .since = "2.6.0"},
    {.name = "SORT", .arity = -2, .flags = kWrite | kDenyOom, .first_key = 1, .last_key = 1, .step = 1,
     .movable_keys = {MovableKeys::Kind::kSort, 2}, .cost = Cost::kValue,
     .categories = kAclWrite | kAclSet | kAclSortedSet | kAclList | kAclSlow | kAclDangerous,
     .place = CommandPlace::kRange, .evaluate = &with_call<run_sort>, .key_flags = "RO access|RO access|OW update",
     .arguments = "key:key [BY pattern:pattern1] [LIMIT offset_count={offset:int count:int}] [GET pattern:pattern1]...!"
                  " [order=(ASC|DESC)] [sorting='ALPHA'] [STORE destination:key2]",
     .summary = "Sorts a collection, and answers or stores the result", .since = "1.0.0"},
    {.name = "SORT_RO", .arity = -2, .flags = kReadOnly, .first_key = 1, .last_key = 1, .step = 1,
     .movable_keys = {MovableKeys::Kind::kSort, 2}, .cost = Cost::kValue,
     .categories = kAclRead | kAclSet | kAclSortedSet | kAclList | kAclSlow | kAclDangerous,
     .place = CommandPlace::kRange, .evaluate = &with_call<run_sort_ro>, .key_flags = "RO access|RO access",
     .arguments = "key:key [BY pattern:pattern1] [LIMIT offset_count={offset:int count:int}] [GET pattern:pattern1]...!"
                  " [order=(ASC|DESC)] [sorting='ALPHA']",
     .summary = "The elements of a collection, sorted", .since = "7.0.0"},
});

inline constexpr auto kMigrationCommands = std::to_array<CommandSpec>({
    {.name = "RESTORE-ASKING", .arity = -4, .flags = kWrite | kDenyOom | kAsking | kRestoresUse, .first_key = 1, .last_key = 1,
     .step = 1, .categories = kAclKeyspace | kAclWrite | kAclSlow | kAclDangerous, .place = CommandPlace::kRange,
     .evaluate = &with_call<run_restore>, .key_flags = "OW update",
     .arguments = "key:key ttl:int serialized-value [REPLACE@3.0.0] [ABSTTL@5.0.0] [IDLETIME seconds:int@5.0.0] [FREQ"
                  " frequency:int@5.0.0]",
     .summary = "The same as RESTORE; MIGRATE of a Redis Cluster sends it", .since = "3.0.0"},
});
// clang-format on

}  // namespace cairn::server
