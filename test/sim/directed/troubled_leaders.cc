#include "test/sim/directed/troubled_leaders.h"

#include <fmt/format.h>

#include <algorithm>

#include "server/replica/replica.h"
#include "server/routing/forward/connection_order.h"

namespace cairn::sim::directed {
namespace {
// Returns the two followers of `nodes.low`. The first one does not lead `nodes.high`.
std::pair<SimMachine*, SimMachine*> followers_of_low(SpreadCluster& nodes) {
  std::vector<SimMachine*> followers;
  for (SimMachine* machine : {nodes.bystander, nodes.system_leader, nodes.high.leader}) {
    if (nodes.cluster.replica(*machine, nodes.low.id) != nullptr) followers.push_back(machine);
  }
  require_situation(followers.size() == 2, "the range has two followers");
  return {followers.front(), followers.back()};
}

// A script on the leader of `nodes.low` keeps its key busy for much longer than a closed client waits for a leader.
void occupy_low_key(SpreadCluster& nodes, Connection& at_leader) {
  set_script_time(nodes.cluster, 3 * server::kClosedClientGrace);
  at_leader.send({long_script("return redis.call('DEL', KEYS[1])", {nodes.low.key})});
  nodes.cluster.run_for(20 * kMillisecond);
}

void transfer_low_at_once(SpreadCluster& nodes, SimMachine& target) {
  SimMachine& leader = *nodes.low.leader;
  leader.run_on_loop([&leader, range = nodes.low.id, to = target.node()->identity().node] {
    leader.node()->data_plane().transfer_leadership(*leader.node()->replicas().at(range), to);
  });
}
}  // namespace

// Two writes of one connection share a key, and each waits behind a script on another key. The first script ends during
// a transfer of the leadership, and the second one after that transfer has failed.
void pipeline_waits_through_a_failed_transfer(SpreadCluster& nodes) {
  Cluster& cluster = nodes.cluster;
  SimMachine &leader = *nodes.low.leader, &target = *followers_of_low(nodes).first;
  const std::string &shared = nodes.low.key, first = fmt::format("{{{}}}1", shared),
                    second = fmt::format("{{{}}}2", shared);
  Connection brief(cluster, leader), lasting(cluster, leader), client(cluster, leader);
  set_script_time(cluster, 400 * kMillisecond);
  brief.send({long_script("return redis.call('DEL', KEYS[1])", {first})});
  cluster.run_for(20 * kMillisecond);
  set_script_time(cluster, 1500 * kMillisecond);
  lasting.send({long_script("return redis.call('DEL', KEYS[1])", {second})});
  cluster.run_for(20 * kMillisecond);
  client.send({{"MSET", first, "", shared, "earlier"}, {"MSET", second, "", shared, "later"}});
  cluster.run_for(20 * kMillisecond);

  const server::Replica& replica = *cluster.replica(leader, nodes.low.id);
  cluster.ask(
      {.kind = server::Request::Kind::kTransfer, .range = nodes.low.id, .node = target.node()->identity().node});
  require_situation(cluster.run_until([&] { return !replica.leads(); }, 300 * kMillisecond), "a transfer begins");
  require_situation(pause_until(cluster, target, [&] { return client.has_all_replies(); }) && replica.is_elected(),
                    "the transfer fails");
  for (Connection* connection : {&brief, &lasting, &client, &client}) {
    if (const Reply got = connection->receive(); got.error())
      throw Violation("beside a transfer that fails, a command gets " + to_text(got));
  }
  if (const Reply got = client.require({"GET", shared}); got.text != "later")
    throw Violation("of two pipelined writes, this one remains: " + to_text(got));
}

// A client closes its sending side behind a pipeline. Its write is sent only when the slow command before it is
// answered, and then meets a short change of the leader.
void closed_client_meets_a_transfer_behind_a_slow_command(SpreadCluster& nodes) {
  Cluster& cluster = nodes.cluster;
  const auto [target, origin] = followers_of_low(nodes);
  Connection rival(cluster, *nodes.low.leader), client(cluster, *origin);
  cluster.network().distance = 10 * kMillisecond;
  occupy_low_key(nodes, rival);
  client.send({{"GET", nodes.low.key}, {"INCR", nodes.low.key}});
  client.close_sending_side();
  (void)client.receive();
  require_situation(!client.has_reply(), "the write waits for the read");
  transfer_low_at_once(nodes, *target);
  const server::Replica& replica = *cluster.replica(*nodes.low.leader, nodes.low.id);
  require_situation(cluster.run_until([&] { return !replica.leads(); }, cluster.network().distance / 2),
                    "the transfer begins before the write arrives");
  if (const Reply got = client.receive(); got.error())
    throw Violation("behind a slow read, the write of a closed client gets " + to_text(got));
  cluster.network().distance = 0;
}

// A write has queued at its leader for long, and its client has closed. The next leader must not get it, because that
// client may have written a newer value there. The judge of `crossing` allows this only if it has seen the transfer.
void abandoned_write_ends_with_its_leader(SpreadCluster& nodes) {
  Cluster& cluster = nodes.cluster;
  const auto [target, origin] = followers_of_low(nodes);
  Connection rival(cluster, *nodes.low.leader), client(cluster, *origin);
  occupy_low_key(nodes, rival);
  client.send({{"SET", nodes.low.key, "abandoned"}});
  client.close_sending_side();
  cluster.run_for(2 * server::kClosedClientGrace);
  const Instant before = cluster.world().now();
  transfer_low_at_once(nodes, *target);
  if (const Reply got = client.receive(); got.text != server::kClientClosed)
    throw Violation("after a long wait and a transfer, the write of a closed client gets " + to_text(got));
  if (!cluster.has_transferred_since(before, nodes.low.id))
    throw Violation("the checkers do not notice a leadership transfer");
  (void)rival.receive();
  if (!rival.require({"GET", nodes.low.key}).nil()) throw Violation("a write that was withdrawn is applied");
}

// A leader that is cut off takes the only job with a pop that never commits. So a second pop finds nothing there, and
// its time ends. The next leader has had the job all the time.
void pop_times_out_at_a_deposed_leader(SpreadCluster& nodes) {
  Cluster& cluster = nodes.cluster;
  SimMachine& leader = *nodes.low.leader;
  Connection client(cluster, leader);
  client.require({"RPUSH", nodes.low.key, "job"});
  cluster.settle();
  for (const auto& other : cluster.machines()) {
    cluster.network().cut(leader.address(), other->address());
    cluster.network().cut(other->address(), leader.address());
  }
  {
    Connection leaving(cluster, leader);
    leaving.send({{"LPOP", nodes.low.key}});
    cluster.run_for(5 * kMillisecond);
    client.send({{"BLPOP", nodes.low.key, "0.01"}});
    cluster.run_for(5 * kMillisecond);
  }
  const auto has_successor = [&] {
    const SimMachine* next = cluster.leader_of(nodes.low.id);
    return next != nullptr && next != &leader;
  };
  require_situation(cluster.poll_until(has_successor, 3 * kSecond) && !client.has_reply(), "another node leads");
  cluster.network().heal_all();
  if (const Reply got = client.receive(); got.items.empty() || got.items.back().text != "job")
    throw Violation("a pop whose key has had a job all the time gets " + to_text(got));
}

// A script reads a write that cannot commit yet, and lets its other range go. A later write there is acknowledged. A
// read that comes after all this must not show an older state than the script has seen, even on a follower.
void follower_reads_what_a_transaction_has_seen(SpreadCluster& nodes) {
  Cluster& cluster = nodes.cluster;
  SimMachine& leader = *nodes.low.leader;
  const auto [follower, distant] = followers_of_low(nodes);
  Connection writer(cluster, leader), snapshot(cluster, *follower), rival(cluster, *nodes.high.leader);
  Connection reader(cluster, *follower);
  writer.require({"MSET", nodes.low.key, "old", nodes.high.key, "old"});
  reader.require({"READONLY"});
  cluster.settle();

  follower->hang_disk(150 * kMillisecond);
  cluster.network().slow(leader.address(), distant->address(), 1'000'000 * kSecond, true);
  writer.send({{"SET", nodes.low.key, "new"}});
  cluster.run_for(2 * kMillisecond);
  snapshot.send({{"EVAL_RO", "return redis.call('MGET', unpack(KEYS))", "2", nodes.low.key, nodes.high.key}});
  cluster.run_for(10 * kMillisecond);
  rival.require({"SET", nodes.high.key, "new"});
  require_situation(!writer.has_reply() && !snapshot.has_reply(), "the first write is not committed");
  cluster.network().heal_all();
  const Reply later = reader.require({"GET", nodes.low.key}), seen = snapshot.receive();
  require_situation(seen.items.size() == 2 && seen.items[0].text == "new" && seen.items[1].text == "old",
                    "the script lies between the two writes");
  if (later.text != "new") throw Violation("after both writes a follower answers " + to_text(later));
  (void)writer.receive();
}

}  // namespace cairn::sim::directed
