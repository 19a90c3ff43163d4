#include "test/sim/directed/lost_coordinators.h"

#include <algorithm>
#include <memory>
#include <optional>

#include "server/coordination/cut/consistent_cut_coordinator.h"
#include "server/replica/evaluation/intents.h"
#include "server/replica/replica.h"
#include "sharding/slot.h"

namespace cairn::sim::directed {
namespace {
bool has_intent(Cluster& cluster, const SpreadCluster::Range& range) {
  const server::Intents* intents = cluster.replica(*range.leader, range.id)->applier().intents();
  return intents != nullptr && !intents->records().empty();
}

void require_equal_pair(const Reply& values) {
  if (values.items.size() != 2 || values.items[0].text != values.items[1].text)
    throw Violation("two keys that are only written together are read as " + to_text(values));
}

LogIndex last_index(Cluster& cluster, const SpreadCluster::Range& range) {
  return cluster.replica(*range.leader, range.id)->core().last_index();
}

// From now on, data frames from the bystander to `leader` take `delay` longer. A delay of 0 ends that.
void delay_steps(SpreadCluster& nodes, SimMachine& leader, Duration delay) {
  Network& network = nodes.cluster.network();
  const std::pair late_way{nodes.bystander->node()->identity().node, leader.node()->identity().node};
  network.distance = 0;
  // This runs before on_data. Without it the next heartbeats of any node would be late too, and leaders might change.
  network.on_frame = [&network](std::string_view /*frame*/) { network.distance = 0; };
  network.on_data = [&network, late_way, delay](NodeId from, NodeId to, std::string_view /*frame*/) {
    network.distance = std::pair{from, to} == late_way ? delay : 0;
  };
}

// The bystander coordinates a transaction that increments both keys. After construction one range has an intent, and
// the decision has not been sent to the other one, the anchor.
struct PreparedTransaction {
  explicit PreparedTransaction(SpreadCluster& spread)
      : nodes(spread), cluster(spread.cluster), writer(cluster, *nodes.bystander) {
    writer.send({{"MULTI"}, {"INCR", nodes.low.key}, {"INCR", nodes.high.key}, {"EXEC"}});
    const auto is_prepared = [&] { return has_intent(cluster, nodes.low) || has_intent(cluster, nodes.high); };
    require_situation(cluster.run_until(is_prepared, kSecond), "a range has an intent");
    if (has_intent(cluster, anchor)) std::swap(anchor, prepared);
  }

  // The anchor commits the decision, and the step that tells the prepared range of it stays in the network for seconds.
  void commit_only_in_anchor() {
    cluster.network().slow(nodes.bystander->address(), prepared.leader->address(), 1'000'000 * kSecond, true);
    require_situation(cluster.run_until([&] { return has_intent(cluster, anchor); }, kSecond), "the anchor decides");
  }

  void require_all_or_nothing() {
    require_equal_pair(Connection(cluster, *nodes.system_leader).require({"MGET", nodes.low.key, nodes.high.key}));
  }

