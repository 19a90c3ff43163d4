// What a backup consists of (docs/internals/formats/backups.md).
#pragma once

#include "server/backup/saved_range.h"
#include "server/cluster/backups/retention.h"
#include "server/coordination/cut/cut.h"

namespace cairn::server::backup {

// Describes one backup: the cluster-wide snapshot (cut) that it holds, and the files and chunks of each range.
struct Manifest {
  std::string id;
  Cut cut;
  std::vector<SavedRange> ranges;  // A convergent range appears once for each of its copies.
  RetentionNotes notes = {};

  uint64_t total_bytes() const;
  uint64_t bytes_of_range(RangeId range) const;
  // Returns the sum of the censuses (key counts and digests) of all ranges. For a convergent range it takes the copy
  // with the most unreadable keys, and among equals the one with the most keys.
  Census total_key_counts_and_digests() const;
  KeysByDatabase key_counts_by_database() const;     // Returns the counts of the census, or else those of the notes.
  std::vector<KeyspaceId> flawed_keyspaces() const;  // Returns those with gaps or unreadable keys.
  Result<void> write(const Store& store, const std::string& name) const;
  static Result<Manifest> decode(const std::string& name, const Result<std::string>& document);
  static Result<Manifest> read(const Store& store, const std::string& name) { return decode(name, store.get(name)); }
  // Reads the manifest of the backup `id`, or of the latest one if `id` is empty (see is_skipped_by_latest()).
  static Result<Manifest> read_by_id_or_latest(const Store& store, const std::string& id);
  // Fails unless the store lists every chunk of this backup with the right size. A missing chunk is noted in the store
  // as damaged.
  Result<void> check_chunks_present(const Store& store) const;
};

bool is_backup_id(std::string_view text);
bool is_older_backup(std::string_view id, std::string_view other_id);

}  // namespace cairn::server::backup
