// Keeps the indexes and filters of a store within TabletStoreOptions::index_bytes_max. Internal to storage/.
#pragma once

#include <cstdint>
#include <memory>
#include <set>
#include <span>
#include <vector>

#include "base/types.h"
#include "storage/tablet/maintenance/background_errors.h"
#include "storage/version/version.h"

namespace cairn::storage {

class StoreImpl;

// Carries out choose_filters_within_budget(): it drops filters, and reads them again in the background. A tablet then
// gets a new version of the same tables, so a reader never sees a filter change, and needs no lock.
//
// Thread safety: event loop only. Invariant: at most one job reads filters.
class FilterKeeper {
 public:
  explicit FilterKeeper(StoreImpl& store) : store_(store) {}

  // Returns the tables whose filters must be loaded at startup, given the versions of all tablets. If the filters are
  // large, the optional ones are loaded later in the background.
  std::vector<const Sstable*> choose_filters_to_load_at_start(std::span<const std::shared_ptr<const Version>> versions);
  void tables_changed();
  // See StoreResources.
  uint64_t all_bytes() const { return all_bytes_; }
  uint64_t least_bytes() const { return least_bytes_; }

 private:
  struct Read {
    RangeId range;
    std::shared_ptr<Sstable> table;
    Result<std::shared_ptr<const Filter>> filter = nullptr;
  };
  // Says for each run whether its filters belong into memory.
  std::vector<bool> choose_runs_keeping_filters(std::span<const RunMemory> runs);
  void schedule_rebalance();
  void drop_or_load_filters();
  void load_filters_in_background(std::vector<Read> reads);
  void install_loaded_filters(std::shared_ptr<std::vector<Read>> reads);
  void schedule_retry_of_failed_reads(const std::vector<const Read*>& failed);

  StoreImpl& store_;
  bool looks_soon_ = false, reading_ = false;
  bool lacks_filters_ = false;  // Some filter was on disk only, at the last look.
  uint64_t all_bytes_ = 0, least_bytes_ = 0;
  std::set<uint64_t> unread_;  // The filters of these tables could not be read, and wait for the end of a pause.
  BackgroundErrors errors_;
};

}  // namespace cairn::storage
