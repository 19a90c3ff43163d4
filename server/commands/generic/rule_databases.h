// How prefix rules concern MOVE, COPY and SELECT, which name a database by its number. A keyspace behind a rule has a
// number of its own, while its clients are in database 0. Pure.
#pragma once

#include <algorithm>
#include <memory>
#include <string_view>

#include "server/commands/databases.h"
#include "server/commands/key_access.h"
#include "server/commands/keyspaces/database_zero.h"
#include "server/commands/messages/subscriber_counts.h"

namespace cairn::server {

// Whether a prefix rule makes this key of the keyspace a key of database 0 too.
inline bool is_behind_rule(const EvalContext& ctx, std::string_view key) {
  return !is_default(ctx.keyspace) && ctx.rows.spanned == nullptr && ctx.rows.audience != nullptr &&
         ctx.rows.audience->database_zero()->keyspace_of(key) == ctx.keyspace;
}

// Whether a client can name this key only after a SELECT of the keyspace's own number.
inline bool is_own_key_of_keyspace(const EvalContext& ctx, std::string_view key) {
  return !is_default(ctx.keyspace) && ctx.rows.spanned == nullptr && ctx.rows.audience != nullptr &&
         ctx.rows.level >= kDatabaseZeroLevel && !ctx.rows.audience->database_zero()->shows(ctx.keyspace, key);
}

// Whether the command could reach this database if there were no prefix rules. The rest of its transaction counts on
// that, and so must not take effect either.
inline bool is_cut_off_by_rule(const EvalContext& ctx, int64_t database) {
  if (database < 0 || database >= kDatabases || database == selected_database_number(ctx) || has_databases(ctx))
    return false;
  if (ctx.rows.spanned != nullptr) return ctx.rows.spanned->database().has_other_databases;
  if (ctx.rows.audience == nullptr) return false;
  const std::shared_ptr<const DatabaseZero> rules = ctx.rows.audience->database_zero();
  return rules->has_other_databases &&
         std::ranges::contains(rules->routes, ctx.keyspace, &DatabaseZero::Route::keyspace);
}

}  // namespace cairn::server
