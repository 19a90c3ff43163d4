// What a backup consists of, and the backups of a store (docs/internals/formats/backups.md).
#pragma once

#include "server/backup/saved_range.h"
#include "server/cluster/cut/cut.h"

namespace cairn::server::backup {

struct Manifest {
  std::string id;
  Cut cut;
  std::vector<SavedRange> ranges;  // a convergent one several times

  uint64_t bytes() const;
  uint64_t bytes_of(RangeId range) const;
  // Of all ranges that were counted. The copy with the most keys stands for a convergent range.
  Census census() const;
  Result<void> write(const Store& store, const std::string& name) const;
  static Result<Manifest> read(const Store& store, const std::string& name);
  static Result<Manifest> find(const Store& store, const std::string& id);  // empty: the newest
  Result<void> check_present(const Store& store) const;                     // all its chunks, by a listing
};

struct Summary {
  std::string id;
  std::string damage = {};  // of its manifest; then only the id is known
  uint64_t wall_ms = 0, bytes = 0, ranges = 0;
  std::vector<std::string> keyspaces = {}, convergent = {};
  std::optional<uint64_t> keys = {};  // none: an earlier version has made the backup
  Census lacking = {};                // only the keys that were unreadable
};
Result<std::vector<Summary>> list_backups(const Store& store);  // the newest first
bool is_backup_id(std::string_view text);

// Removes the chunks that no manifest names, and what jobs have left. Returns the bytes. Requires: no other job runs.
Result<uint64_t> sweep(const Store& store);

}  // namespace cairn::server::backup
