// Decides whether a script may use the keys behind prefix rules (ScriptCall::follows_rules).
#pragma once

#include "server/commands/rows/level.h"
#include "server/session/connection/key_locator.h"

namespace cairn::server {

// The leader of a `default` with 16 databases cannot tell whether a script's transaction stays in database 0. So it is
// told even without a known rule. Otherwise the script would fail on a node that has not learned of the first rule yet.
// `keyspace` is where the script or its transaction runs.
inline bool lets_scripts_follow_rules(const KeyLocator& places, const ClientState& client, const CommandSink& sink,
                                      KeyspaceId keyspace) {
  return places.follows_prefix_rules() ||
         (has_databases(sink) && is_default(keyspace) && sink.level() >= kDatabaseZeroLevel &&
          client.selected.number == 0 && !client.transaction.uses_other_databases());
}

}  // namespace cairn::server
