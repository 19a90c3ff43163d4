// Transactions across ranges, and the locks that commands wait for: of this node, and of all.
#include <algorithm>
#include <map>

#include "server/admin/data_routes.h"
#include "server/node/node_admin.h"

namespace cairn::server {
namespace {

using nlohmann::json;
using HotLock = TransactionFacts::HotLock;

// Sums the lock waits of each key over all nodes. Several nodes report the same key if its range has changed leaders.
std::vector<HotLock> hottest_locks_across_nodes(const std::vector<TransactionFacts>& nodes) {
  std::map<std::pair<std::string, std::string>, uint64_t> waits;
  for (const TransactionFacts& facts : nodes) {
    for (const HotLock& lock : facts.hot_locks) waits[{lock.keyspace, lock.key}] += lock.waits;
  }
  std::vector<HotLock> locks;
  locks.reserve(waits.size());
  for (const auto& [name, count] : waits) locks.push_back({name.first, name.second, count});
  std::ranges::stable_sort(locks, std::greater(), &HotLock::waits);
  locks.resize(std::min(locks.size(), TransactionFacts::kHotLocksMax));
  return locks;
}

json hot_locks_json(const std::vector<HotLock>& locks) {
  json list = json::array();
  for (const HotLock& lock : locks) {
    list.push_back({{"keyspace", lock.keyspace}, {"waits", lock.waits}});
    set_json_text_or_escaped(list.back(), "key", lock.key);
  }
  return list;
}

json transactions_json(bool with_keys, const std::vector<TransactionFacts>& nodes) {
  HistogramView durations;
  uint64_t oldest_ms = 0;
  for (const TransactionFacts& facts : nodes) {
    oldest_ms = std::max(oldest_ms, facts.oldest_intent_ms);
    for (size_t i = 0; i < facts.durations.size(); ++i)
      durations.counts[std::min(i, HistogramView::kBuckets - 1)] += facts.durations[i];
  }
  const auto sum = [&](uint64_t TransactionFacts::*figure) {
    uint64_t total = 0;
    for (const TransactionFacts& facts : nodes) total += facts.*figure;
    return total;
  };
  const auto quantile_us = [&](double share) { return static_cast<uint64_t>(durations.quantile_s(share) * 1e6); };
  return {{"committed", sum(&TransactionFacts::committed)},
          {"read", sum(&TransactionFacts::read)},
          {"failed", sum(&TransactionFacts::failed)},
          {"commits", sum(&TransactionFacts::commits)},
          {"retries", sum(&TransactionFacts::retries)},
          {"duration_us", {{"count", durations.total()}, {"p50", quantile_us(0.5)}, {"p99", quantile_us(0.99)}}},
          {"lock_waits", sum(&TransactionFacts::lock_waits)},
          {"settled", sum(&TransactionFacts::settled)},
          {"intents", sum(&TransactionFacts::intents)},
          {"decisions", sum(&TransactionFacts::decisions)},
          {"oldest_intent_ms", oldest_ms},
          {"hot_locks", with_keys ? hot_locks_json(hottest_locks_across_nodes(nodes)) : json(nullptr)}};
}

json cluster_transactions_json(const AdminSources& s, bool with_keys) {
  std::vector<TransactionFacts> counted;
  json nodes = json::array(), missing = json::array();
  for (const PeerView& peer : s.node->peers()) {
    const NodeId id = peer.record.id;
    std::optional<TransactionFacts> facts;
    if (id == s.node->identity().node) {
      facts = s.node->transactions();
    } else if (peer.reachable) {
      facts = s.node->report_of(id).facts.value_or(NodeFacts()).transactions;
    }
    if (facts) {
      nodes.push_back(
          {{"node", id.value}, {"name", peer.record.name}, {"figures", transactions_json(with_keys, {*facts})}});
      counted.push_back(std::move(*facts));
    } else if (peer.record.membership != Membership::kLost) {
      missing.push_back(id.value);
    }
  }
  return {{"together", transactions_json(with_keys, counted)},
          {"nodes", std::move(nodes)},
          {"missing", std::move(missing)}};
}

}  // namespace

void add_transaction_routes(RouteTable& table, const AdminSources& s) {
  table.push_back({.method = "GET",
                   .path = "/v1/transactions",
                   .id = "getTransactions",
                   .summary = "Transactions across ranges and the hottest locks, of all nodes",
                   .access = Access::kViewer,
                   .runs_on = RunsOn::kRangeLoop,
                   .parameters = {},
                   .body = {},
                   .answers = {{200, kJson, "ClusterTransactions", "Those of other nodes are up to 3 s old"}},
                   .run = [&s](const CallPointer& call, const AdminDone& done) {
                     done(json_reply(cluster_transactions_json(s, may_read_all_keys(s, *call))));
                   }});
  table.push_back({.method = "GET",
                   .path = "/v1/node/transactions",
                   .id = "getNodeTransactions",
                   .summary = "Transactions across ranges and the hottest locks, of this node",
                   .access = Access::kViewer,
                   .runs_on = RunsOn::kRangeLoop,
                   .parameters = {},
                   .body = {},
                   .answers = {{200, kJson, "TransactionFigures", "As they are now"}},
                   .run = [&s](const CallPointer& call, const AdminDone& done) {
                     done(json_reply(transactions_json(may_read_all_keys(s, *call), {s.node->transactions()})));
                   }});
}

}  // namespace cairn::server
