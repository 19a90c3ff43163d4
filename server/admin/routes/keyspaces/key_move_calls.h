// Begins the job that moves keys into a new keyspace or converts a keyspace, and says beforehand what it will change.
#pragma once

#include "server/admin/admin_api.h"

namespace cairn::server {

struct KeyspaceRecord;

enum class KeyMoveKind : uint8_t { kPrefixMove, kConversion, kRuleRemoval };

// Answers 202 with the job, or for a dry run 200 with the consequences. `body` may have `max_pause_ms`.
void begin_key_move(const AdminSources& sources, const KeyspaceRecord& wanted, KeyMoveKind kind,
                    const nlohmann::json& body, bool dry_run, const AdminDone& done);

}  // namespace cairn::server
