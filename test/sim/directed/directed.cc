#include "test/sim/directed/directed.h"

#include <fmt/format.h>

#include <algorithm>
#include <array>

#include "base/assert.h"
#include "server/replica/evaluation/intents.h"
#include "server/replica/replica.h"
#include "server/routing/range_router.h"
#include "sharding/slot.h"
#include "test/sim/directed/long_scripts.h"
#include "test/sim/directed/lost_coordinators.h"
#include "test/sim/directed/outages.h"
#include "test/sim/directed/small_disks.h"
#include "test/sim/directed/spread_cluster.h"
#include "test/sim/directed/subscribers.h"
#include "test/sim/directed/troubled_leaders.h"
#include "test/sim/directed/workers.h"

namespace cairn::sim::directed {
namespace {
constexpr uint32_t kOwnNumber = 20;  // A scenario that makes a keyspace gives it this number.

// A follower takes a read, and learns the leader's index only when the key has gone to a new range. Its replica of the
// old range no longer has the key then, so it must pass the read on.
void read_on_follower_behind_split(SpreadCluster& nodes) {
  Cluster& cluster = nodes.cluster;
  const SpreadCluster::Range& range = nodes.low;
  SimMachine& follower = cluster.replica(*nodes.bystander, range.id) != nullptr ? *nodes.bystander : *nodes.high.leader;
  Connection(cluster, *range.leader).require({"SET", range.key, "kept"});
  cluster.settle();
  Connection reader(cluster, follower);
  reader.require({"READONLY"});
  const server::FollowerReadMetrics& reads = follower.node()->data_plane().range_router().follower_reads().metrics();
  reader.require({"GET", range.key});
  require_situation(reads.served.get() == 1, "the follower serves reads");

  const uint16_t slot = sharding::key_slot(range.key);
  const server::Request split{.kind = server::Request::Kind::kSplit, .range = range.id, .slot = slot};
  require_situation(cluster.would_grant(split), "the range may split");
  cluster.ask(split);
  reader.send({{"GET", range.key}});
  const auto has_split = [&] { return !cluster.replica(*range.leader, range.id)->shape().holds(slot, range.key); };
  require_situation(pause_until(cluster, follower, has_split), "the leader splits while the follower stands still");

  if (const Reply got = reader.receive(); got.text != "kept")
    throw Violation(fmt::format("behind a split a follower answers GET of a key that exists with {}", to_text(got)));
  require_situation(reads.passed_on.get() == 1, "the follower takes the read, and passes it on");
}

// FLUSHALL comes when a transaction has its intent in one range, and its anchor has not decided. Each range is emptied
// at its own moment, but wholly before or after the transaction: a counter is left only if it has begun anew.
void flush_between_intent_and_decision(SpreadCluster& nodes) {
  Cluster& cluster = nodes.cluster;
  const std::array ranges{nodes.low, nodes.high};
  Connection writer(cluster, *nodes.bystander), flusher(cluster, *nodes.system_leader);
  for (const auto& range : ranges) flusher.require({"SET", range.key, "10"});
  const std::vector<Words> transaction{{"MULTI"}, {"INCR", nodes.low.key}, {"INCR", nodes.high.key}, {"EXEC"}};
  const auto count_records = [&](bool decisions) {
    return std::ranges::count_if(ranges, [&](const SpreadCluster::Range& range) {
      const server::Intents* intents = cluster.replica(*range.leader, range.id)->applier().intents();
      return intents != nullptr && std::ranges::any_of(intents->records(), [&](const auto& record) {
               return record.second.decides == decisions;
             });
    });
  };
  writer.send(transaction);
  require_situation(cluster.run_until([&] { return count_records(false) == 1; }, kSecond), "a range has an intent");

  const Instant until = cluster.world().now() + 50 * kMillisecond;
  flusher.send({{"FLUSHALL"}});
  pause_until(cluster, *nodes.bystander, [&] { return cluster.world().now() >= until; });
  require_situation(count_records(true) == 0 && !writer.has_all_replies(), "the anchor has not decided");

  Reply counted;
  for (size_t i = 0; i < transaction.size(); ++i) counted = writer.receive();
  if (const Reply flushed = flusher.receive(); flushed.text != "OK" || counted.items.size() != ranges.size())
    throw Violation(fmt::format("FLUSHALL gets {}, and EXEC beside it {}", to_text(flushed), to_text(counted)));
  for (size_t i = 0; i < ranges.size(); ++i) {
    const Reply left = flusher.require({"GET", ranges.at(i).key});
    if (counted.items[i].number == 1 ? left.text == "1" : counted.items[i].number == 11 && left.nil()) continue;
    throw Violation(fmt::format("a counter of 10 is {} after FLUSHALL and an INCR that has answered {}", to_text(left),
                                to_text(counted.items[i])));
  }
}

bool is_indexing(Connection& connection, const std::string& index) {
  const std::vector<Reply> info = connection.require({"FT.INFO", index}).items;
  const auto name = std::ranges::find(info, "indexing", &Reply::text);
  if (info.end() - name < 2) throw Violation("FT.INFO does not say whether the index is built");
  return std::next(name)->number != 0;
}

// The backfill of a global index passes hashes whose terms cannot be published, because their leader hardly reaches the
// range of some terms. Queries go by terms as soon as the index counts as built, so it must not count as built yet.
void query_while_terms_are_unpublished(SpreadCluster& nodes) {
  constexpr int kHashes = 8;  // Some of their terms lie in each range.
  Cluster& cluster = nodes.cluster;
  Connection client(cluster, *nodes.system_leader);
  const auto key_of = [&](int i) { return fmt::format("{{{}}}{}", nodes.low.key, i); };
  for (int i = 0; i < kHashes; ++i) client.require({"HSET", key_of(i), "name", fmt::format("term{}", i)});
  const auto find_all = [&] {
    for (int i = 0; i < kHashes; ++i) {
      const Reply hits = client.require({"FT.SEARCH", "names", fmt::format("@name:{{term{}}}", i), "NOCONTENT"});
      if (hits.items.size() != 2 || hits.items.back().text != key_of(i))
        throw Violation(fmt::format("a query for the term of {} answers {}", key_of(i), to_text(hits)));
    }
  };
  // The network delays no frame by more than 5 s. Both nodes go on seeing each other, so nothing takes another way.
  cluster.network().slow(nodes.low.leader->address(), nodes.high.leader->address(), 1'000'000 * kSecond, true);
  client.require({"FT.CREATE", "names", "SCOPE", "GLOBAL", "SCHEMA", "name", "TAG"});
  for (int look = 0; look < 10; ++look, cluster.run_for(100 * kMillisecond)) find_all();
  require_situation(is_indexing(client, "names"), "the backfill waits for its terms");

  cluster.network().heal_all();
  for (int looks = 0; is_indexing(client, "names"); cluster.run_for(100 * kMillisecond)) {
    if (++looks == 300) throw Violation("the index is not built after the network has healed");
  }
  find_all();
}

KeyspaceId create_keyspace(Cluster& cluster, server::KeyspaceRecord record) {
  record.name = "directed";
  record.number = kOwnNumber;
  cluster.have_granted({.kind = server::Request::Kind::kCreateKeyspace, .text = record.encode()});
  return cluster.directory().keyspace_named(record.name).value_or(KeyspaceId());
}

// FLUSHDB empties the ranges that it reaches. Its error must not say then that nothing was applied.
void flush_while_a_range_is_lost(SpreadCluster& nodes) {
  Cluster& cluster = nodes.cluster;
  const KeyspaceId keyspace = create_keyspace(cluster, {.strategy = {}, .replication_factor = 1, .ranges = 8});
  Connection client(cluster, *nodes.system_leader);
  client.require({"SELECT", std::to_string(kOwnNumber)});
  const auto holder_of = [&](int key) {
    return cluster.leader_of(cluster.directory()
                                 .range_map()
                                 .locate({keyspace, sharding::key_slot(std::to_string(key))})
                                 .value_or(RangeId()));
  };
  int lost = 0, reached = 0;
  while (holder_of(lost) == nodes.system_leader) ++lost;
  while (holder_of(reached) == holder_of(lost)) ++reached;
  client.require({"SET", std::to_string(reached), "value"});
  SimMachine& victim = *holder_of(lost);
  victim.kill(false);
  cluster.run_for(2 * kSecond);

  const Reply flushed = client.ask({"FLUSHDB"});
  require_situation(flushed.error() && client.require({"GET", std::to_string(reached)}).nil(),
                    "a flush fails half-way");
  if (!flushed.in_doubt()) throw Violation("a flush has deleted a key, and answers " + to_text(flushed));
  cluster.start(victim);
}

// Two nodes set one convergent key at the same time, and only one gives it an expiry. The value that wins has its own.
void concurrent_sets_with_and_without_expiry(SpreadCluster& nodes) {
  constexpr int kKeys = 40;
  Cluster& cluster = nodes.cluster;
  server::KeyspaceRecord record{.strategy = {}, .replication_factor = 4, .ranges = 1};
  record.replication.protocol = consensus::Protocol::kQuorum;
  create_keyspace(cluster, record);
  std::vector<std::unique_ptr<Connection>> clients;
  for (const auto& machine : cluster.machines())
    clients.emplace_back(std::make_unique<Connection>(cluster, *machine))
        ->require({"SELECT", std::to_string(kOwnNumber)});
  for (int number = 0; number < kKeys; ++number) {
    const std::string key = std::to_string(number);
    const auto at = static_cast<size_t>(number);
    Connection &brief = *clients[at % 4], &lasting = *clients[(at + 1 + at / 4 % 3) % 4];
    brief.send({{"SET", key, "brief", "EX", "1000"}});
    lasting.send({{"SET", key, "lasting"}});
    require_situation(!brief.receive().error() && !lasting.receive().error(), "both writes succeed");
    const Reply value = brief.require({"CAIRN.WITH", "ALL", "GET", key}),
                left = brief.require({"CAIRN.WITH", "ALL", "TTL", key});
    if ((value.text == "lasting") != (left.number == -1))
      throw Violation(fmt::format("the value {} has the time to live {}", to_text(value), to_text(left)));
  }
}

// Under the durability `memory` the leader shows a write whose own reply waits for a majority. A follower must show it
// from then on.
void follower_reads_what_a_weak_read_has_shown(SpreadCluster& nodes) {
  Cluster& cluster = nodes.cluster;
  server::KeyspaceRecord record{.strategy = {}, .replication_factor = 4, .ranges = 1};
  record.replication.gate = server::AckGate{.mode = server::Durability::kMemory};
  const KeyspaceId keyspace = create_keyspace(cluster, record);
  cluster.settle();
  SimMachine& leader = *cluster.leader_of(cluster.directory().range_map().locate({keyspace, 0}).value_or(RangeId()));
  SimMachine& follower = &leader == nodes.bystander ? *nodes.system_leader : *nodes.bystander;
  Connection writer(cluster, leader), near(cluster, leader), far(cluster, follower);
  for (Connection* connection : {&writer, &near, &far}) connection->require({"SELECT", std::to_string(kOwnNumber)});
  far.require({"READONLY"});
  writer.require({"SET", "k", "old"});
  cluster.settle();

  for (const auto& machine : cluster.machines()) machine->hang_disk(100 * kMillisecond);
  const Instant hangs_until = cluster.world().now() + 100 * kMillisecond;
  writer.send({{"CAIRN.WITH", "QUORUM", "SET", "k", "new"}});
  cluster.run_for(10 * kMillisecond);
  require_situation(near.require({"GET", "k"}).text == "new" && cluster.world().now() < hangs_until,
                    "an uncommitted write is shown");
  if (const Reply got = far.require({"GET", "k"}); got.text != "new")
    throw Violation("after the leader has shown a new value, a follower answers " + to_text(got));
  (void)writer.receive();
}

// No command of the transaction names a key, so its script runs where the SELECT before the script says.
void script_without_keys_behind_select(SpreadCluster& nodes) {
  create_keyspace(nodes.cluster, {.strategy = {}, .replication_factor = 3, .ranges = 2});
  Connection client(nodes.cluster, *nodes.bystander);
  client.require({"MULTI"});
  client.require({"SELECT", std::to_string(kOwnNumber)});
  client.require({"EVAL", "return redis.call('SET', 'k', 'chosen')", "0"});
  client.require({"SELECT", "0"});
  const Reply done = client.require({"EXEC"});
  client.require({"SELECT", std::to_string(kOwnNumber)});
  if (const Reply got = client.require({"GET", "k"}); got.text != "chosen")
    throw Violation(fmt::format("EXEC answers {}, and the selected keyspace has {}", to_text(done), to_text(got)));
}

// A blocking pop at the level ALL gets no element while a replica is down.
void blocking_pop_demands_all_copies(SpreadCluster& nodes) {
  Cluster& cluster = nodes.cluster;
  Connection client(cluster, *nodes.low.leader);
  client.require({"RPUSH", nodes.low.key, "job"});
  client.require({"CAIRN.CONSISTENCY", "ALL"});
  const auto follower = std::ranges::find_if(cluster.machines(), [&](const auto& machine) {
    return machine.get() != nodes.low.leader && cluster.replica(*machine, nodes.low.id) != nullptr;
  });
  require_situation(follower != cluster.machines().end(), "the range has a follower");
  (*follower)->kill(false);
  if (const Reply got = client.ask({"BLPOP", nodes.low.key, "0"}); !got.error())
    throw Violation("while a replica is down, BLPOP at the level ALL gets " + to_text(got));
}

// ---- merges ----

// The answer to an attempt is lost with its leader. The next leader takes that doubt away, so later changes of the
// ranges give no error.
void worker_outlives_failover_and_merge(SpreadCluster& nodes) {
  Cluster& cluster = nodes.cluster;
  Connection worker(cluster, *nodes.system_leader), producer(cluster, *nodes.bystander);
  worker.send({{"BLPOP", nodes.low.key, "0"}});
  cluster.run_for(kSecond);
  nodes.low.leader->kill(false);
  cluster.run_for(2 * kSecond);
  cluster.settle();
  require_situation(!worker.has_reply(), "the worker outlives the failover");
  reshape(cluster);
  reshape(cluster);
  producer.require({"RPUSH", nodes.low.key, "job"});
  if (const Reply got = worker.receive(); got.items.empty() || got.items.back().text != "job")
    throw Violation("after a failover, a merge and a split, a worker gets " + to_text(got));
}

// Through every node, one client flushes, and another closes its side behind each write.
void flushes_and_closed_clients_beside_merges(SpreadCluster& nodes) {
  Cluster& cluster = nodes.cluster;
  for (int round = 0; round < 4; ++round) {
    const size_t before = count_ranges(cluster);
    require_situation(cluster.would_grant(next_reshape(cluster)), "the ranges may change");
    cluster.ask(next_reshape(cluster));
    std::vector<std::unique_ptr<Connection>> flushers;
    for (const auto& machine : cluster.machines())
      flushers.emplace_back(std::make_unique<Connection>(cluster, *machine))->send({{"FLUSHDB"}});
    const auto expect_ok = [](Connection& connection, std::string_view what) {
      if (const Reply got = connection.receive(); got.text != "OK")
        throw Violation(fmt::format("while ranges change, {} gets {}", what, to_text(got)));
    };
    const Instant end = cluster.world().now() + Cluster::kPatience;
    for (int after = 0; after < 20; after += count_ranges(cluster) != before ? 1 : 0) {
      require_situation(cluster.world().now() < end, "the ranges change");
      std::vector<std::unique_ptr<Connection>> writers;
      for (const auto& flusher : flushers) {
        Connection& writer = *writers.emplace_back(std::make_unique<Connection>(cluster, flusher->machine()));
        writer.send({{"SET", nodes.low.key, "1"}, {"SET", nodes.high.key, "1"}});
        writer.close_sending_side();
        if (!flusher->has_reply()) continue;
        expect_ok(*flusher, "FLUSHDB");
        flusher->send({{"FLUSHDB"}});
      }
      for (size_t i = 0; i < 2 * writers.size(); ++i) expect_ok(*writers[i / 2], "the SET of a closed client");
    }
    for (const auto& flusher : flushers) expect_ok(*flusher, "FLUSHDB");
    cluster.settle();
  }
}

// At each stage of a merge the operator cancels it, a node loses its power, or the ranges lose their majority for
// longer than a merge may take. Ranges that prepare go on serving.
void merge_is_interrupted_at_each_stage(SpreadCluster& nodes) {
  using Stage = sharding::RangeOrder::Kind;
  Cluster& cluster = nodes.cluster;
  int64_t count = 0;
  const auto count_both = [&] {
    Connection client(cluster, cluster.any_running(cluster.world().random));
    ++count;
    for (const std::string& key : {nodes.low.key, nodes.high.key}) {
      if (const Reply got = client.require({"INCR", key}); got.number != count)
        throw Violation(fmt::format("around a merge INCR number {} gets {}", count, to_text(got)));
    }
  };
  for (int round = 0; round < 8; ++round) {
    if (count_ranges(cluster) == 1) reshape(cluster);
    const Stage stage = round % 2 == 0 ? Stage::kPrepareMerge : Stage::kFreeze;
    const server::Request merge = next_reshape(cluster);
    const auto row = [&] { return cluster.directory().find_range(merge.range); };
    require_situation(cluster.would_grant(merge), "the ranges may merge");
    cluster.ask(merge);
    require_situation(cluster.run_until([&] { return row() != nullptr && row()->order.kind == stage; }, 5 * kSecond),
                      "the merge comes to its stage");
    if (stage == Stage::kPrepareMerge) {
      cluster.run_for(10 * kMillisecond);
      count_both();
      require_situation(row()->order.kind == stage, "the ranges serve while they prepare");
    }
    SimMachine* victim = round < 4 ? cluster.leader_of(server::kSystemRange) : cluster.machine_of(row()->preferred);
    if (round < 2) {
      cluster.ask({.kind = server::Request::Kind::kMove, .range = merge.range, .serial = row()->serial});
    } else if (round >= 6) {
      const SimMachine* planner = cluster.leader_of(server::kSystemRange);
      for (const auto& machine : cluster.machines()) {
        if (machine.get() != planner && cluster.replica(*machine, merge.range) != nullptr) machine->kill(true);
      }
      cluster.run_for(12 * kSecond);
    } else {
      require_situation(victim != nullptr, "the victim runs");
      victim->kill(true);
    }
    cluster.run_for(kSecond);
    cluster.settle();
    count_both();
  }
}

// ---- full disks ----

// Other programs take every free byte of all disks, and keep doing so. Reads go on, writes are refused by name, and
// status says why. The nodes need no restart when the room comes back.
void all_disks_stay_full(SpreadCluster& nodes) {
  Cluster& cluster = nodes.cluster;
  Connection(cluster, *nodes.bystander).require({"MSET", nodes.low.key, "kept", nodes.high.key, "kept"});
  cluster.settle();
  for (int round = 0; round < 3; ++round) {
    for (int step = 0; step < 1000; ++step) {
      for (const auto& machine : cluster.machines()) machine->set_capacity(machine->used_bytes());
      cluster.run_for(10 * kMillisecond);
    }
    for (const auto& machine : cluster.machines()) {
      Connection client(cluster, *machine);
      for (const std::string& key : {nodes.low.key, nodes.high.key}) {
        const Reply write = client.ask({"SET", key, "refused"}), read = client.ask({"GET", key});
        if (!write.text.starts_with("MISCONF") || read.text != "kept")
          throw Violation(fmt::format("on full disks SET gets {}, and GET {}", to_text(write), to_text(read)));
      }
    }
    require_message(cluster, "disk_full");
  }
  for (const auto& machine : cluster.machines()) machine->set_capacity(uint64_t{1} << 40);
  cluster.run_for(10 * kSecond);
  Connection(cluster, *nodes.bystander).require({"MSET", nodes.low.key, "new", nodes.high.key, "new"});
}

struct DirectedScenario {
  std::string_view name;
  void (*play)(SpreadCluster& nodes);
  bool needs_usual_log = false;  // A tiny segment keeps no room for the election that a full disk brings.
  void (*change_options)(server::NodeOptions& options) = nullptr;
};
// test/zoo/cases.txt refers to these names.
constexpr auto kDirectedScenarios = std::to_array<DirectedScenario>({
    {"read-on-follower-behind-split", &read_on_follower_behind_split},
    {"flush-between-intent-and-decision", &flush_between_intent_and_decision},
    {"query-while-terms-are-unpublished", &query_while_terms_are_unpublished},
    {"flush-while-a-range-is-lost", &flush_while_a_range_is_lost},
    {"concurrent-sets-with-and-without-expiry", &concurrent_sets_with_and_without_expiry},
    {"script-without-keys-behind-select", &script_without_keys_behind_select},
    {"worker-outlives-failover-and-merge", &worker_outlives_failover_and_merge},
    {"flushes-and-closed-clients-beside-merges", &flushes_and_closed_clients_beside_merges},
    {"merge-is-interrupted-at-each-stage", &merge_is_interrupted_at_each_stage},
    {"script-across-ranges-is-killed", &script_across_ranges_is_killed},
    {"scripts-wait-for-a-thread", &scripts_wait_for_a_thread},
    {"commands-during-a-write-hold", &commands_during_a_write_hold},
    {"workers-close-during-a-long-write-hold", &workers_close_during_a_long_write_hold},
    {"all-disks-stay-full", &all_disks_stay_full, true},
    {"any-writes-on-small-disks", &any_writes_on_small_disks, false, &use_small_disk_options},
    {"script-across-ranges-expires-at-once", &script_across_ranges_expires_at_once},
    {"blocking-pop-demands-all-copies", &blocking_pop_demands_all_copies},
    {"script-overtakes-staged-chunks", &script_overtakes_staged_chunks},
    {"script-overtakes-staged-bulk-rows", &script_overtakes_staged_bulk_rows},
    {"eviction-during-a-write-hold", &eviction_during_a_write_hold},
    {"pop-times-out-behind-a-script", &pop_times_out_behind_a_script},
    {"pipeline-waits-through-a-failed-transfer", &pipeline_waits_through_a_failed_transfer},
    {"pop-times-out-at-a-deposed-leader", &pop_times_out_at_a_deposed_leader},
    {"follower-reads-what-a-transaction-has-seen", &follower_reads_what_a_transaction_has_seen},
    {"follower-reads-what-a-weak-read-has-shown", &follower_reads_what_a_weak_read_has_shown, false,
     [](server::NodeOptions& options) { options.failures.lease_reads = true; }},
    {"decision-dies-with-its-leader", &decision_dies_with_its_leader},
    {"reader-loses-its-first-lock", &reader_loses_its_first_lock},
    {"decision-arrives-after-an-abort", &decision_arrives_after_an_abort},
    {"coordinator-dies-after-its-decision", &coordinator_dies_after_its_decision},
    {"split-waits-for-an-intent", &split_waits_for_an_intent},
    {"snapshot-loses-its-first-lock", &snapshot_loses_its_first_lock},
    {"closed-client-meets-a-transfer-behind-a-slow-command", &closed_client_meets_a_transfer_behind_a_slow_command},
    {"abandoned-write-ends-with-its-leader", &abandoned_write_ends_with_its_leader},
    {"outcomes-outlast-an-outage", &outcomes_outlast_an_outage},
    {"planned-changes-lose-no-message", &planned_changes_lose_no_message},
    {"faults-close-subscribers-that-miss", &faults_close_subscribers_that_miss},
    {"failover-spares-other-subscribers", &failover_spares_other_subscribers},
    {"no-job-waits-beside-an-idle-worker", &no_job_waits_beside_an_idle_worker},
});

const DirectedScenario& choose_scenario(uint64_t seed, std::string_view name) {
  if (name.empty()) return kDirectedScenarios.at((seed - 1) % kDirectedScenarios.size());
  const auto named = std::ranges::find(kDirectedScenarios, name, &DirectedScenario::name);
  CAIRN_ASSERT(named != kDirectedScenarios.end());
  return *named;
}
}  // namespace

std::vector<std::string_view> scenario_names() {
  std::vector<std::string_view> names;
  for (const DirectedScenario& scenario : kDirectedScenarios) names.push_back(scenario.name);
  return names;
}

LifeReport run_life(uint64_t seed, const LifeOptions& life) {
  const DirectedScenario& scenario = choose_scenario(seed, life.scenario);
  LifeReport report;
  report.seed = seed;
  server::NodeOptions options = Cluster::quiet_options();
  if (scenario.needs_usual_log) options.log.first_segment_bytes = options.log.segment_bytes;
  if (scenario.change_options != nullptr) scenario.change_options(options);
  Cluster cluster(seed, options, {"", "", "", ""}, life.verbose);
  try {
    SpreadCluster nodes(cluster);
    scenario.play(nodes);
    cluster.settle();
    cluster.audit_rows();
  } catch (const Violation& violation) {
    report.violations = {violation.what(), fmt::format("in the scenario {}", scenario.name)};
  }
  ++report.faults[fmt::format("({})", scenario.name)];
  report.trace_hash = cluster.world().hash();
  report.simulated = cluster.world().now();
  report.events = cluster.world().events();
  return report;
}

}  // namespace cairn::sim::directed
