#include "storage/tablet/maintenance/scan_waste.h"

#include <algorithm>

namespace cairn::storage {
namespace {
constexpr uint64_t kPassedLook = 1U << 14;  // A compaction is considered after this many skipped rows.
constexpr uint64_t kRowsPerRun = 2;         // Searching one run costs as much as skipping this many rows.
}  // namespace

// A sample of the scans also charges the cost of searching several runs.
bool ScanWaste::scanned(const Version& version, std::string_view from, uint64_t skipped_rows) {
  if (scans_.count()) {
    const auto has_key = [&](const Run& run) { return table_for(run, from).table != nullptr; };
    const auto runs = static_cast<uint64_t>(std::ranges::count_if(version.runs_of(Family::kPlain), has_key));
    skipped_rows += runs < 2 ? 0 : (runs - 1) * kScansPerSample * kRowsPerRun;
  }
  return skipped_rows >= kPassedMin && passed(version, from, skipped_rows);
}

// Charges the skipped rows to a table of the oldest run, because its tables divide the key space most finely.
bool ScanWaste::passed(const Version& version, std::string_view from, uint64_t rows) {
  if (version.runs_of(Family::kPlain).empty()) return false;
  const auto& infos = version.runs.back().infos;
  const auto at = std::ranges::lower_bound(infos, from, {}, &SstableInfo::largest);
  by_table_[at == infos.end() ? infos.back().id : at->id] += rows;
  unseen_ += rows;
  if (unseen_ < kPassedLook) return false;
  unseen_ = 0;
  return true;
}

void ScanWaste::fill_in(std::vector<SstableInfo>& tables) const {
  if (by_table_.empty()) return;
  for (SstableInfo& info : tables) {
    if (const auto it = by_table_.find(info.id); it != by_table_.end()) info.passed = it->second;
  }
}

void ScanWaste::keep_only(const Version& version) {
  if (by_table_.empty()) return;
  std::vector<uint64_t> ids;
  for (const Run& run : version.runs) {
    for (const SstableInfo& info : run.infos) ids.push_back(info.id);
  }
  std::ranges::sort(ids);
  std::erase_if(by_table_, [&](const auto& charge) { return !std::ranges::binary_search(ids, charge.first); });
}

}  // namespace cairn::storage
