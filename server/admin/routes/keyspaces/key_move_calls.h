// Moves keys into another keyspace or number, or converts a keyspace, and says beforehand what that will change.
#pragma once

#include "server/admin/admin_api.h"

namespace cairn::server {

struct KeyspaceRecord;

enum class KeyMoveKind : uint8_t { kPrefixMove, kConversion, kHandover };

// Answers 202 with the job, or for a dry run 200 with the consequences. `body` may have `max_pause_ms`.
void begin_key_move(const AdminSources& sources, const KeyspaceRecord& wanted, KeyMoveKind kind,
                    const nlohmann::json& body, bool dry_run, const AdminDone& done);
// The same for the `prefixes` of `body`, which move into an existing keyspace.
void begin_handover(const AdminSources& sources, const std::string& keyspace, const nlohmann::json& body, bool dry_run,
                    const AdminDone& done);
// Moves all keys to another database number, which needs no job. Answers 200 with the consequences.
void renumber_keyspace(const AdminSources& sources, const std::string& keyspace, const nlohmann::json& body,
                       bool dry_run, const AdminDone& done);
// Confirms the prefix rules from before level 34 that lead into the keyspace.
void confirm_prefixes(const AdminSources& sources, const std::string& keyspace, bool dry_run, const AdminDone& done);

}  // namespace cairn::server
