#include "config/memory_budget.h"

#include <algorithm>
#include <charconv>
#include "base/units.h"

namespace cairn::config {

Result<uint64_t> memory_budget_bytes(std::string_view text, const MachineMemory& machine) {
  constexpr uint64_t kBudgetMax = uint64_t{64} << 40;
  const Error wrong{ErrorCode::kInvalidArgument, "allowed: auto, 1% to 100%, or a size in [64MiB, 64TiB]"};
  const bool limited = machine.limit_bytes < machine.bytes;
  const uint64_t most = limited ? machine.limit_bytes / 4 * 3 : machine.bytes;
  if (text == "auto") return std::max(limited ? most : machine.bytes / 4, kMemoryBudgetMin);
  if (text.ends_with('%')) {
    uint64_t percent = 0;
    const auto [end, error] = std::from_chars(text.data(), &text.back(), percent);
    if (error != std::errc() || end != &text.back() || percent < 1 || percent > 100) return wrong;
    return std::max(std::min(machine.bytes / 100 * percent, most), kMemoryBudgetMin);
  }
  const Result<uint64_t> bytes = parse_bytes(text);
  if (!bytes || *bytes < kMemoryBudgetMin || *bytes > kBudgetMax) return wrong;
  return bytes;
}

void divide_memory_budget(NodeConfig& config, const MachineMemory& machine) {
  constexpr uint64_t kWholeMebibytes = ~((uint64_t{1} << 20) - 1);
  const uint64_t budget = *memory_budget_bytes(config.node.memory_budget, machine);
  const auto cap = [&](std::string_view key, uint64_t& bytes, uint64_t parts) {
    if (!config.is_stated(key)) bytes = std::min(bytes, budget / parts & kWholeMebibytes);
  };
  NodeSettings& node = config.node;
  storage::TabletStoreOptions& store = node.store;
  cap("storage.memtable_budget_bytes", store.memtable_budget_bytes, 8);
  // If the total memtable size is configured explicitly, the budget does not cap a single memtable either.
  if (!config.is_stated("storage.memtable_budget_bytes")) cap("storage.memtable_bytes", store.memtable_bytes, 16);
  cap("storage.hot_row_bytes", store.hot_row_bytes, 64);
  cap("storage.log_budget_bytes", node.log_budget_bytes, 2);  // A node that starts holds its log in memory.
  store.due_rows_bytes = std::min(store.due_rows_bytes, budget / 32);
  store.machine_memory_bytes = std::min(machine.bytes, machine.limit_bytes);

  // Explicit sizes may exceed the budget. It is then raised, so that the other consumers keep a quarter of the
  // original.
  const uint64_t fixed =
      config.fixed_cache_bytes + storage::kMemtableLimit * store.memtable_budget_bytes + store.hot_row_bytes;
  node.memory_budget_bytes = std::max(budget, fixed + budget / 4);
  store.large_blocks_from_bytes = 16 * node.memory_budget_bytes;
  store.index_bytes_max = node.memory_budget_bytes / 2;
  store.table_rows_max = node.memory_budget_bytes / 2048;
  node.lone_command_is_unbounded = node.memory_budget == "auto" && machine.limit_bytes >= machine.bytes;
  node.cache_follows_budget = config.fixed_cache_bytes == 0;
  store.block_cache_bytes = node.cache_follows_budget ? budget : config.fixed_cache_bytes;
}

std::string memory_budget_warning(uint64_t budget_bytes, const MachineMemory& machine) {
  if (budget_bytes <= machine.limit_bytes) return {};
  return "memory.budget of " + size_text(budget_bytes) + " is above the limit of the control group, " +
         size_text(machine.limit_bytes) + ", where the kernel kills this node; choose auto, or at most " +
         format_bytes(machine.limit_bytes / 4 * 3 >> 20 << 20);
}

}  // namespace cairn::config
