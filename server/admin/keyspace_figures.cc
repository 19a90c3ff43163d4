#include "server/admin/keyspace_figures.h"

#include <algorithm>
#include <map>
#include <ranges>

#include "server/admin/metrics_text.h"
#include "server/call/internal_commands.h"
#include "server/node/data_plane/data_plane_facts.h"
#include "server/node/node_admin.h"
#include "server/replica/range_status.h"

namespace cairn::server {
namespace {

constexpr size_t kKeyspacesInMetrics = 64;  // Limits the size of /metrics: each keyspace adds 39 series.

void add_latency_histogram(HistogramView& sum, const HistogramView& more) {
  std::ranges::transform(sum.counts, more.counts, sum.counts.begin(), std::plus());
  sum.sum_ns += more.sum_ns;
}

void accumulate_keyspace_counters(KeyspaceFigures& figures, KeyspaceId keyspace, const DataPlaneFacts& facts) {
  if (const DurationHistogram* times = facts.keyspace_times.find(keyspace))
    add_latency_histogram(figures.latency, times->view());
  const KeyspaceMetrics* counts = facts.own.keyspaces.find(keyspace);
  if (counts == nullptr) return;
  figures.messages += counts->messages;
  figures.syncs += counts->syncs;
  figures.repairs += counts->repairs;
  figures.unavailable += counts->unavailable;
  figures.evicted += counts->evicted;
}

void count_replica_and_its_lag(KeyspaceFigures& figures, const consensus::Status& status) {
  ++figures.replicas;
  for (const auto& peer : status.peers)
    figures.lag_entries = std::max(figures.lag_entries, known_lag_entries(status, peer));
}

}  // namespace

uint64_t known_lag_entries(const consensus::Status& leader, const consensus::PeerStatus& follower) {
  uint64_t held = follower.match.value;
  if (held == 0 && !follower.snapshotting) held = follower.probing ? follower.next.value - 1 : leader.last_index.value;
  return leader.last_index.value - std::min(held, leader.last_index.value);
}

std::vector<KeyspaceFigures> keyspace_figures(const NodeAdmin& node) {
  const DataPlaneFacts facts = node.data_plane_facts();
  const auto age_of = [](KeyspaceId id) { return std::pair(id == kCursorKeyspace, serial_of(id)); };
  std::map<std::pair<bool, uint32_t>, KeyspaceFigures> by_age;
  for (const auto& [id, record] : node.directory().keyspaces()) {
    KeyspaceFigures& figures = by_age[age_of(id)];
    figures.name = is_default(id) ? "default" : record.name;
    figures.consensus = to_string(consensus::protocol_of(id));
    figures.max_bytes = record.limit.max_bytes;
    figures.used_bytes = node.keyspace(id).used_bytes.value_or(0);
    accumulate_keyspace_counters(figures, id, facts);
  }
  for (const RangeId range : node.local_ranges()) {
    const sharding::RangeDescriptor* row = range == kSystemRange ? nullptr : node.directory().find_range(range);
    if (row == nullptr || !node.directory().keyspaces().contains(row->keyspace_id)) continue;
    if (const auto replica = node.replica(range))
      count_replica_and_its_lag(by_age.at(age_of(row->keyspace_id)), replica->consensus);
  }
  const auto all = by_age | std::views::values;
  return {all.begin(), all.end()};
}

void add_keyspace_metrics(MetricsText& page, const NodeAdmin& node) {
  const std::vector<KeyspaceFigures> all = keyspace_figures(node);
  for (const KeyspaceFigures& one : all | std::views::take(kKeyspacesInMetrics)) {
    const std::string labels = label("keyspace", one.name) + "," + label("protocol", one.consensus);
    page.histogram(
        "cairn_keyspace_command_duration_seconds",
        "Time from the arrival of a command until the kernel has its reply; the count is that of the commands.",
        one.latency, labels);
    page.counter("cairn_keyspace_messages_total", "Messages of replication sent to other nodes.", number(one.messages),
                 labels);
    page.counter("cairn_keyspace_syncs_total", "Durable writes of the log that a replica of the keyspace waited for.",
                 number(one.syncs), labels);
    page.counter("cairn_keyspace_repairs_total",
                 "Read repairs, delivered hints, rows changed by anti-entropy, and corrupt replicas repaired.",
                 number(one.repairs), labels);
    page.counter("cairn_keyspace_unavailable_total",
                 "Commands of an eventually consistent keyspace that found no quorum.", number(one.unavailable),
                 labels);
    page.gauge("cairn_keyspace_lag_entries", "Log entries that the farthest follower of a range led here lacks.",
               number(one.lag_entries), labels);
    page.counter("cairn_keyspace_evicted_keys_total", "Keys that ranges led here have evicted.", number(one.evicted),
                 labels);
    page.gauge("cairn_keyspace_max_bytes", "The size limit of the keyspace; 0: it has none.", number(one.max_bytes),
               labels);
    page.gauge("cairn_keyspace_used_bytes",
               "What counts towards the size limit, in the whole cluster; 0 without a limit.", number(one.used_bytes),
               labels);
  }
}

}  // namespace cairn::server
