// Begins the job that moves keys into a new keyspace or converts a keyspace, and says beforehand what it will change.
#pragma once

#include "server/admin/admin_api.h"

namespace cairn::server {

class NodeAdmin;
struct KeyspaceRecord;

enum class KeyMoveKind : uint8_t { kPrefixMove, kConversion, kRuleRemoval };

// Lists the first few users with a selector that allows the database `allowed`, but not `denied`. Empty: there is none.
std::string names_of_users_with_only(const NodeAdmin& node, uint32_t allowed, uint32_t denied);

// Answers 202 with the job, or for a dry run 200 with the consequences. `body` may have `max_pause_ms`.
void begin_key_move(const AdminSources& sources, const KeyspaceRecord& wanted, KeyMoveKind kind,
                    const nlohmann::json& body, bool dry_run, const AdminDone& done);

}  // namespace cairn::server
