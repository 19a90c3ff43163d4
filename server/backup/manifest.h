// What a backup consists of (docs/internals/formats/backups.md).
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
  static Result<Manifest> decode(const std::string& name, const Result<std::string>& document);
  static Result<Manifest> read(const Store& store, const std::string& name) { return decode(name, store.get(name)); }
  static Result<Manifest> find(const Store& store, const std::string& id);  // empty: the newest
  // Looks for all its chunks in a listing, and notes in the store that some are missing.
  Result<void> check_present(const Store& store) const;
};

bool is_backup_id(std::string_view text);
bool is_older_backup(std::string_view id, std::string_view other_id);
bool is_own_name(std::string_view name);  // Other names in the folders of a store are somebody else's.

}  // namespace cairn::server::backup
