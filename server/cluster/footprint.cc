#include "server/cluster/footprint.h"

#include "server/cluster/node.h"
#include "server/replica/replica.h"
#include "server/session/session.h"
#include "storage/log/shared_log.h"
#include "storage/tablet/tablet_store.h"

namespace cairn::server {
namespace {
// Payloads, and the place of every entry.
uint64_t log_memory(const consensus::ReplicatedLog& log) {
  const uint64_t entries = log.last_index().next().value - log.first_index().value;
  return log.log_bytes() + entries * sizeof(consensus::Entry);
}
}  // namespace

Footprint disk_footprint(const Node& node) {
  Footprint f;
  for (const auto& shard : node.shards()) {
    f.tables += shard->store().table_bytes();
    f.unfinished += shard->store().temp_bytes();
    f.log += shard->log().metrics().file_bytes.get();
    f.log_live += shard->log().metrics().live_bytes.get();
  }
  f.reserve = node.reserve_bytes();
  return f;
}

Footprint footprint(const Node& node) {
  Footprint f = disk_footprint(node);
  for (const auto& shard : node.shards()) {
    const storage::StoreGauges gauges = shard->store().gauges();
    f.memtables += shard->store().memtable_bytes();
    f.block_cache += gauges.cache_packed_bytes + gauges.cache_unpacked_bytes;
    for (const auto& [id, session] : shard->router().hub().sessions()) f.connections += session->memory_bytes();
  }
  for (const auto& [id, replica] : node.replicas()) f.log_entries += log_memory(replica->core());
  return f;
}

}  // namespace cairn::server
