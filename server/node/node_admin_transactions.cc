// What a node tells operators about transactions across ranges.
#include <algorithm>

#include "server/node/node.h"
#include "server/node/node_admin.h"
#include "server/replica/replica.h"

namespace cairn::server {
namespace {

// Visits the transaction records of the ranges that this node leads, so that the cluster counts each record once.
void for_each_led_transaction_record(const DataPlane& data_plane,
                                     const std::function<void(const std::string&, const Intents::Record&)>& visit) {
  for (const auto& [range, replica] : data_plane.replicas()) {
    if (replica->core().role() != consensus::Role::kLeader) continue;
    const Intents* intents = replica->applier().intents();
    if (intents == nullptr) continue;
    for (const auto& [id, record] : intents->records()) visit(id, record);
  }
}

std::vector<TransactionFacts::HotLock> hottest_locks_of(const DataPlane& data_plane, const Directory& directory) {
  std::vector<TransactionFacts::HotLock> locks;
  for (LockContentionStats::Key& key : data_plane.counters().replica.hot_locks.hottest_first()) {
    const bool usual = is_default(key.keyspace);
    if (key.waits == 0 || (!usual && !directory.keyspaces().contains(key.keyspace))) continue;
    locks.push_back({usual ? "default" : directory.keyspace(key.keyspace).name, std::move(key.name), key.waits});
  }
  std::ranges::stable_sort(locks, std::greater(), &TransactionFacts::HotLock::waits);
  locks.resize(std::min(locks.size(), TransactionFacts::kHotLocksMax));
  return locks;
}

}  // namespace

TransactionFacts NodeAdmin::transactions() const {
  TransactionFacts facts{.durations = std::vector<uint64_t>(HistogramView::kBuckets),
                         .hot_locks = hottest_locks_of(data_plane_, directory())};
  const TransactionMetrics& own = data_plane_.counters().transactions;
  facts.committed = own.committed.get();
  facts.read = own.read.get();
  facts.failed = own.failed.get();
  facts.commits = own.groups.get();
  facts.retries = own.retries.get();
  facts.settled = own.settled.get();
  facts.lock_waits = data_plane_.counters().replica.lock_waits.get();
  std::ranges::copy(own.duration.view().counts, facts.durations.begin());
  for_each_led_transaction_record(data_plane_, [&](const std::string& id, const Intents::Record& record) {
    ++(record.decides ? facts.decisions : facts.intents);
    const auto seen = intents_seen_.find(id);
    if (record.decides || seen == intents_seen_.end()) return;
    facts.oldest_intent_ms = std::max<uint64_t>(facts.oldest_intent_ms, (now() - seen->second) / kMillisecond);
  });
  return facts;
}

void NodeAdmin::track_open_intent_ages() {
  std::map<std::string, Instant> open;
  for_each_led_transaction_record(data_plane_, [&](const std::string& id, const Intents::Record& record) {
    const auto seen = intents_seen_.find(id);
    if (!record.decides) open.emplace(id, seen != intents_seen_.end() ? seen->second : now());
  });
  intents_seen_ = std::move(open);
}

}  // namespace cairn::server
