#include "server/admin/cluster_history.h"

#include <algorithm>

namespace cairn::server {
namespace {

// Reports are not synchronized with sampling, so a sample may find no new report. A node counts as missing only after
// more such samples in a row.
constexpr size_t kSilentLooksBorne = 2;

// CONFIG RESETSTAT sets a counter back to zero.
uint64_t counter_growth(uint64_t now, uint64_t before) { return now >= before ? now - before : now; }

HistogramView histogram_growth(const std::vector<uint64_t>& now, const std::vector<uint64_t>& before) {
  HistogramView grown;
  for (size_t i = 0; i < now.size(); ++i)
    grown.counts[std::min(i, HistogramView::kBuckets - 1)] += counter_growth(now[i], i < before.size() ? before[i] : 0);
  return grown;
}

void add_buckets(HistogramView& sum, const HistogramView& more) {
  for (size_t i = 0; i < HistogramView::kBuckets; ++i) sum.counts[i] += more.counts[i];
}

std::optional<ClusterHistory::Latency> latency_quantiles_of(const HistogramView& times) {
  if (times.total() == 0) return std::nullopt;
  return ClusterHistory::Latency{times.quantile_s(0.5), times.quantile_s(0.99)};
}

}  // namespace

void ClusterHistory::Work::add(const Work& later) {
  ms += later.ms;
  commands += later.commands;
  log_syncs += later.log_syncs;
  busy_us += later.busy_us;
  add_buckets(reads, later.reads);
  add_buckets(writes, later.writes);
  connections = later.connections;
  memory_bytes = later.memory_bytes;
  disk_bytes = later.disk_bytes;
}

ClusterHistory::Figures ClusterHistory::Work::compute_rates_and_latencies() const {
  const double seconds = static_cast<double>(std::max<uint64_t>(ms, 1)) / 1000;
  return {.commands_per_s = static_cast<double>(commands) / seconds,
          .log_syncs_per_s = static_cast<double>(log_syncs) / seconds,
          .busy_share = std::min(1.0, static_cast<double>(busy_us) / 1e6 / seconds),
          .reads = latency_quantiles_of(reads),
          .writes = latency_quantiles_of(writes),
          .connections = connections,
          .memory_bytes = memory_bytes,
          .disk_bytes = disk_bytes};
}

void ClusterHistory::Member::add_load_report(const NodeFacts& facts) {
  if (!facts.load || facts.load == counters) {
    ++silent_looks;
    return;
  }
  const LoadFacts& now = *facts.load;
  // The counters of a process that has just started began at zero. For an older process, the first report only gives
  // the baseline.
  const bool same_process = counters && counters->incarnation == now.incarnation;
  if (same_process || now.uptime_ms <= (kSilentLooksBorne + 1) * kLookPeriod / kMillisecond) {
    const LoadFacts before = same_process ? *counters : LoadFacts();
    work = Work{.ms = counter_growth(now.uptime_ms, before.uptime_ms),
                .commands = counter_growth(now.commands, before.commands),
                .log_syncs = counter_growth(now.log_syncs, before.log_syncs),
                .busy_us = counter_growth(now.busy_us, before.busy_us),
                .reads = histogram_growth(now.reads, before.reads),
                .writes = histogram_growth(now.writes, before.writes),
                .connections = now.connections,
                .memory_bytes = facts.memory_bytes,
                .disk_bytes = facts.disk_bytes};
  } else {
    work.reset();
  }
  counters = now;
  silent_looks = 0;
}

// The cluster's quantiles come from the sum of the histograms, because quantiles cannot be added.
ClusterHistory::Point ClusterHistory::OpenPoint::aggregate_into_point() const {
  Point point{.at = at, .cluster = {}, .nodes = {}, .missing = {missing.begin(), missing.end()}};
  HistogramView reads, writes;
  point.nodes.reserve(work.size());
  for (const auto& [node, done] : work) {
    const Figures& own = point.nodes.emplace_back(node, done.compute_rates_and_latencies()).second;
    point.cluster.commands_per_s += own.commands_per_s;
    point.cluster.log_syncs_per_s += own.log_syncs_per_s;
    point.cluster.busy_share = std::max(point.cluster.busy_share, own.busy_share);
    point.cluster.connections += own.connections;
    point.cluster.memory_bytes += own.memory_bytes;
    point.cluster.disk_bytes += own.disk_bytes;
    add_buckets(reads, done.reads);
    add_buckets(writes, done.writes);
  }
  point.cluster.reads = latency_quantiles_of(reads);
  point.cluster.writes = latency_quantiles_of(writes);
  return point;
}

void ClusterHistory::record_load_sample(Instant now, const std::map<NodeId, std::optional<NodeFacts>>& members,
                                        Duration report_interval) {
  const size_t silent_looks_borne = kSilentLooksBorne + report_interval / kLookPeriod;
  std::erase_if(members_, [&](const auto& known) { return !members.contains(known.first); });
  std::map<NodeId, Work> work;
  std::set<NodeId> missing;
  for (const auto& [node, facts] : members) {
    Member& member = members_[node];
    if (facts) member.add_load_report(*facts);
    if (!facts || member.silent_looks > silent_looks_borne) member.work.reset();
    // A node that has just joined is not missing while its first report is on its way.
    const bool is_newcomer = ++member.looks <= silent_looks_borne + 1 && !member.counters && latest_point() != nullptr;
    if (member.work) {
      work.emplace(node, *member.work);
    } else if (!is_newcomer) {
      missing.insert(node);
    }
  }
  // Skip the first samples while reports are still missing, so that startup does not look like an outage in the charts.
  if (latest_point() == nullptr && !missing.empty() && ++early_looks_ <= kSilentLooksBorne + 1) return;
  for (size_t span = 0; span < kSpans.size(); ++span) {
    auto& [closed, open] = resolutions_[span];
    open.at = now;
    for (const auto& [node, done] : work) open.work[node].add(done);
    open.missing.insert(missing.begin(), missing.end());
    if (++open.looks < kSpans[span].looks_of_point) continue;
    closed.push_back(open.aggregate_into_point());
    open = {};
    if (closed.size() > kSpans[span].points) closed.pop_front();
  }
}

std::vector<ClusterHistory::Point> ClusterHistory::points(size_t resolution_index) const {
  const auto& [closed, open] = resolutions_.at(resolution_index);
  std::vector<Point> all(closed.begin(), closed.end());
  if (open.looks > 0) all.push_back(open.aggregate_into_point());
  return all;
}

const ClusterHistory::Point* ClusterHistory::latest_point() const {
  static_assert(kSpans.front().looks_of_point == 1);
  return resolutions_.front().closed.empty() ? nullptr : &resolutions_.front().closed.back();
}

}  // namespace cairn::server
