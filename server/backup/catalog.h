// The backups of a store (docs/internals/formats/backups.md).
#pragma once

#include "server/backup/manifest.h"

namespace cairn::server::backup {

// What a listing shows about one backup.
struct Summary {
  std::string id;
  // The size of the manifest in the store's listing. It tells whether a cached summary is still current.
  uint64_t manifest_bytes = 0;
  uint64_t wall_ms = 0, bytes = 0, ranges = 0;
  std::vector<std::string> keyspaces = {}, convergent = {};
  // The number of keys. It is unknown for a backup that an earlier version has made.
  std::optional<uint64_t> keys = {};
  Census lacking = {};  // The keys that could not be read when the backup was made.
  RetentionNotes notes = {};
  std::vector<KeyspaceGap> gaps = {};

  // The store's catalog does not save the two descriptions of damage.
  std::string manifest_damage = {};  // Why the manifest cannot be read, or empty. If it cannot, only the id is known.
  std::string chunk_damage = {};     // Names a chunk of this backup that the store has noted as damaged, or is empty.

  // Describes all that is known to be wrong with the backup, or returns an empty string.
  std::string describe_corruption() const;
  bool is_skipped() const { return is_skipped_by_latest(notes, keys.value_or(1)); }
  RetainedBackup retained() const;
};

// Returns the backups of a store, the newest first. It reads the manifests that the catalog lacks, or all manifests
// while the store has notes of damage.
Result<std::vector<Summary>> list_backups(const Store& store);
// The catalog is only a cache of the manifests' summaries, so it may be absent, old or damaged.
Result<void> write_cached_backup_summaries(const Store& store, std::vector<Summary> backups);

// Returns the newest backup other than `id` that has a readable manifest, if any. Its retention notes omit key losses
// whose backups no longer exist.
Result<std::optional<Manifest>> read_newest_other_manifest(const Store& store, const std::string& id);

// Removes the partial manifests that nodes exchange through the store during a backup. Requires: no other job runs.
Result<void> remove_partial_manifests(const Store& store);
// Removes the chunks that no manifest names, and what earlier backup jobs have left in the store. Returns the number of
// bytes freed. Requires: no other job runs.
Result<uint64_t> remove_unreferenced_objects(const Store& store);

}  // namespace cairn::server::backup
