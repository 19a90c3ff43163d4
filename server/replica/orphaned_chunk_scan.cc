#include "server/replica/orphaned_chunk_scan.h"

#include <fmt/format.h>

#include "base/assert.h"
#include "server/commands/key_move/moved_rows.h"
#include "server/replica/command_runner.h"
#include "server/replica/evaluation/data_entry.h"
#include "storage/tablet/tablet.h"

namespace cairn::server {
namespace {
constexpr std::string_view kScannedFromRow = "\xff\xff\xff\xff\x02scanned";
constexpr std::string_view kAfterAllKeys = "\xff\xff\xff\xff";
constexpr Duration kPauseBetweenScanPages = 20 * kMillisecond;  // All ranges of a node share this pace.
}  // namespace

void OrphanedChunkScan::start_if_needed() {
  const uint64_t last_version = replica_.tablet.applied().version_counter;
  // A key move copies the chunks of a value before the row that refers to them.
  if (has_given_versions(last_version) && !replica_.convergent() && replica_.retention.import == 0)
    finder_.emplace(last_version);
}

bool OrphanedChunkScan::has_work() const { return finder_.has_value(); }

void OrphanedChunkScan::scan_next_page_if_due() {
  if (!has_work() || reading_) return;
  if (end_.empty()) return load_scan_progress();
  // An entry that is applied in parts may have written its chunks, but not yet the row that refers to them.
  if (replica_.loop.now() >= replica_.metrics.next_scan_page_at && replica_.self.applier().may_follow())
    read_page_and_delete_orphans();
}

void OrphanedChunkScan::load_scan_progress() {
  const storage::Lookup row = replica_.tablet.get(kScannedFromRow);
  if (row.state == storage::Lookup::State::kFound) return set_scan_end_or_finish(row.value);
  if (row.state != storage::Lookup::State::kNeedsDisk) return set_scan_end_or_finish(std::nullopt);
  reading_ = true;
  replica_.tablet.fetch({{std::string(kScannedFromRow)}, {}, nullptr},
                        life_.guard([this](const Result<storage::FetchResult>& result) {
                          reading_ = false;
                          if (result) set_scan_end_or_finish(result->rows.front());
                        }));
}

void OrphanedChunkScan::set_scan_end_or_finish(std::optional<std::string_view> key) {
  if (key && *key <= replica_.shape.start_key) return finder_.reset();
  end_ = key.value_or(kAfterAllKeys);
}

// A page that cannot be read or used now is read again later.
void OrphanedChunkScan::read_page_and_delete_orphans() {
  reading_ = true;
  replica_.metrics.next_scan_page_at = replica_.loop.now() + kPauseBetweenScanPages;
  const storage::RowPage page = OrphanedChunkFinder::make_page_request(position_, end_);
  fenced_.insert_range(replica_.shape.fenced);
  replica_.tablet.fetch({{}, {page}, nullptr}, life_.guard([this, page](const Result<storage::FetchResult>& result) {
    reading_ = false;
    if (result && runner_.leads()) delete_orphans_in_page(page, *result);
  }));
}

void OrphanedChunkScan::delete_orphans_in_page(const storage::RowPage& page, const storage::FetchResult& result) {
  CAIRN_ASSERT(finder_ && page.start_after == position_);
  const auto& rows = result.prefixes.front();
  for (const auto& [key, value] : rows) finder_->track_chunks_and_references(key, value);
  if (!rows.empty()) position_ = rows.back().first;
  if (rows.empty()) finder_->end_of_rows();
  fenced_.insert_range(replica_.shape.fenced);
  const MovedRowFilter may_be_arriving(std::vector(fenced_.begin(), fenced_.end()));
  for (const std::string& prefix : finder_->take_prefixes()) {
    if (may_be_arriving.matches(prefix)) continue;
    runner_.open_batch().remove_prefix(prefix);
    ++deleted_values_;
  }
  if (!rows.empty()) return;
  finder_.reset();
  // On a full disk the row that marks the scan as complete is not written, so the next leader scans again.
  if (runner_.can_store()) runner_.open_batch().put(kScannedFromRow, replica_.shape.start_key);
  if (deleted_values_ != 0)
    replica_.loop.note(LogLevel::kInfo, replica_.range,
                       fmt::format("deleted the chunks of {} interrupted writes of large values", deleted_values_));
}

}  // namespace cairn::server
