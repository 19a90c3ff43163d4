#include "storage/tablet/store_census.h"

#include <algorithm>
#include <utility>

#include "storage/tablet/tablet_impl.h"

namespace cairn::storage {
namespace {
// The delay lets one write cover the flushes of several tablets.
constexpr Duration kSaveRowSumsAfter = 500 * kMillisecond;
}  // namespace

StoreCensus::StoreCensus(StoreImpl& store)
    : store_(store),
      due_shares_(std::make_shared<DueShares>(store.options().due_rows_bytes)),
      scan_turns_(*store.env().loop, *store.env().clock) {}

StoreCensus* StoreCensus::of(TabletStore& store) {
  auto* own = dynamic_cast<StoreImpl*>(&store);
  return own != nullptr ? &own->census() : nullptr;
}

Result<StoredSums> StoreCensus::load_saved_row_counts(const std::string& manifest_dir) {
  FileSystem& fs = *store_.env().fs;
  sums_path_ = join_path(manifest_dir, kRowSumsName);
  // A recreated manifest reuses tablet incarnation numbers, so the saved counts would be applied to the wrong tablets.
  CAIRN_TRY(const bool has_sums, fs.exists(sums_path_));
  if (has_sums && store_.shared()->manifest->set_aside()) CAIRN_TRY_VOID(fs.remove(sums_path_));
  if (store_.options().classify == nullptr) return StoredSums();
  const auto bytes = read_file(fs, sums_path_);
  return bytes ? decode_row_sums(*bytes) : StoredSums();
}

void StoreCensus::save_sums() {
  is_stale_ = true;
  if (is_writing_ || std::exchange(is_armed_, true)) return;
  store_.env().loop->run_after(kSaveRowSumsAfter, [this, alive = store_.alive()] {
    if (alive.expired()) return;
    is_armed_ = false;
    if (is_stale_ && !is_writing_) write_row_counts_in_background();
  });
}

bool StoreCensus::save_sums_now() {
  const auto is_flushing = [this](RangeId range) {
    const TabletImpl& tablet = *store_.find_impl(range);
    return !tablet.damaged() && tablet.view().memtables.size() > 1;
  };
  if (is_writing_ || lookups_ > 0 || std::ranges::any_of(store_.tablets(), is_flushing)) return false;
  if (is_stale_) write_row_counts_in_background();
  return !is_writing_;
}

// A failed write is harmless: the next start ignores outdated counts, and scans those tablets.
void StoreCensus::write_row_counts_in_background() {
  is_stale_ = false;
  is_writing_ = true;
  StoredSums sums;
  for (const RangeId range : store_.tablets()) {
    const TabletImpl& tablet = *store_.find_impl(range);
    // A tablet whose tables could not be opened looks empty. If the next start can read them, that count would be
    // wrong.
    if (tablet.damaged()) continue;
    if (const auto rows = tablet.table_rows()) sums[tablet.life()] = {tablet.flushed().index, *rows};
  }
  auto write = [this, shared = store_.shared(), path = sums_path_, bytes = encode_row_sums(sums),
                loop = store_.env().loop, alive = store_.alive()] {
    (void)write_file_atomic(*shared->fs, path, bytes);
    loop->post([this, alive] {
      if (alive.expired()) return;
      is_writing_ = false;
      if (is_stale_) save_sums();
    });
    return false;
  };
  store_.env().background->submit(JobPriority::kLow, std::move(write));
}

}  // namespace cairn::storage
