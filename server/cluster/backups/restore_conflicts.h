// What clients and operators may have made since a backup, and what stands in the way of its restore
// (docs/design/backups.md#the-backup-job). `saved` is the directory of the backup, and `live` that of the cluster.
// Pure.
#pragma once

#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "server/cluster/state/directory.h"

namespace cairn::server {

// Returns the stand-in of the saved keyspace `id`: the keyspace that the cluster has made by itself when a client used
// the number of `id` after its deletion. There is none if the cluster has a keyspace with the saved name.
std::optional<KeyspaceId> auto_created_replacement_of(const Directory& saved, KeyspaceId id, const Directory& live);

// Returns the keyspace that gets the keys with this prefix by the active rules.
KeyspaceId keyspace_of_prefix(const Directory& live, std::string_view prefix);

// A rule of the cluster that the backup lacks.
struct LaterRule {
  std::string prefix;
  std::string taker;  // The name of the keyspace that has the rule.
};
// Returns the rules that take keys from `target`, and did not take them from the saved keyspace `id`. A restore of `id`
// into `target` cannot write a key with such a prefix.
std::vector<LaterRule> prefix_rules_added_since_backup(const Directory& saved, KeyspaceId id, const Directory& live,
                                                       KeyspaceId target);

}  // namespace cairn::server
