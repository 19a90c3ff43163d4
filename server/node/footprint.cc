#include "server/node/footprint.h"

#include "server/node/node.h"
#include "server/replica/replica.h"
#include "storage/log/shared_log.h"
#include "storage/tablet/tablet_store.h"

namespace cairn::server {

Footprint disk_footprint(const Node& node) {
  Footprint f;
  f.tables = node.data_plane().store().table_bytes();
  f.unfinished = node.data_plane().store().temp_bytes();
  f.log = node.data_plane().log().metrics().file_bytes.get();
  f.log_live = node.data_plane().log().metrics().live_bytes.get();
  f.held = node.disk().held_bytes();
  f.reserve = node.disk().reserve_bytes();
  f.room = node.disk().disk_usage_summary().room_bytes;
  f.disk_budget = node.disk().account().effective_capacity_bytes();
  return f;
}

// Most figures come from the memory budget's last tick. Those that change with every command are measured now, except
// for the buffers of connections, of which there may be too many.
Footprint footprint(const Node& node) {
  using enum MemoryConsumer;
  Footprint f = disk_footprint(node);
  const MemoryBudget& budget = node.memory_budget();
  f.budget = budget.total();
  for (size_t i = 0; i < f.consumers.size(); ++i) {
    const auto consumer = static_cast<MemoryConsumer>(i);
    f.consumers.at(i) = {budget.used(consumer), budget.waits(consumer), budget.refusals(consumer)};
  }
  for (const MemoryConsumer consumer : {kLogEntries, kOther}) f.memory(consumer) = 0;
  const storage::StoreResources store = node.data_plane().store().resources();
  f.memory(kMemtables) = node.data_plane().store().memtable_bytes();
  f.memory(kBlockCache) = store.cache_bytes;
  f.block_cache_max = store.cache_capacity;
  f.open_tables = store.open_tables;
  f.closed_tables = store.closed_tables;
  for (const auto& [id, replica] : node.replicas()) f.memory(kLogEntries) += log_memory(replica->core());
  return f;
}

}  // namespace cairn::server
