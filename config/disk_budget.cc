#include "config/disk_budget.h"

#include <algorithm>
#include <bit>
#include <charconv>
#include "base/units.h"

namespace cairn::config {

Result<uint64_t> disk_budget_bytes(std::string_view text, uint64_t volume_bytes) {
  constexpr uint64_t kBudgetMax = uint64_t{1} << 50;
  const Error wrong{ErrorCode::kInvalidArgument, "allowed: auto, 1% to 100%, or a size in [64MiB, 1024TiB]"};
  if (text == "auto") return uint64_t{0};
  if (text.ends_with('%')) {
    uint64_t percent = 0;
    const auto [end, error] = std::from_chars(text.data(), &text.back(), percent);
    if (error != std::errc() || end != &text.back() || percent < 1 || percent > 100) return wrong;
    return volume_bytes == 0 ? 0 : std::max(volume_bytes / 100 * percent, kDiskBudgetMin);
  }
  const Result<uint64_t> bytes = parse_bytes(text);
  if (!bytes || *bytes < kDiskBudgetMin || *bytes > kBudgetMax) return wrong;
  return bytes;
}

void divide_disk_budget(NodeConfig& config, uint64_t volume_bytes) {
  constexpr uint64_t kPartMin = 1U << 20;
  NodeSettings& node = config.node;
  node.volume_bytes = volume_bytes;
  node.disk_budget_bytes = *disk_budget_bytes(node.disk_budget, volume_bytes);
  const uint64_t size = std::min(volume_bytes != 0 ? volume_bytes : UINT64_MAX,
                                 node.disk_budget_bytes != 0 ? node.disk_budget_bytes : UINT64_MAX);
  const auto part = [&](uint64_t parts) { return std::max(size / parts / kPartMin * kPartMin, kPartMin); };
  const auto cap = [&](std::string_view key, uint64_t& bytes, uint64_t parts) {
    if (!config.is_stated(key)) bytes = std::min(bytes, part(parts));
  };
  storage::TabletStoreOptions& store = node.store;
  cap("storage.log_budget_bytes", node.log_budget_bytes, 16);
  cap("storage.memtable_budget_bytes", store.memtable_budget_bytes, 64);
  if (!config.is_stated("storage.memtable_budget_bytes")) cap("storage.memtable_bytes", store.memtable_bytes, 64);
  node.log_segment_bytes_max = std::bit_floor(part(128));
  storage::CompactionOptions& compaction = store.compaction;
  for (uint64_t* bytes : {&compaction.stcs.table_bytes_max, &compaction.lcs.table_bytes_max,
                          &compaction.twcs.table_bytes_max, &compaction.ics.table_bytes_max})
    *bytes = std::min(*bytes, part(128));
  compaction.space.reserve_bytes = std::min(compaction.space.reserve_bytes, part(8));
}

}  // namespace cairn::config
