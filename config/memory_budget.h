// Turns the key memory.budget into a number of bytes, and derives from it the sizes that nobody has set.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include "base/result.h"
#include "config/node_config.h"

namespace cairn::config {

inline constexpr uint64_t kMemoryBudgetMin = 64U << 20;

// `text` is "auto", a share of the machine such as "10%", or a size. The error's message says what is allowed.
Result<uint64_t> memory_budget_bytes(std::string_view text, const MachineMemory& machine);

// Requires: validate() has passed.
void divide_memory_budget(NodeConfig& config, const MachineMemory& machine);

// Returns a line for the log if the control group does not allow so much memory, or nothing.
std::string memory_budget_warning(uint64_t budget_bytes, const MachineMemory& machine);

}  // namespace cairn::config
