#include "test/sim/directed/lost_coordinators.h"

#include "server/replica/evaluation/intents.h"
#include "server/replica/replica.h"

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
}  // namespace

// The leader of the anchor has a decision that no follower has got, when it loses the coordinating node. It must not
// tell the other range of that decision, because the next leader of the anchor will not know it.
void decision_dies_with_its_leader(SpreadCluster& nodes) {
  Cluster& cluster = nodes.cluster;
  Connection writer(cluster, *nodes.bystander), reader(cluster, *nodes.system_leader);
  writer.send({{"MULTI"}, {"INCR", nodes.low.key}, {"INCR", nodes.high.key}, {"EXEC"}});
  const auto is_prepared = [&] { return has_intent(cluster, nodes.low) || has_intent(cluster, nodes.high); };
  require_situation(cluster.run_until(is_prepared, kSecond), "a range has an intent");
  const SpreadCluster::Range& anchor = has_intent(cluster, nodes.low) ? nodes.high : nodes.low;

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

  require_situation(cluster.poll_until([&] { return writer.has_all_replies(); }, Cluster::kPatience), "EXEC ends");
  require_equal_pair(reader.require({"MGET", nodes.low.key, nodes.high.key}));
  cluster.start(*anchor.leader);
}

// MGET has read its first key, and loses that lock before it reaches its second range. A write of both keys passes in
// between, so MGET has to begin again.
void reader_loses_its_first_lock(SpreadCluster& nodes) {
  Cluster& cluster = nodes.cluster;
  Connection reader(cluster, *nodes.bystander), writer(cluster, *nodes.system_leader);
  reader.require({"MSET", nodes.low.key, "old", nodes.high.key, "old"});
  cluster.settle();

  // The step is late, but not so late that the coordinating node would give the attempt up.
  Network& network = cluster.network();
  const std::pair late_way{nodes.bystander->node()->identity().node, nodes.high.leader->node()->identity().node};
  network.on_data = [&network, late_way](NodeId from, NodeId to, std::string_view /*frame*/) {
    network.distance = std::pair{from, to} == late_way ? 80 * kMillisecond : 0;
  };
  reader.send({{"MGET", nodes.low.key, nodes.high.key}});
  cluster.run_for(10 * kMillisecond);
  network.on_data = nullptr;
  network.distance = 0;
  network.reset(nodes.bystander->address(), nodes.low.leader->address());
  writer.require({"MSET", nodes.low.key, "new", nodes.high.key, "new"});
  require_situation(!reader.has_reply(), "the write passes the read");
  require_equal_pair(reader.receive());
}

}  // namespace cairn::sim::directed
