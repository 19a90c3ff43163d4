// What the censuses of all tablets of a store have in common.
#pragma once

#include <memory>
#include <string>

#include "base/result.h"
#include "storage/census/due_shares.h"
#include "storage/census/row_sums.h"
#include "storage/census/scan_turns.h"

namespace cairn::storage {

class StoreImpl;
class TabletStore;

// Thread safety: the loop. Ownership: the store's.
class StoreCensus {
 public:
  explicit StoreCensus(StoreImpl& store);
  static StoreCensus* of(TabletStore& store);  // Null: the store is of another kind.

  // A tablet may outlive its store, so it shares the ownership.
  const std::shared_ptr<DueShares>& due_shares() const { return due_shares_; }
  ScanTurns& scan_turns() { return scan_turns_; }

  // Returns the sums that the last life of the store has saved. Requires: the manifest is open.
  Result<StoredSums> load_sums(const std::string& manifest_dir);
  void save_sums();  // Some tablet knows another number of rows. The file is written a moment later.
  // For an owner that stops, and calls this until it returns true: the file then fits the flushes that were begun.
  bool save_sums_now();
  // The sum of a tablet's SSTables is not known while their rows are looked up.
  void lookup_begun() { ++lookups_; }
  void lookup_ended() { --lookups_; }

 private:
  void write_sums();

  StoreImpl& store_;
  std::shared_ptr<DueShares> due_shares_;
  ScanTurns scan_turns_;
  std::string sums_path_;
  size_t lookups_ = 0;
  bool is_stale_ = false;  // A sum has changed since the last write of the file began.
  bool is_armed_ = false, is_writing_ = false;
};

}  // namespace cairn::storage
