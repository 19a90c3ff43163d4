// How the prefix rules change when keys move between two existing keyspaces
// (docs/design/key-moves.md#into-an-existing-keyspace). Pure.
#pragma once

#include <map>
#include <span>
#include <string>

#include "base/result.h"
#include "base/types.h"

namespace cairn::server {

class Directory;
struct KeyspaceRecord;

// Returns the keyspace that has the keys with these sorted prefixes, or the reason why `target` cannot take them.
Result<KeyspaceId> source_of_handover(const Directory& directory, std::span<const std::string> prefixes,
                                      KeyspaceId target);

// Returns the keyspaces whose rules change. Requires: source_of_handover() has returned `source`.
std::map<KeyspaceId, KeyspaceRecord> keyspaces_after_handover(const Directory& directory,
                                                              std::span<const std::string> prefixes, KeyspaceId source,
                                                              KeyspaceId target);

}  // namespace cairn::server
