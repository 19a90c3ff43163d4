// Of the storage engine on the metrics page.
#include "server/admin/metrics_storage.h"

#include <fmt/format.h>

#include <algorithm>

#include "server/node/data_plane/data_plane_facts.h"
#include "server/node/duties/scrub_scheduler.h"
#include "storage/compaction/options.h"

namespace cairn::server {
namespace {

void add_amplification(MetricsText& page, const storage::Amplification& a) {
  page.counter("cairn_lsm_user_bytes_total", "Bytes of keys and values that this node's replicas applied.",
               number(a.user_bytes));
  page.counter("cairn_lsm_reads_total", "Lookups of rows that went beyond the memtables.", number(a.reads));
  page.counter("cairn_lsm_runs_probed_total", "Sorted runs that row lookups searched.", number(a.runs_probed));
  page.gauge("cairn_lsm_sstable_bytes", "Bytes of SSTables.", number(a.total_bytes));
  page.gauge("cairn_lsm_obsolete_bytes", "Estimated bytes of obsolete rows in SSTables.",
             number(a.total_bytes - std::min(a.total_bytes, a.live_bytes)));
  page.gauge("cairn_lsm_live_bytes", "Estimated bytes of live rows in SSTables.", number(a.live_bytes));
  page.gauge("cairn_lsm_write_amplification", "Bytes written by flushes and compactions per applied byte.", a.write());
  page.gauge("cairn_lsm_read_amplification", "Sorted runs searched per lookup.", a.read());
  page.gauge("cairn_lsm_space_amplification", "Bytes of SSTables per live byte.", a.space());
}

void write_counts(MetricsText& page, const DataPlaneFacts& facts) {
  const auto& store = facts.store;
  page.counter("cairn_lsm_flushes_total", "Memtables flushed.", store.flushes);
  page.counter("cairn_lsm_compactions_total", "Compactions done.", store.compactions);
  page.histogram("cairn_lsm_flush_seconds", "Time of writing out one memtable.", store.flush_time.view());
  page.counter("cairn_lsm_flushed_bytes_total", "Bytes written by flushes.", store.bytes_flushed);
  page.counter("cairn_lsm_compaction_bytes_total", "Bytes that compactions read and wrote.", store.bytes_compacted_in,
               "direction=\"read\"");
  page.counter("cairn_lsm_compaction_bytes_total", "", store.bytes_compacted_out, "direction=\"written\"");
  page.counter("cairn_lsm_dropped_bytes_total",
               "Bytes of SSTables deleted without being read, because all their rows were dead.", store.bytes_dropped);
  page.counter("cairn_lsm_expired_read_bytes_total", "Keys and values of expired rows that compactions had to read.",
               store.bytes_expired_read);
  add_amplification(page, facts.amplification);
  page.counter("cairn_lsm_disk_fetches_total", "Row fetches that went to the background.", store.disk_fetches);
  page.counter("cairn_lsm_blocks_read_ahead_total", "Blocks that were read before their commands ran.",
               store.blocks_read_ahead);
  page.counter("cairn_lsm_corrupt_blocks_total", "Blocks whose checksum was wrong.", store.corrupt_blocks);
  page.counter("cairn_lsm_scrubs_total", "Complete passes over SSTables.", store.scrubs);
  page.counter("cairn_lsm_scrubbed_bytes_total", "Bytes of SSTables that scrubs have read.", store.scrubbed_bytes);
  page.counter("cairn_lsm_scrub_errors_total", "SSTables that scrubs found corrupt or could not check.",
               store.scrub_errors);
  page.gauge("cairn_lsm_deletions_waiting", "Obsolete files that wait to be deleted.", number(facts.deletions.waiting));
  page.counter("cairn_lsm_deleted_files_total", "Obsolete files deleted.", number(facts.deletions.files));
  page.counter("cairn_lsm_deleted_bytes_total", "Bytes of obsolete files deleted.", number(facts.deletions.bytes));
  page.counter("cairn_lsm_deletion_errors_total", "Files that could not be unlinked; the next start tries again.",
               number(facts.deletions.failures));
}

void add_tree(MetricsText& page, const storage::StoreGauges& gauges) {
  const storage::TreeShape& tree = gauges.tree;
  page.gauge("cairn_lsm_pending_compaction_bytes", "Bytes of SSTables that wait for compaction.",
             number(tree.pending_bytes));
  page.gauge("cairn_lsm_reshape_pending_bytes",
             "Bytes of SSTables that wait for compaction after a change of strategy.", number(tree.reshape_bytes));
  page.gauge("cairn_lsm_tier0_files",
             "SSTables of level 0, of the newest size tier or of the newest window, by the strategy.",
             number(tree.tier0_tables));
  page.gauge("cairn_lsm_overlap_depth_max", "Most SSTables of a replica that may hold the same key.",
             number(tree.overlap_depth));
  page.gauge("cairn_lsm_droppable_tombstones", "Deletions and expired rows with nothing below that they hide.",
             number(tree.droppable_tombstones));
  page.gauge("cairn_lsm_expired_blockers", "SSTables of expired rows that are kept because they hide older rows.",
             number(tree.expired_blocked));
  page.gauge("cairn_lsm_temp_bytes", "Bytes of SSTables that running compactions have written.",
             number(gauges.temp_bytes));
  page.gauge("cairn_lsm_io_rate_bytes",
             "Bytes per second that compactions may move while commands wait for the device.", number(gauges.io_rate));
  page.gauge("cairn_lsm_io_limited", "1 while compactions are limited because commands wait for the device.",
             gauges.io_limited ? 1 : 0);
  page.gauge("cairn_lsm_recent_write_amplification",
             "Bytes written by flushes and compactions per applied byte, over ten minutes.",
             gauges.recent_write_amplification);
  page.gauge("cairn_lsm_compaction_throughput_bytes",
             "Bytes read and written per second of compaction, over ten minutes.", gauges.compaction_bytes_per_second);
}

void add_cache(MetricsText& page, const storage::StoreGauges& gauges) {
  for (const auto& [form, bytes] :
       {std::pair("packed", gauges.cache_packed_bytes), std::pair("unpacked", gauges.cache_unpacked_bytes)}) {
    page.gauge("cairn_lsm_cache_bytes", "Memory of the block cache, by the form in which its blocks are stored.",
               number(bytes), fmt::format("form=\"{}\"", form));
  }
}

void add_compactions(MetricsText& page, const DataPlaneFacts& facts, storage::StrategyKind present) {
  const auto& store = facts.store;
  page.counter("cairn_lsm_compaction_seconds_total", "Time in which compactions were under way.",
               number(store.compaction_ns.get()) * 1e-9);
  page.counter("cairn_lsm_io_waits_total", "Times that a compaction waited for its turn at the device.",
               store.io_waits);
  page.counter("cairn_lsm_io_wait_seconds_total", "Time that compactions waited for the device.",
               number(store.io_wait_ns.get()) * 1e-9);
  for (const auto strategy : storage::kStrategyKinds) {
    for (const auto cause : storage::kCompactionCauses) {
      const auto& moved = store.moved[static_cast<size_t>(strategy)][static_cast<size_t>(cause)];
      // What there is from the start, for dashboards; the rest once there was any.
      const bool usual = strategy == present && cause == storage::CompactionCause::kSize;
      if (!usual && moved.read.get() == 0 && moved.written.get() == 0) continue;
      const std::string labels =
          fmt::format("strategy=\"{}\",reason=\"{}\"", storage::to_string(strategy), storage::to_string(cause));
      page.counter("cairn_lsm_compaction_read_bytes_total", "Bytes that compactions read, by strategy and reason.",
                   moved.read, labels);
      page.counter("cairn_lsm_compaction_write_bytes_total", "Bytes that compactions wrote, by strategy and reason.",
                   moved.written, labels);
    }
  }
}

void add_stalls(MetricsText& page, const DataPlaneFacts& facts) {
  const auto& store = facts.store;
  const DataPlaneMetrics& metrics = facts.own;
  for (const auto& [cause, count] :
       {std::pair("memory", &metrics.memory_stalls),
        std::pair("no_space", &store.stalls[static_cast<size_t>(storage::FlushStall::kNoSpace)]),
        std::pair("flush_error", &store.stalls[static_cast<size_t>(storage::FlushStall::kError)])}) {
    page.counter("cairn_lsm_stall_total", "Times that writes had to stop, by cause.", *count,
                 fmt::format("cause=\"{}\"", cause));
  }
  constexpr const char* kPaces[] = {"own", "followers"};
  for (size_t i = 0; i < std::size(kPaces); ++i) {
    const HistogramView waits = metrics.pace_waits[i].view();
    const std::string labels = fmt::format("cause=\"{}\"", kPaces[i]);
    page.counter("cairn_lsm_write_throttle_seconds_total",
                 "Time in which writes waited to keep the pace of flushes and compactions.",
                 number(waits.sum_ns) * 1e-9, labels);
    page.histogram("cairn_lsm_write_throttle_wait_seconds",
                   "Length of one pause that keeps writes at the pace of flushes and compactions.", waits, labels);
  }
}

void add_reads(MetricsText& page, const DataPlaneFacts& facts) {
  const auto& store = facts.store;
  const auto& lookups = [&](const char* kind, const Counter& hits, const Counter& misses) {
    const std::string labels = fmt::format("kind=\"{}\"", kind);
    page.counter("cairn_lsm_cache_hits_total", "Hits in the row cache, the block cache and the kernel's page cache.",
                 hits, labels);
    page.counter("cairn_lsm_cache_misses_total",
                 "Misses in the row cache, the block cache and the kernel's page cache.", misses, labels);
  };
  lookups("row", store.hot_row_hits, store.hot_row_misses);
  lookups("block", store.cache_hits, store.cache_misses);
  lookups("page", store.page_hits, store.page_misses);
  page.counter("cairn_lsm_direct_reads_total", "Blocks that were read past the page cache.", store.direct_reads);
  page.counter("cairn_lsm_cache_packed_hits_total", "Block cache hits on blocks that are still compressed.",
               store.cache_packed_hits);
  page.counter("cairn_lsm_filter_true_positive_total", "Sorted runs that passed their filter and had the key.",
               store.filter_true_positives);
  page.counter("cairn_lsm_filter_false_positive_total", "Sorted runs that passed their filter and lacked the key.",
               store.filter_false_positives);
  page.counter("cairn_lsm_filter_negative_total", "Runs that a filter ruled out.", store.filter_negatives);
  page.histogram("cairn_lsm_read_runs_touched", "Sorted runs searched by one lookup that went beyond the memtables.",
                 store.runs_touched);
}

}  // namespace

void add_storage_metrics(MetricsText& page, const NodeAdmin& node, const Footprint& used) {
  std::map<std::string, KeyspaceFacts> keyspaces;
  for (const auto& [id, record] : node.directory().keyspaces())
    keyspaces[is_default(id) ? "default" : record.name] = node.keyspace(id);
  for (const auto& [name, keyspace] : keyspaces) {
    page.gauge("cairn_lsm_compaction_strategy_info", "The compaction strategy of a keyspace.", 1,
               fmt::format("keyspace=\"{}\",strategy=\"{}\"", name, storage::to_string(keyspace.strategy)));
  }
  for (const auto& [name, keyspace] : keyspaces) {
    page.gauge("cairn_lsm_compression_info", "The compression of a keyspace's SSTables.", 1,
               fmt::format("keyspace=\"{}\",compression=\"{}\"", name, storage::to_string(keyspace.compression)));
  }
  uint64_t pending_depth = 0;
  for (const RangeId range : node.local_ranges()) {
    const storage::TreeShape shape = node.tablet(range).shape;
    if (shape.pending_bytes > 0) pending_depth = std::max(pending_depth, shape.overlap_depth);
  }
  page.gauge("cairn_lsm_pending_overlap_depth_max",
             "Most SSTables that may hold the same key, of the replicas that wait for compaction.",
             number(pending_depth));
  page.gauge("cairn_lsm_scrub_end_timestamp_seconds",
             "When the newest complete scrub ended; 0: none was since the start.",
             number(node.scrubs().status().ended_ms) / 1000);
  page.gauge("cairn_disk_has_room", "0 while writes are refused for lack of space.", node.has_room() ? 1 : 0);
  page.gauge("cairn_disk_reserve_bytes", "Disk space reserved for starts, flushes, deletions and compactions.",
             number(used.reserve));
  page.gauge("cairn_disk_room_bytes", "Disk space that is left for writes that add data.", number(used.room));
  page.gauge("cairn_disk_budget_bytes", "What disk.budget allows the node's files.", number(used.disk_budget));
  page.gauge("cairn_writes_flow", "0 while writes wait because flushes lag.", node.has_memory() ? 1 : 0);
}

void add_store_metrics(MetricsText& page, const DataPlaneFacts& facts, storage::StrategyKind strategy) {
  write_counts(page, facts);
  add_tree(page, facts.gauges);
  add_cache(page, facts.gauges);
  add_compactions(page, facts, strategy);
  add_stalls(page, facts);
  add_reads(page, facts);
}

}  // namespace cairn::server
