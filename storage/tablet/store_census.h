// What the censuses of all tablets of a store have in common. Internal to storage/.
#pragma once

#include <memory>
#include <string>

#include "base/result.h"
#include "storage/census/due_shares.h"
#include "storage/census/row_sums.h"
#include "storage/census/scan_turns.h"

namespace cairn::storage {

class StoreImpl;

// Thread safety: the loop. Ownership: the store's.
class StoreCensus {
 public:
  explicit StoreCensus(StoreImpl& store);

  // A tablet may outlive its store, so it shares the ownership.
  const std::shared_ptr<DueShares>& due_shares() const { return due_shares_; }
  ScanTurns& scan_turns() { return scan_turns_; }

  // Returns the sums that the last life of the store has saved. Requires: the manifest is open.
  Result<StoredSums> load_sums(const std::string& manifest_dir);
  void save_sums();  // Some tablet knows another number of rows. The file is written a moment later.

 private:
  void write_sums();

  StoreImpl& store_;
  std::shared_ptr<DueShares> due_shares_;
  ScanTurns scan_turns_;
  std::string sums_path_;
  bool saves_sums_ = false;
};

}  // namespace cairn::storage
