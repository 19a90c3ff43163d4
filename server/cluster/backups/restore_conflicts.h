// What clients and operators may have made since a backup, and what stands in the way of its restore
// (docs/design/backups.md#the-backup-job). `saved` is the directory of the backup, and `live` that of the cluster.
// Pure.
#pragma once

#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "server/cluster/backups/backup_job.h"

namespace cairn::server {

class Directory;

// Returns the stand-in of the saved keyspace `id`: the keyspace that the cluster has made by itself when a client used
// the number of `id` after its deletion. There is none if the cluster has a keyspace with the saved name.
std::optional<KeyspaceId> auto_created_replacement_of(const Directory& saved, KeyspaceId id, const Directory& live);

// Returns the keyspace that gets the keys with this prefix by the active rules.
KeyspaceId keyspace_of_prefix(const Directory& live, std::string_view prefix);

// Returns the keyspace that a client gets with SELECT, if it exists.
std::optional<KeyspaceId> keyspace_of_database(const Directory& live, uint64_t database);
// Returns the keyspace to which the active rules send a key of a client that has selected `selected`.
KeyspaceId keyspace_of_key(const Directory& live, KeyspaceId selected, std::string_view key);

// A rule of the cluster that the backup lacks.
struct LaterRule {
  std::string prefix;
  std::string taker;  // The name of the keyspace that has the rule. Empty: the target has given up the prefix.
};
// Returns the rules that take keys from `target`, and did not take them from the saved keyspace `id`. A restore of `id`
// into `target` cannot write a key with such a prefix.
std::vector<LaterRule> prefix_rules_added_since_backup(const Directory& saved, KeyspaceId id, const Directory& live,
                                                       KeyspaceId target);

// Returns a prefix whose keys a move may have brought into `target` since the backup, which has them in another
// keyspace than `id`. Replacing only `target` would lose them.
std::optional<std::string> prefix_moved_in_since_backup(const Directory& saved, KeyspaceId id, const Directory& live,
                                                        KeyspaceId target);

// Returns those of the `fenced` databases whose present keys the restore `job` must save in full. It leaves out the
// eventually consistent keyspaces that the restore has just created.
std::vector<uint64_t> databases_to_save_in_full(const BackupJob& job, std::vector<uint64_t> fenced,
                                                const Directory& directory);

}  // namespace cairn::server
