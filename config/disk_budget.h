// Turns the key disk.budget into a number of bytes, and derives from it the sizes that nobody has set.
#pragma once

#include <cstdint>
#include <string_view>

#include "base/result.h"
#include "config/node_config.h"

namespace cairn::config {

inline constexpr uint64_t kDiskBudgetMin = 64U << 20;

// `text` is "auto", a share of the volume such as "80%", or a size. Returns 0 where only the volume bounds the files.
// The error's message says what is allowed.
Result<uint64_t> disk_budget_bytes(std::string_view text, uint64_t volume_bytes);

// `volume_bytes` is 0 if it is not known. Requires: validate() and divide_memory_budget() have run.
void divide_disk_budget(NodeConfig& config, uint64_t volume_bytes);

}  // namespace cairn::config
