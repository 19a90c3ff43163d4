// Compares a running source with a cluster, also while an import follows its writes.
#pragma once

#include "server/transfer/live/live_import.h"

namespace cairn::server::transfer {

struct LiveVerdict {
  uint64_t keys = 0;
  uint64_t restless = 0;  // keys that the source has changed at each look, so nothing is known of them
  std::vector<std::string> differences;
  LeftOutKeys left_out;
};

Result<LiveVerdict> compare_live(const LiveJob& job);

}  // namespace cairn::server::transfer
