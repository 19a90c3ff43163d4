// Keeps the indexes and filters of a store within TabletStoreOptions::index_bytes_max. Internal to storage/.
#pragma once

#include <cstdint>
#include <memory>
#include <span>
#include <vector>

#include "base/types.h"
#include "storage/version/version.h"

namespace cairn::storage {

class StoreImpl;

// Carries out choose_filters(): it drops filters, and reads them again in the background. A tablet then gets a new
// version of the same tables, so a reader never sees a filter change, and needs no lock.
//
// Thread safety: the loop. Invariant: at most one job reads filters.
class FilterKeeper {
 public:
  explicit FilterKeeper(StoreImpl& store) : store_(store) {}

  // Returns the tables whose filters belong into memory. For the start, when `versions` are all and have no filters.
  std::vector<const Sstable*> choose_at_start(std::span<const std::shared_ptr<const Version>> versions);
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
  // Says for each run of `versions`, in their order, whether its filters belong into memory.
  std::vector<bool> choose(std::span<const std::shared_ptr<const Version>> versions);
  void look_soon();
  void look();
  void read(std::vector<Read> reads);
  void was_read(std::shared_ptr<std::vector<Read>> reads);

  StoreImpl& store_;
  bool looks_soon_ = false, reading_ = false;
  bool lacks_filters_ = false;  // Some filter was on disk only, at the last look.
  uint64_t all_bytes_ = 0, least_bytes_ = 0;
};

}  // namespace cairn::storage