  SpreadCluster& nodes;
  Cluster& cluster;
  Connection writer;
  SpreadCluster::Range anchor = nodes.low, prepared = nodes.high;
};
}  // namespace

// The leader of the anchor has a decision that no follower has got, when it loses the coordinating node. It must not
// tell the other range of that decision, because the next leader of the anchor will not know it.
void decision_dies_with_its_leader(SpreadCluster& nodes) {
  Cluster& cluster = nodes.cluster;
  PreparedTransaction transaction(nodes);
  const SpreadCluster::Range& anchor = transaction.anchor;

  cluster.network().faults.drop = 1;  // The steps of transactions still arrive.
  const consensus::ReplicatedLog& log = cluster.replica(*anchor.leader, anchor.id)->core();
  require_situation(cluster.run_until([&] { return log.last_index() > log.commit_index(); }, 20 * kMillisecond),
                    "the anchor has proposed its decision");
  cluster.network().reset(nodes.bystander->address(), anchor.leader->address());
  cluster.run_for(70 * kMillisecond);  // This spans a tick of the leader.
  require_situation(log.last_index() > log.commit_index(), "the decision is not committed");
  anchor.leader->kill(false);
  cluster.run_for(5 * kMillisecond);
  cluster.network().faults.drop = 0;

  require_situation(cluster.poll_until([&] { return transaction.writer.has_all_replies(); }, Cluster::kPatience),
                    "EXEC ends");
  transaction.require_all_or_nothing();
  cluster.start(*anchor.leader);
}

// A script has read its first key, and loses that lock before it reaches its second range. A write of both keys passes
// in between, so the script has to begin again.
void reader_loses_its_first_lock(SpreadCluster& nodes) {
  Cluster& cluster = nodes.cluster;
  Connection reader(cluster, *nodes.bystander), writer(cluster, *nodes.system_leader);
  reader.require({"MSET", nodes.low.key, "old", nodes.high.key, "old"});
  cluster.settle();

  // The step is late, but not so late that the coordinating node would give the attempt up.
  delay_steps(nodes, *nodes.high.leader, 80 * kMillisecond);
  reader.send({{"EVAL_RO", "return redis.call('MGET', unpack(KEYS))", "2", nodes.low.key, nodes.high.key}});
  cluster.run_for(10 * kMillisecond);
  delay_steps(nodes, *nodes.high.leader, 0);
  cluster.network().reset(nodes.bystander->address(), nodes.low.leader->address());
  writer.require({"MSET", nodes.low.key, "new", nodes.high.key, "new"});
  require_situation(!reader.has_reply(), "the write passes the read");
  require_equal_pair(reader.receive());
}

// The decision is still on its way when the prepared range loses the coordinating node and asks the anchor. The anchor
// answers that the transaction has aborted, so it must refuse the decision when that arrives.
void decision_arrives_after_an_abort(SpreadCluster& nodes) {
  constexpr Duration kDelay = 300 * kMillisecond;
  Cluster& cluster = nodes.cluster;
  PreparedTransaction transaction(nodes);
  const SpreadCluster::Range &anchor = transaction.anchor, &prepared = transaction.prepared;
  delay_steps(nodes, *anchor.leader, kDelay);
  cluster.run_for(10 * kMillisecond);
  delay_steps(nodes, *anchor.leader, 0);
  cluster.network().reset(nodes.bystander->address(), prepared.leader->address());
  require_situation(
      cluster.run_until([&] { return !has_intent(cluster, prepared); }, kDelay) && !has_intent(cluster, anchor),
      "the intent is aborted before the decision arrives");
  require_situation(cluster.poll_until([&] { return transaction.writer.has_all_replies(); }, Cluster::kPatience),
                    "EXEC ends");
  transaction.require_all_or_nothing();
}

// The coordinating node dies before the prepared range has heard of the commit. That range then asks the anchor, which
// must still have the decision, or it would answer that the transaction has aborted.
void coordinator_dies_after_its_decision(SpreadCluster& nodes) {
  Cluster& cluster = nodes.cluster;
  PreparedTransaction transaction(nodes);
  transaction.commit_only_in_anchor();
  // This is longer than a coordinator collects the decisions that may be forgotten.
  cluster.run_for(50 * kMillisecond);
  require_situation(has_intent(cluster, transaction.prepared), "the prepared range has not heard of the commit");
  nodes.bystander->kill(false);
  cluster.network().heal_all();
  transaction.require_all_or_nothing();
}

// A range is ordered to split while it has the intent of a committed transaction. The intent would go to the new range
// and its key would stay, so the split has to wait until the intent is resolved.
void split_waits_for_an_intent(SpreadCluster& nodes) {
  Cluster& cluster = nodes.cluster;
  const auto split_of = [](const SpreadCluster::Range& range) {
    const auto behind_key = static_cast<uint16_t>(sharding::key_slot(range.key) + 1);
    return server::Request{.kind = server::Request::Kind::kSplit, .range = range.id, .slot = behind_key};
  };
  require_situation(cluster.would_grant(split_of(nodes.low)) && cluster.would_grant(split_of(nodes.high)),
                    "the ranges may split");
  PreparedTransaction transaction(nodes);
  transaction.commit_only_in_anchor();
  const SpreadCluster::Range& prepared = transaction.prepared;
  const auto shape = [&] { return cluster.replica(*prepared.leader, prepared.id)->shape(); };
  cluster.ask(split_of(prepared));
  const auto is_ordered = [&] { return shape().order.kind == sharding::RangeOrder::Kind::kSplit; };
  require_situation(cluster.run_until(is_ordered, kSecond) && has_intent(cluster, prepared),
                    "the order meets the intent");
  const auto has_split = [&] { return shape().last_slot == sharding::key_slot(prepared.key); };
  require_situation(cluster.poll_until(has_split, Cluster::kPatience), "the range splits");
  cluster.network().heal_all();
  cluster.settle();
  transaction.require_all_or_nothing();
}

// A consistent snapshot has marked the low range, and loses that lock before it reaches the high range. One client
// writes the low key and then the high key in between. A snapshot with only the later write never existed as a state of
// the cluster, so the coordinator has to begin again.
void snapshot_loses_its_first_lock(SpreadCluster& nodes) {
  Cluster& cluster = nodes.cluster;
  Connection writer(cluster, *nodes.system_leader);
  cluster.settle();
  const LogIndex low_before = last_index(cluster, nodes.low), high_before = last_index(cluster, nodes.high);
  const auto taken = std::make_shared<std::optional<Result<server::Cut>>>();
  server::ConsistentCutCoordinator& cuts = nodes.bystander->node()->data_plane().cuts();
  delay_steps(nodes, *nodes.high.leader, 80 * kMillisecond);
  nodes.bystander->run_on_loop(
      [&cuts, taken] { cuts.take_cluster_snapshot([taken](Result<server::Cut> cut) { *taken = std::move(cut); }); });
  require_situation(cluster.run_until([&] { return last_index(cluster, nodes.low) > low_before; }, kSecond),
                    "the low range has its mark");
  cluster.run_for(10 * kMillisecond);
  delay_steps(nodes, *nodes.high.leader, 0);
  cluster.network().reset(nodes.bystander->address(), nodes.low.leader->address());

  const auto write = [&](const SpreadCluster::Range& range) {
    writer.require({"SET", range.key, "new"});
    return last_index(cluster, range);
  };
  const LogIndex earlier = write(nodes.low), later = write(nodes.high);
  require_situation(later == high_before.next(), "both writes come before the mark of the high range");
  require_situation(cluster.poll_until([&] { return taken->has_value(); }, Cluster::kPatience) && **taken,
                    "a snapshot is taken");
  const auto contains = [&](const SpreadCluster::Range& range, LogIndex index) {
    return std::ranges::any_of(
        (**taken)->parts, [&](const server::CutPart& part) { return part.range.id == range.id && part.mark > index; });
  };
  if (contains(nodes.high, later) && !contains(nodes.low, earlier))
    throw Violation("a consistent snapshot has a write, and lacks one that was acknowledged before it");
}

}  // namespace cairn::sim::directed
