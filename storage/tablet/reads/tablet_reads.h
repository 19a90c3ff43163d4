// What the census and row fetches may ask of a tablet. Internal to storage/.
#pragma once

#include <functional>
#include <memory>
#include <optional>
#include <string_view>

#include "storage/tablet/reads/fetch.h"
#include "storage/version/version.h"

namespace cairn::storage {

class StoreImpl;

// Thread safety: event loop only.
class TabletReads {
 public:
  virtual StoreImpl& store() = 0;
  virtual uint64_t life() const = 0;
  virtual const std::shared_ptr<const Version>& version() const = 0;
  virtual std::optional<Error> unfit() const = 0;  // Returns why the tablet cannot be read, or nullopt if it can.
  virtual void report_corruption(const Error& error) = 0;

  virtual const Memtable& mutable_table() const = 0;
  virtual ReadView sealed_view() const = 0;  // Excludes the mutable memtable, so any thread may read the view.
  virtual bool nothing_below() const = 0;    // no row can lie below the mutable memtable
  virtual uint64_t table_bytes() const = 0;  // Returns the size of the SSTables.
  virtual double stored_share() const = 0;   // Returns the SSTables' size on disk divided by their uncompressed size.

  // Like Tablet::get(), with blocks from `source`. Updates `probed`, and increments `reads` if the lookup reached the
  // SSTables.
  virtual Lookup look_up(std::string_view row_key, uint64_t hash, BlockSource& source, RunsProbed& probed,
                         uint64_t& reads) = 0;
  // Tablet::scan() with blocks from `source`. It gives up after `steps_max` rows, deleted ones included.
  virtual bool scan_from(BlockSource& source, const RowPage& page, uint64_t steps_max,
                         const std::function<bool(std::string_view, std::string_view)>& visit) = 0;
  virtual void count_reads(uint64_t reads, const RunsProbed& probed) = 0;
  // Tablet::fetch() in the background, with a version that is pinned now.
  virtual void fetch_pinned(FetchRequest request, std::move_only_function<void(Result<FetchResult>)> done) = 0;

 protected:
  ~TabletReads() = default;
};

}  // namespace cairn::storage
