// Counts the obsolete rows that scans skip in each SSTable, which can trigger a compaction. Internal to storage/.
#pragma once

#include <cstdint>
#include <map>
#include <string_view>
#include <vector>

#include "base/sampler.h"
#include "storage/version/version.h"

namespace cairn::storage {

inline constexpr uint64_t kPassedMin = 64;  // A scan that skips fewer rows is not recorded.

// Thread safety: event loop only.
class ScanWaste {
 public:
  // Both record skipped rows, and return true if it is time to consider a compaction.
  bool scanned(const Version& version, std::string_view from, uint64_t skipped_rows);
  bool passed(const Version& version, std::string_view from, uint64_t rows);

  void fill_in(std::vector<SstableInfo>& tables) const;
  void keep_only(const Version& version);

 private:
  static constexpr uint32_t kScansPerSample = 16;  // One in this many scans counts the sorted runs that it searches.

  std::map<uint64_t, uint64_t> by_table_;
  uint64_t unseen_ = 0;  // The rows skipped since a compaction was last considered.
  Sampler<kScansPerSample> scans_;
};

}  // namespace cairn::storage
