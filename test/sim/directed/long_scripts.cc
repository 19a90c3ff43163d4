#include "test/sim/directed/long_scripts.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "server/cluster/state/data_plane_metrics.h"
#include "server/replica/replica.h"

namespace cairn::sim::directed {
namespace {

// Returns a key in the slot of `nodes.low.key`, which scripts use without naming it.
std::string unnamed_key(const SpreadCluster& nodes) { return fmt::format("{{{}}}unnamed", nodes.low.key); }

// A background script ends while the later command `large` has a part of its rows in the log. Both count their versions
// on from the same number. The script comes first, so those rows are removed, and `large` runs again.
void overtake_staged_rows(SpreadCluster& nodes, const std::string& script, const Words& large) {
  constexpr Duration kRunTime = 400 * kMillisecond, kOverlap = 30 * kMillisecond;
  Cluster& cluster = nodes.cluster;
  SimMachine& leader = *nodes.low.leader;
  set_script_time(cluster, kRunTime);
  Connection first(cluster, leader), second(cluster, leader);
  const Instant script_ends = cluster.world().now() + kRunTime;
  first.send({long_script(script, {nodes.low.key})});
  cluster.run_for(kRunTime - kOverlap);
  const server::Replica& replica = *cluster.replica(leader, nodes.low.id);
  const LogIndex before = replica.applied();
  second.send({large});
  require_situation(cluster.run_until([&] { return replica.applied() > before; }, kOverlap), "rows are staged");
  for (const auto& machine : cluster.machines()) {
    if (machine.get() != &leader) machine->pause(script_ends + kOverlap - cluster.world().now());
  }
  cluster.run_for(script_ends + kOverlap / 2 - cluster.world().now());
  require_situation(!first.has_reply() && !second.has_reply(), "both commands are under way");
  for (Connection* connection : {&first, &second}) {
    if (const Reply got = connection->receive(); got.error())
      throw Violation("where a script overtakes staged rows, a command gets " + to_text(got));
  }
  cluster.settle();
}
}  // namespace

// The script ends before its origin next renews its locks, so only the leaders know of the kill.
void script_across_ranges_is_killed(SpreadCluster& nodes) {
  Cluster& cluster = nodes.cluster;
  set_script_time(cluster, 300 * kMillisecond);
  Connection client(cluster, *nodes.bystander), admin(cluster, *nodes.system_leader);
  const Words keys{nodes.low.key, nodes.high.key};
  for (const char* command : {"INCR", "GET"}) {
    client.send({long_script(fmt::format("redis.call('{0}', KEYS[1]) redis.call('{0}', KEYS[2])", command), keys)});
    cluster.run_for(100 * kMillisecond);
    require_situation(admin.ask({"SCRIPT", "KILL"}).text == "OK", "SCRIPT KILL finds the script");
    const Reply got = client.receive();
    if (!got.text.contains("killed") || admin.require({"EXISTS", keys.front(), keys.back()}).number != 0)
      throw Violation("after the OK of SCRIPT KILL the script gets " + to_text(got));
  }
}

// Three scripts share the two threads of one node, in a leader and in the origin of a transaction.
void scripts_wait_for_a_thread(SpreadCluster& nodes) {
  constexpr Duration kRunTime = 35 * kSecond;  // Two such runs take longer than a script may.
  Cluster& cluster = nodes.cluster;
  set_script_time(cluster, kRunTime);
  std::vector<std::unique_ptr<Connection>> clients;
  for (int i = 0; i < 4; ++i) {
    Words keys{fmt::format("{{{}}}{}", nodes.low.key, i)};
    if (i == 3) keys.push_back(nodes.high.key);
    clients.emplace_back(std::make_unique<Connection>(cluster, *nodes.low.leader))
        ->send({long_script("return redis.call('INCR', KEYS[1])", keys)});
    cluster.run_for(10 * kMillisecond);
  }
  cluster.run_for(kRunTime + kSecond);
  require_situation(clients[1]->has_reply() && !clients[2]->has_reply() && !clients[3]->has_reply(),
                    "two scripts wait");
  cluster.run_for(kRunTime);
  for (const auto& client : clients) {
    if (const Reply got = client->receive(); got.number != 1)
      throw Violation("a script that has waited for its thread gets " + to_text(got));
  }
}

// A script deletes the keys that it lists. A write spoils its first run, so the second one has the write hold. Reads
// pass then, unless they meet an expired key. Whatever else happens, the script counts once.
void commands_during_a_write_hold(SpreadCluster& nodes) {
  enum Event : uint8_t { kNothing, kCut, kSplit, kFailover, kKill };
  constexpr Duration kRunTime = 400 * kMillisecond, kPrompt = 20 * kMillisecond;
  Cluster& cluster = nodes.cluster;
  const Words purge = long_script(
      "for _, key in ipairs(redis.call('KEYS', 'cache:*')) do redis.call('DEL', key) end return redis.call('INCR', "
      "'n')",
      {});
  for (const Event event : {kNothing, kCut, kSplit, kFailover, kKill}) {
    if (count_ranges(cluster) > 1) reshape(cluster);
    set_script_time(cluster, kRunTime);
    SimMachine& leader = *cluster.leader_of(cluster.directory().range_map().locate({}).value_or(RangeId()));
    SimMachine& door = **std::ranges::find_if(cluster.machines(), [&](const auto& machine) {
      return machine.get() != &leader &&
             cluster.replica(*machine, cluster.directory().range_map().locate({}).value_or(RangeId())) != nullptr;
    });
    Connection client(cluster, door), writer(cluster, door), reader(cluster, door), late_reader(cluster, door);
    writer.require({"MSET", "cache:1", "1", "cache:2", "1", "n", "0", "other", "0"});
    const Counter& holds = leader.node()->data_plane().counters().replica.write_holds;
    const uint64_t holds_before = holds.get();
    client.send({purge});
    cluster.run_for(kPrompt);
    writer.require({"SET", "brief", "1", "PX", std::to_string((kRunTime + 2 * kPrompt) / kMillisecond)});
    require_situation(cluster.run_until([&] { return holds.get() > holds_before; }, kSecond),
                      "the script holds writes");
    cluster.run_for(5 * kPrompt);
    writer.send({{"INCR", "other"}});
    late_reader.send({{"GET", "brief"}});
    reader.send({{"MGET", "cache:1", "n"}});
    cluster.run_for(kPrompt);
    if (!reader.has_reply() || writer.has_reply() || late_reader.has_reply() ||
        reader.receive().items.at(0).text != "1")
      throw Violation("during a write hold a read waits, or a write does not");
    reader.send({{"BLPOP", "idle", "0.02"}});
    cluster.run_for(5 * kPrompt);
    if (!reader.has_reply() || !reader.receive().nil()) throw Violation("a write hold puts off the timeout of BLPOP");

    if (event == kCut) {
      door.run_on_loop([&cuts = door.node()->data_plane().cuts()] {
        cuts.take_cluster_snapshot([&cuts](const Result<server::Cut>& cut) { cut ? cuts.release(cut->id) : void(); });
      });
    }
    if (event == kSplit) cluster.ask(next_reshape(cluster));
    if (event == kFailover) leader.kill(false);
    if (event == kKill) reader.require({"SCRIPT", "KILL"});
    const Reply purged = client.receive(), counted = writer.receive(), expired = late_reader.receive();
    const int64_t runs = event == kKill ? 0 : 1;
    if (purged.number != runs || counted.number != 1 || !expired.nil() ||
        reader.require({"EXISTS", "cache:1", "cache:2"}).number != 2 - 2 * runs ||
        reader.require({"GET", "n"}).text != std::to_string(runs)) {
      throw Violation(fmt::format("with event {} in a write hold the script gets {}, INCR {} and GET {}",
                                  std::to_underlying(event), to_text(purged), to_text(counted), to_text(expired)));
    }
    cluster.settle();
  }
}

// Status tells of a write hold that lasts. Workers close meanwhile, before and after their timeouts, and take no job.
void workers_close_during_a_long_write_hold(SpreadCluster& nodes) {
  constexpr Duration kRunTime = 8 * kSecond;
  Cluster& cluster = nodes.cluster;
  reshape(cluster);
  set_script_time(cluster, kRunTime);
  SimMachine& leader = *cluster.leader_of(cluster.directory().range_map().locate({}).value_or(RangeId()));
  Connection client(cluster, leader), producer(cluster, leader);
  client.send({long_script("redis.call('KEYS', 'cache:*') return redis.call('INCR', 'n')", {})});
  cluster.run_for(kSecond);
  Words queues{"EXISTS"};
  for (size_t i = 0; i < 2 * cluster.machines().size(); ++i)
    producer.require({"RPUSH", queues.emplace_back(fmt::format("queue{}", i)), "job"});
  const Counter& holds = leader.node()->data_plane().counters().replica.write_holds;
  require_situation(cluster.run_until([&] { return holds.get() > 0; }, kRunTime), "the script holds writes");

  std::vector<std::unique_ptr<Connection>> workers;
  for (const auto& machine : cluster.machines()) {
    for (const char* timeout : {"0", "1"}) {
      workers.push_back(std::make_unique<Connection>(cluster, *machine));
      workers.back()->send({{"BLPOP", queues.at(workers.size()), timeout}});
    }
  }
  cluster.run_for(5 * kSecond);
  require_message(cluster, "range_stuck");
  workers.clear();
  require_situation(client.receive().number == 1, "the script ends");
  cluster.run_for(kSecond);
  if (const int64_t lost = std::ssize(queues) - 1 - producer.require(queues).number; lost != 0)
    throw Violation(fmt::format("{} jobs have gone to workers that closed during a write hold", lost));
}

// The time of a script across ranges rises while it fetches keys. An expiry of zero deletes at once all the same.
void script_across_ranges_expires_at_once(SpreadCluster& nodes) {
  Connection client(nodes.cluster, *nodes.bystander);
  const std::string script =
      "for i = 1, 50 do local key = redis.call('TIME')[2] redis.call('HSET', key, 'a', 1, 'b', 1) "
      "redis.call('HPEXPIRE', key, 0, 'FIELDS', 1, 'a') if redis.call('HLEN', key) ~= 1 then return 'a field' end "
      "redis.call('PEXPIRE', key, 0) if redis.call('EXISTS', key) ~= 0 then return 'a key' end end";
  if (const Reply left = client.require({"EVAL", script, "2", nodes.low.key, nodes.high.key}); !left.nil())
    throw Violation(left.text + " outlives an expiry of zero");
}

// The limit of the keyspace falls below its size while a script holds writes. Eviction waits as any write does, so it
// does not spoil the script's run, and it goes on afterwards.
void eviction_during_a_write_hold(SpreadCluster& nodes) {
  constexpr Duration kRunTime = 3 * kSecond;
  constexpr int kKeys = 200, kValueBytes = 1000, kKeysWithinLimit = 50;
  Cluster& cluster = nodes.cluster;
  reshape(cluster);
  set_script_time(cluster, kRunTime);
  SimMachine& leader = *cluster.leader_of(cluster.directory().range_map().locate({}).value_or(RangeId()));
  Connection client(cluster, leader), writer(cluster, leader), admin(cluster, *nodes.bystander);
  admin.require({"CONFIG", "SET", "maxmemory", "1gb", "maxmemory-policy", "volatile-lru"});
  cluster.settle();
  for (int i = 0; i < kKeys; ++i)
    writer.require({"SET", fmt::format("cache:{}", i), std::string(kValueBytes, 'v'), "EX", "100000"});
  client.send({long_script("redis.call('INCR', 'n') return #redis.call('KEYS', 'cache:*')", {})});
  cluster.run_for(kSecond);
  writer.require({"SET", "other", "1"});
  const auto& counters = leader.node()->data_plane().counters().replica;
  require_situation(cluster.run_until([&] { return counters.write_holds.get() > 0; }, kRunTime),
                    "the script holds writes");

  admin.require({"CONFIG", "SET", "maxmemory", std::to_string(kKeysWithinLimit * kValueBytes)});
  cluster.run_for(kRunTime / 2);
  require_situation(!client.has_reply(), "the limit falls during the hold");
  const Reply listed = client.receive();
  if (listed.number != kKeys || counters.write_holds.get() != 1 || client.require({"GET", "n"}).text != "1") {
    throw Violation(fmt::format("beside eviction a script takes {} holds, and lists {}", counters.write_holds.get(),
                                to_text(listed)));
  }
  cluster.run_for(5 * kSecond);
  if (const int64_t left = client.require({"DBSIZE"}).number; left > kKeysWithinLimit || left < kKeysWithinLimit / 2)
    throw Violation(fmt::format("after a write hold eviction leaves {} keys of {}", left, kKeys));
}

// A script holds an empty queue. A worker's renewal, a second pop and that pop's timeout wait for it in this order. The
// second pop stands back for the worker, but its other key has had a job all the time.
void pop_times_out_behind_a_script(SpreadCluster& nodes) {
  Cluster& cluster = nodes.cluster;
  set_script_time(cluster, 400 * kMillisecond);
  const std::string &empty = nodes.low.key, filled = unnamed_key(nodes);
  Connection worker(cluster, *nodes.low.leader), client(cluster, *nodes.low.leader), late(cluster, *nodes.low.leader);
  client.require({"RPUSH", filled, "job"});
  worker.send({{"BLPOP", empty, "0"}});
  cluster.run_for(100 * kMillisecond);
  client.send({long_script("return redis.call('DEL', KEYS[1])", {empty})});
  cluster.run_for(250 * kMillisecond);
  late.send({{"BLPOP", empty, filled, "0.01"}});
  cluster.run_for(100 * kMillisecond);
  require_situation(!client.has_reply() && !late.has_reply(), "the pop's time ends behind the script");
  if (const Reply got = late.receive(); got.items.empty() || got.items.back().text != "job")
    throw Violation("a pop whose second key has a job gets " + to_text(got));
}

void script_overtakes_staged_chunks(SpreadCluster& nodes) {
  constexpr size_t kBytes = 2U << 20U;
  const std::string key = unnamed_key(nodes), appended(kBytes, 'a');
  overtake_staged_rows(nodes, fmt::format("return redis.call('SET', '{}', string.rep('s', {}))", key, kBytes),
                       {"APPEND", key, appended});
  const Reply got = Connection(nodes.cluster, *nodes.low.leader).ask({"GET", key});
  if (got.text != std::string(kBytes, 's') + appended)
    throw Violation("a script has overtaken a long APPEND, and their key has " + got.text.substr(0, 100));
}

void script_overtakes_staged_bulk_rows(SpreadCluster& nodes) {
  constexpr int64_t kOfScript = 1000, kOfCommand = 20'000;
  const std::string key = unnamed_key(nodes);
  Words add{"SADD", key};
  for (int64_t i = 0; i < kOfCommand; ++i) add.push_back(fmt::format("member-of-the-command-{}", i));
  overtake_staged_rows(nodes, fmt::format("for i = 1, {} do redis.call('SADD', '{}', 's' .. i) end", kOfScript, key),
                       add);
  const Reply got = Connection(nodes.cluster, *nodes.low.leader).ask({"SMEMBERS", key});
  if (std::ssize(got.items) != kOfScript + kOfCommand)
    throw Violation(fmt::format("a script has overtaken a long SADD, and their set has {} members", got.items.size()));
}

}  // namespace cairn::sim::directed
