// The 16 numbered databases that the keyspace `default` has if it is not sharded, and the check for keys that belong to
// another keyspace (docs/using/keyspaces.md).
#pragma once

#include <cstdint>
#include <string_view>

#include "base/key_place.h"
#include "server/commands/key_access.h"
#include "server/resp/error_texts.h"

namespace cairn::sharding {
struct RangeDescriptor;
}

namespace cairn::server {

inline constexpr uint8_t kDatabases = 16;
// The row that maps each numbered database to the keyspace id under which its rows are stored. If it is absent, only
// database 0 has been written, under the id 0.
inline constexpr std::string_view kDatabasesRow =
    "\xff\xff\xff\xff\x03"
    "databases";
inline constexpr std::string_view kFenced =
    "TRYAGAIN a rule gives the prefix of the key to another keyspace just now; the command was not applied";
inline constexpr std::string_view kFlushBesideRule =
    "ERR FLUSHDB cannot be part of a transaction while a prefix rule gives some keys of database 0 to another keyspace";

bool has_databases(const sharding::RangeDescriptor& range);
bool has_databases(const EvalContext& ctx);
// The database number, as SELECT takes it, in which the evaluation runs.
uint32_t selected_database_number(const EvalContext& ctx);

// Switches `ctx` to that database. Requires: has_databases(ctx).
Answered enter_database(EvalContext& ctx, uint8_t database);
// Enters a database by the number that a client has sent. A keyspace without databases takes only its own number.
Answered enter_numbered(EvalContext& ctx, int64_t number, std::string_view command);
// Whether the range's keyspace is being converted, and its successor serves all keys or is about to.
bool has_lost_all_keys(const sharding::RangeDescriptor& range);
// Whether a prefix rule gives the key to another keyspace.
bool is_key_routed_to_other_keyspace(const EvalContext& ctx, std::string_view key);
// Returns the keyspace that stores the key. Only in a transaction across keyspaces is that not `ctx.keyspace`.
inline KeyspaceId keyspace_storing(const EvalContext& ctx, std::string_view key) {
  return ctx.rows.spanned != nullptr ? ctx.rows.spanned->keyspace_of(key) : ctx.keyspace;
}
// Checks a client's command before it runs, also in a script or transaction. The command is refused if a prefix rule
// assigns one of its keys to another keyspace.
Answered admit(EvalContext& ctx, const CommandSpec& spec, Argv argv);
Answered admit_write(EvalContext& ctx, std::string_view key);  // Does what admit() does, for the write of one key.

Answered enter_database_and_check_command(EvalContext& ctx, const CommandSpec& spec, Argv argv, uint8_t database);
// Evaluates a command in the keyspace and slot that `place` names. Every evaluation on a replica begins here.
EvalStatus evaluate_at(KeyPlace place, const CommandSpec& spec, Argv argv, RowView& rows, RespWriter& reply,
                       KeyLookups& lookups);

// The evaluator of SELECT, SWAPDB or FLUSHDB inside a transaction, or null for any other command. It leaves `ctx` in
// the database where later commands run.
EvaluateFn database_command(const CommandSpec& spec);
// Whether the command swaps or flushes databases, also in a transaction. Such commands run one after another, as if
// kDatabasesRow were their key.
bool is_database_swap_or_flush(const CommandSpec& spec, Argv argv);
EvalStatus evaluate_select(EvalContext& ctx, Argv argv);
// Parses the arguments of SWAPDB. Returns the error in Redis' words, or nothing.
std::string_view parse_swapdb_arguments(Argv argv, int64_t databases, uint8_t& first, uint8_t& second);

// Its arguments are keys of one range. It deletes them as FLUSHDB does, which is without keyspace notifications.
extern const CommandSpec kDropKeysCommand;
extern const CommandSpec kSwapDatabasesCommand;  // Its arguments are those of SWAPDB.
// Replies with the number of keys. scripting/keyless_commands.cc counts them.
extern const CommandSpec kCountDatabaseCommand;

}  // namespace cairn::server
