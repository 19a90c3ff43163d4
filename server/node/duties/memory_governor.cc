#include "server/node/duties/memory_governor.h"

#include <fmt/format.h>

#include <algorithm>

#include "base/memory_budget.h"
#include "base/units.h"
#include "server/cluster/state/data_plane_metrics.h"
#include "server/cluster/state/node_state.h"
#include "server/coordination/cache/size_limits.h"
#include "server/node/data_plane/data_plane.h"
#include "server/replica/replica.h"
#include "storage/tablet/tablet.h"
#include "storage/tablet/tablet_store.h"

namespace cairn::server {
namespace {
// The interval between measurements grows with the replicas, so their share of the CPU stays constant.
constexpr Duration kLogPauseForEachReplica = 50 * kMicrosecond;
constexpr uint64_t kLogBytesWorthAFlush = 1U << 20;
constexpr uint64_t kEvictedAtOnceMax = 8U << 20;  // That takes the event loop about a millisecond.
constexpr Duration kExhaustedBeforeWarning = 10 * kSecond, kBudgetWarningEvery = 3600 * kSecond;

// Drops old log entries from memory. A follower that still needs them gets a snapshot instead.
void trim_in_memory_log(Replica& replica, uint64_t bytes_max) {
  replica.log_compactor().discard_unneeded_entries(bytes_max);
  const consensus::ReplicatedLog& log = replica.core();
  storage::Tablet& tablet = replica.tablet();
  const bool waits_for_flush = log.held_from() > tablet.flushed().index && log.held_from() <= tablet.applied().index;
  if (waits_for_flush && log.log_bytes() > std::max(2 * bytes_max, kLogBytesWorthAFlush)) tablet.flush();
}
}  // namespace

uint64_t log_memory(const consensus::ReplicatedLog& log) {
  const uint64_t entries = log.last_index().next().value - log.first_index().value;
  return log.log_bytes() + entries * sizeof(consensus::Entry);
}

uint64_t max_min_fair_cap(std::vector<uint64_t> sizes, uint64_t total) {
  std::ranges::sort(sizes);
  for (size_t i = 0; i < sizes.size(); total -= sizes[i++]) {
    const uint64_t share = total / (sizes.size() - i);
    if (sizes[i] > share) return share;
  }
  return UINT64_MAX;
}

void MemoryGovernor::tick() {
  measure_storage_memory();
  if (loop_.now() >= logs_due_) trim_logs_over_memory_share();
  if (process_bytes) estimate_untracked_memory();
  if (state_.options.cache_follows_budget && !shrinks_on_) resize_caches_to_free_budget();
  warn_if_exhausted();
  state_.memory->resolve_stalled_memory_waits(loop_.now());
}

void MemoryGovernor::measure_storage_memory() {
  MemoryBudget& budget = *state_.memory;
  const storage::StoreResources store = data_plane_.store().resources();
  KeyUseTable& uses = data_plane_.size_limits().uses();
  uses.set_bytes_max(budget.total() / 16);
  budget.set_measured(MemoryConsumer::kMemtables, data_plane_.store().memtable_bytes());
  budget.set_measured(MemoryConsumer::kBlockCache, store.cache_bytes);
  budget.set_measured(MemoryConsumer::kKeyCaches, store.hot_row_bytes + uses.bytes());
  budget.set_measured(MemoryConsumer::kTableIndexes, store.index_bytes);
  budget.set_measured(MemoryConsumer::kCompactions, store.job_bytes);
  // The effects of a write that is not committed are in the log, and once more in the leader's overlay.
  const ReplicaMetrics& replicas = data_plane_.counters().replica;
  budget.set_measured(MemoryConsumer::kCommands, replicas.waiting_bytes + replicas.pending_bytes);
}

void MemoryGovernor::trim_logs_over_memory_share() {
  const auto& replicas = data_plane_.replicas();
  logs_due_ = loop_.now() + replicas.size() * kLogPauseForEachReplica;
  MemoryBudget& budget = *state_.memory;
  uint64_t payloads = 0, all = 0;
  for (const auto& [range, replica] : replicas) {
    payloads += replica->core().log_bytes();
    all += log_memory(replica->core());
  }
  budget.set_measured(MemoryConsumer::kLogEntries, all);
  // The logs may use half of the memory that they share with the block cache, because sending a snapshot costs more
  // than a smaller cache does.
  const uint64_t share = std::max(budget.total() / 16, (payloads + budget.left()) / 2);
  if (payloads <= share) return;
  std::vector<uint64_t> sizes;
  for (const auto& [range, replica] : replicas) sizes.push_back(replica->core().log_bytes());
  const uint64_t cap = max_min_fair_cap(std::move(sizes), share / 4 * 3);
  std::vector<RangeId> above;
  for (const auto& [range, replica] : replicas) {
    if (replica->core().log_bytes() > cap) above.push_back(range);
  }
  for (const RangeId range : above) {
    if (Replica* replica = data_plane_.ranges().find(range)) trim_in_memory_log(*replica, cap);
  }
}

// Estimates the memory that no known consumer accounts for. The estimate rises at once and falls slowly, so that a
// reservation that is not yet in use still shrinks the block cache, and short dips do not grow it.
void MemoryGovernor::estimate_untracked_memory() {
  MemoryBudget& budget = *state_.memory;
  const uint64_t before = budget.used(MemoryConsumer::kOther);
  const uint64_t known = budget.total_used_bytes() - before;
  const uint64_t now = std::max(process_bytes(), known) - known;
  budget.set_measured(MemoryConsumer::kOther, now >= before ? now : before - (before - now + 15) / 16);
}

void MemoryGovernor::resize_caches_to_free_budget() {
  const MemoryBudget& budget = *state_.memory;
  const uint64_t wanted = std::max(budget.left(), budget.total() / 64);
  const uint64_t held = data_plane_.store().resources().cache_bytes;
  const uint64_t reachable = held - std::min(held, kEvictedAtOnceMax);
  data_plane_.store().set_cache_capacity(std::max(wanted, reachable));
  shrinks_on_ = reachable > wanted;
  if (shrinks_on_) loop_.run_after(kMillisecond, [this] { resize_caches_to_free_budget(); });
}

void MemoryGovernor::warn_if_exhausted() {
  const MemoryBudget& budget = *state_.memory;
  const Instant now = loop_.now();
  exhausted_since_ = budget.exhausted() ? std::min(exhausted_since_, now) : kNever;
  if (exhausted_since_ == kNever || now < exhausted_since_ + kExhaustedBeforeWarning) return;
  if (warned_at_ != kNever && now < warned_at_ + kBudgetWarningEvery) return;
  warned_at_ = now;
  std::string parts;
  for (size_t i = 0; i < kMemoryConsumerNames.size(); ++i) {
    const uint64_t bytes = budget.used(static_cast<MemoryConsumer>(i));
    if (bytes >= budget.total() / 16) parts += fmt::format(", {} {}", kMemoryConsumerNames.at(i), size_text(bytes));
  }
  loop_.note(LogLevel::kWarn, fmt::format("memory.budget of {} is too small: this node needs {} that it cannot "
                                          "give back{}",
                                          size_text(budget.total()), size_text(budget.unreclaimable_bytes()), parts));
}

}  // namespace cairn::server
