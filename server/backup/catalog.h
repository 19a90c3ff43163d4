// The backups of a store (docs/internals/formats/backups.md).
#pragma once

#include "server/backup/manifest.h"

namespace cairn::server::backup {

struct Summary {
  std::string id;
  uint64_t manifest_bytes = 0;  // as the store lists it
  uint64_t wall_ms = 0, bytes = 0, ranges = 0;
  std::vector<std::string> keyspaces = {}, convergent = {};
  std::optional<uint64_t> keys = {};  // none: an earlier version has made the backup
  Census lacking = {};                // only the keys that were unreadable

  // The catalog does not keep these two.
  std::string manifest_damage = {};  // If there is any, only the id is known.
  std::string chunk_damage = {};     // as far as the store has notes of it

  std::string damage() const;  // all that is known to be wrong; empty: nothing
};

// The newest first. It reads the manifests that the catalog lacks, or all of them while the store has notes of damage.
Result<std::vector<Summary>> list_backups(const Store& store);
// The catalog only saves readings, so it may be absent, old or damaged.
Result<void> write_catalog(const Store& store, std::vector<Summary> backups);

// Removes the chunks that no manifest names, and what jobs have left. Returns the bytes. Requires: no other job runs.
Result<uint64_t> sweep(const Store& store);

}  // namespace cairn::server::backup
