// Compares a running source with a cluster, also while an import follows its writes.
#pragma once

#include "server/transfer/live/live_import.h"

namespace cairn::server::transfer {

struct LiveVerdict {
  uint64_t keys = 0;
  // The number of keys that seem to differ, but that the source changes too often for a verdict.
  uint64_t restless = 0;
  std::vector<std::string> differences;
  LeftOutKeys left_out;
};

Result<LiveVerdict> compare_with_running_source(const LiveJob& job);

}  // namespace cairn::server::transfer
