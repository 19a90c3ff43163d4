// The rows that scans pass in vain in the SSTables of one tablet; see ReadOptions. Internal to storage/.
#pragma once

#include <cstdint>
#include <map>
#include <string_view>
#include <vector>

#include "storage/version/version.h"

namespace cairn::storage {

inline constexpr uint64_t kPassedMin = 64;  // rows that a scan passed in vain: less is not worth a note

// Thread safety: the loop.
class ScanWaste {
 public:
  // Both return true when the strategy should be asked.
  bool scanned(const Version& version, std::string_view from, uint64_t in_vain);
  bool passed(const Version& version, std::string_view from, uint64_t rows);

  void fill_in(std::vector<SstableInfo>& tables) const;
  void keep_only(const Version& version);

 private:
  std::map<uint64_t, uint64_t> by_table_;
  uint64_t unseen_ = 0;  // since the strategy was last asked
  uint64_t scans_ = 0;
};

}  // namespace cairn::storage
