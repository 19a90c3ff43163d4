// The state that all TabletCensus objects of a store share: expiry index memory, the scan queue and saved row counts.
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

// Thread safety: event loop only. Ownership: the store's.
class StoreCensus {
 public:
  explicit StoreCensus(StoreImpl& store);
  static StoreCensus* of(TabletStore& store);  // Null: the store is of another kind.

  // A tablet may outlive its store, so it shares the ownership.
  const std::shared_ptr<DueShares>& due_shares() const { return due_shares_; }
  ScanTurns& scan_turns() { return scan_turns_; }

  // Returns the row counts saved before the last shutdown or crash. Requires: the manifest is open.
  Result<StoredSums> load_saved_row_counts(const std::string& manifest_dir);
  void save_sums();  // Call this when a tablet's row count has changed. The file is written shortly afterwards.
  // Call this at shutdown until it returns true. The saved counts then include all flushes that had started.
  bool save_sums_now();
  // The sum of a tablet's SSTables is not known while their rows are looked up.
  void lookup_begun() { ++lookups_; }
  void lookup_ended() { --lookups_; }

 private:
  void write_row_counts_in_background();

  StoreImpl& store_;
  std::shared_ptr<DueShares> due_shares_;
  ScanTurns scan_turns_;
  std::string sums_path_;
  size_t lookups_ = 0;
  bool is_stale_ = false;  // A sum has changed since the last write of the file began.
  bool is_armed_ = false, is_writing_ = false;
};

}  // namespace cairn::storage
