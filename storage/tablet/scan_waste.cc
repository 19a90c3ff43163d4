#include "storage/tablet/scan_waste.h"

#include <algorithm>

namespace cairn::storage {
namespace {
constexpr uint64_t kPassedLook = 1U << 14;  // rows, between two looks at whether it is enough
constexpr uint64_t kScansPerSample = 16;    // that stand for the runs of all of them
constexpr uint64_t kRowsPerRun = 2;         // that a search in a run takes as long as
}  // namespace

// A sampled scan tells about its runs too.
bool ScanWaste::scanned(const Version& version, std::string_view from, uint64_t in_vain) {
  if (++scans_ % kScansPerSample == 0) {
    const auto has_key = [&](const Run& run) { return table_for(run, from).table != nullptr; };
    const auto runs = static_cast<uint64_t>(std::ranges::count_if(version.runs_of(Family::kPlain), has_key));
    in_vain += runs < 2 ? 0 : (runs - 1) * kScansPerSample * kRowsPerRun;
  }
  return in_vain >= kPassedMin && passed(version, from, in_vain);
}

// The rows are charged to the oldest run, whose tables are the finest grid there is.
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
