// What the planner learns of the commands of a keyspace, and what it makes of that.
#include <catch2/catch.hpp>

#include "server/cluster/planner/advice.h"
#include "server/cluster/planner/workload_history.h"
#include "server/replica/commit/load_sample.h"
#include "test/support/model_cluster.h"
#include "test/support/test_cluster.h"

using namespace cairn;
using namespace cairn::server;

namespace {

// The watch and the planner under a load whose every figure wavers by a tenth from second to second.
class SteadyLoad {
 public:
  struct Kind {
    uint64_t commands = 0;  // a second, with sixteen ranges
    uint64_t write_percent = 0, crossing_percent = 0;
    bool closed_loop = false;  // The clients wait for their replies, so fewer ranges let them send more.
  };

  SteadyLoad(Kind kind, uint32_t nodes, uint32_t ranges, uint64_t mebibytes)
      : kind_(kind), cluster_(sharding::Rebalancing::kDynamic, nodes, ranges, sharding::kSlots / ranges) {
    settings_.settle_time = 120 * kSecond;  // So what waits for it happens within the test.
    cluster_.options.ranges_min = 1;
    cluster_.options.ranges_idle = 16;
    for (sharding::RangeCondition& range : cluster_.facts.ranges) range.bytes = (mebibytes << 20) / ranges;
  }

  // Returns the number of orders.
  size_t run_for(Duration time) {
    size_t count = 0;
    for (const Instant end = now_ + time; now_ < end; now_ += kSecond) {
      measure();
      const std::vector<sharding::Order> orders = sharding::plan(cluster_.facts, cluster_.options);
      for (const sharding::Order& order : orders) {
        decided_at_[order.range] = decided_at_[order.left] = now_;
        hot_since_.erase(order.range);
      }
      const uint64_t last_id = cluster_.last_id;
      cluster_.carry_out(orders);
      for (uint64_t id = last_id + 1; id <= cluster_.last_id; ++id) decided_at_[RangeId{id}] = now_;
      count += orders.size();
    }
    return count;
  }

 private:
  uint64_t waver(uint64_t figure) { return random_.between(figure - figure / 10, figure + figure / 10); }

  void measure() {
    const uint64_t ranges = std::min<size_t>(cluster_.facts.ranges.size(), 16);
    const uint64_t commands = kind_.closed_loop ? kind_.commands * 32 / (16 + ranges) : kind_.commands;
    WorkloadHistory::Second second;
    for (sharding::RangeCondition& range : cluster_.facts.ranges) {
      const uint32_t width = range.last_slot - range.first_slot + 1;
      second.load += range.load = waver(commands * width / sharding::kSlots);
      if (range.load <= settings_.split_load) hot_since_.erase(range.id);
      const bool hot = now_ >= hot_since_.try_emplace(range.id, now_).first->second + settings_.split_load_time;
      range.hot_split = hot ? range.first_slot + width / 2 : 0;
      range.may_merge = !decided_at_.contains(range.id) || now_ >= decided_at_[range.id] + settings_.settle_time;
    }
    second.mix = {waver(second.load * kind_.write_percent / 100), waver(second.load * kind_.crossing_percent / 100)};
    watch_.record_traffic_sample({{KeyspaceId{}, second}}, now_);
    cluster_.facts.traffic = watch_.classify_workload({}, false, settings_, now_).traffic;
  }

  const Kind kind_;
  test::ModelCluster cluster_;
  config::NodeSettings settings_;
  WorkloadHistory watch_;
  SeededRandom random_{57};
  Instant now_ = 0;
  std::map<RangeId, Instant> decided_at_, hot_since_;
};

// Three nodes with the default number of ranges, and a client whose commands cross.
struct CrossingClient : test::TestCluster {
  explicit CrossingClient(bool named)
      : TestCluster([named](size_t /*node*/, NodeOptions& options) {
          options.ranges = 16;
          options.ranges_named = named;
          options.follow_clients = !named;  // A leader that hands over its range loses the counts on their way to it.
        }) {}

  const Directory& directory() { return nodes[0]->node->directory(); }
  // It sends ten commands a second.
  void send_for(Duration time, const std::string& command) {
    for (const Instant end = h.machine.clock.now() + time; h.machine.clock.now() < end; ++sent) {
      const Instant next = h.machine.clock.now() + 100 * kMillisecond;
      const std::string number = std::to_string(sent % 100);
      const std::string reply = ask(session, {command, "jobs:a" + number, "1", "jobs:b" + number, "2"});
      if (reply.empty() || reply.starts_with('-')) FAIL(reply);
      h.run_for(next - std::min(next, h.machine.clock.now()));
    }
  }

  Session& session = client(*nodes[1]);
  uint64_t sent = 0;
};

// The decision to gather the leaders of one keyspace, which the planner revises every second.
struct GatheringDecision {
  // Returns whether the leaders are together afterwards.
  bool after(Duration time, uint64_t load, uint64_t crossing) {
    for (const Instant end = now + time; now < end;) {
      history.record_traffic_sample({{KeyspaceId{}, {load, {.crossing = crossing}}}}, now += kSecond);
      const bool wanted = history.wants_leaders_together({}, together, settings, now);
      changes += std::exchange(together, wanted) != wanted ? 1 : 0;
    }
    return together;
  }

  const config::NodeSettings settings;
  WorkloadHistory history;
  Instant now = 0;
  bool together = false;
  size_t changes = 0;
};

// Three nodes with eight ranges that never merge, and a client on each node.
struct EvenClients : test::TestCluster {
  explicit EvenClients(const std::function<void(NodeOptions&)>& change = [](NodeOptions& /*options*/) {})
      : TestCluster([&](size_t /*node*/, NodeOptions& options) {
          options.ranges = 8;
          options.follow_clients = true;
          options.follow_clients_time = 4 * kSecond;
          change(options);
        }) {
    for (test::HarnessNode* n : nodes) sessions.push_back(&client(*n));
  }

  // Sends 24 commands a second, of which every `nth` spans ranges. Returns the nodes that lead ranges afterwards.
  std::set<NodeId> leaders_after(Duration time, uint64_t nth) {
    for (const Instant end = h.machine.clock.now() + time; h.machine.clock.now() < end; ++sent) {
      const Instant next = h.machine.clock.now() + kSecond / 24;
      const std::string number = std::to_string(sent % 101);
      std::vector<std::string> command{"MSET", "a" + number, "1"};
      if (sent % nth == 0) command.insert(command.end(), {"b" + number, "2"});
      REQUIRE(ask(*sessions[sent % sessions.size()], command) == "+OK\r\n");
      h.run_for(next - std::min(next, h.machine.clock.now()));
    }
    std::set<NodeId> leaders;
    for (test::HarnessNode* n : nodes) {
      for (const auto& [range, replica] : n->node->replicas()) {
        if (range != kSystemRange && replica->leads()) leaders.insert(n->node->identity().node);
      }
    }
    return leaders;
  }
  std::string note() {
    const std::vector<HealthMessage> notes = nodes[2]->node->admin().advice().notes;
    const auto found =
        std::ranges::find_if(notes, [](const auto& one) { return one.name == std::string("leaders_together"); });
    return found != notes.end() ? found->text : "";
  }

  std::vector<Session*> sessions;
  uint64_t sent = 0;
};

}  // namespace

TEST_CASE("leaders gather for frequent crossing commands, and spread when single keys take over", "[gathering]") {
  GatheringDecision d;
  CHECK_FALSE(d.after(600 * kSecond, 1000, 99));
  CHECK_FALSE(d.after(600 * kSecond, 4, 4));
  CHECK_FALSE(d.after(2 * kSecond, 60, 60));
  CHECK(d.after(kSecond, 60, 60));
  CHECK(d.after(3600 * kSecond, 1000, 50));
  CHECK(d.after(d.settings.settle_time - 10 * kSecond, 0, 0));
  SECTION("it stays idle") { CHECK_FALSE(d.after(20 * kSecond, 0, 0)); }
  SECTION("single keys take over") {
    CHECK(d.after(5 * kSecond, 60, 60));
    CHECK(d.after(d.settings.follow_clients_time - kSecond, 1000, 10));
    CHECK_FALSE(d.after(5 * kSecond, 1000, 10));
  }
  CHECK(d.changes == 2);
}

TEST_CASE("short bursts of crossing commands gather the leaders only once", "[gathering]") {
  GatheringDecision d;
  for (int burst = 0; burst < 30; ++burst) {
    (void)d.after(10 * kSecond, 1000, 500);
    CHECK_FALSE(d.after(50 * kSecond, 1000, 0));
  }
  CHECK(d.changes == 2);
  CHECK(d.after(25 * kSecond, 1000, 500));
}

TEST_CASE("a restarted planner keeps gathered leaders together until it has seen a different load", "[gathering]") {
  GatheringDecision d;
  d.now = 3600 * kSecond;
  d.together = true;
  CHECK(d.history.wants_leaders_together({}, true, d.settings, d.now));
  CHECK(d.after(60 * kSecond, 0, 0));
  CHECK_FALSE(d.after(d.settings.follow_clients_time, 1000, 0));

  ClusterRecord record{.uuid = std::string(16, 'u')};
  const std::string older = record.encode();
  record.gathered = {{KeyspaceId{}, NodeId{3}}, {KeyspaceId{7}, NodeId{}}};
  CHECK(record.encode().starts_with(older));
  CHECK(ClusterRecord::decode(record.encode()).value().gathered == record.gathered);
  CHECK_FALSE(ClusterRecord::decode(record.encode().substr(0, record.encode().size() - 1)));
}

TEST_CASE("in a running cluster, leaders gather within seconds under cross-range commands, and spread afterwards",
          "[gathering]") {
  EvenClients c;
  CHECK(c.leaders_after(15 * kSecond, 25).size() == 3);
  CHECK(c.note().empty());
  const std::set<NodeId> leaders = c.leaders_after(7 * kSecond, 1);
  REQUIRE(leaders.size() == 1);
  CHECK(c.note() == "many commands of keyspace default span ranges, so its leaders gather on node " +
                        std::to_string(leaders.begin()->value) + ", which leads 8 of 8");
  CHECK(c.leaders_after(15 * kSecond, 1) == leaders);
  CHECK(c.leaders_after(15 * kSecond, 1000).size() == 3);
  CHECK(c.note().empty());
}

TEST_CASE("leaders do not gather if they may not follow clients or be balanced", "[gathering]") {
  const auto setting = GENERATE(&config::NodeSettings::follow_clients, &config::NodeSettings::balance);
  EvenClients c([&](NodeOptions& options) { options.*setting = false; });
  CHECK(c.leaders_after(8 * kSecond, 1).size() == 3);
  CHECK(c.note().empty());
}

TEST_CASE("a saturated node spreads gathered leaders, and takes them back if the load collapses", "[gathering]") {
  EvenClients c;
  const std::set<NodeId> leaders = c.leaders_after(7 * kSecond, 1);
  REQUIRE(leaders.size() == 1);
  const auto is_leader = [&](const test::HarnessNode* n) { return leaders.contains(n->node->identity().node); };
  Node& busy = *(*std::ranges::find_if(c.nodes, is_leader))->node;
  const auto report_saturation = [&] {
    NodeFacts facts;
    facts.load = {.uptime_ms = c.h.machine.clock.now() / kMillisecond,
                  .busy_us = c.h.machine.clock.now() / kMicrosecond};
    busy.admin().set_reported_node_facts(facts);
  };
  for (int seconds = 0; c.leaders_after(kSecond, 1).size() == 1; ++seconds) {
    REQUIRE(seconds < 30);
    report_saturation();
  }
  CHECK_THAT(c.note(), Catch::Contains("was saturated"));
  const bool helps = GENERATE(false, true);
  for (int seconds = 0; seconds < 10; ++seconds) {
    report_saturation();
    helps ? void(c.leaders_after(kSecond, 1)) : c.h.run_for(kSecond);
  }
  CHECK(c.leaders_after(kSecond, 1).size() == (helps ? 3 : 1));
}

TEST_CASE("a steady load causes no order in ten minutes once the planner has settled", "[traffic]") {
  // The thresholds are 1,000 writes, 10,000 and 20,000 commands a second, 5 % and 20 % that cross, and 1, 4 and 8 GiB.
  for (const uint64_t commands : {10, 1000, 5000, 10'000, 20'000, 40'000, 160'000, 320'000}) {
    for (const auto& [writes, crossing] : {std::pair(0U, 0U), {100U, 0U}, {50U, 5U}, {50U, 20U}, {0U, 100U}}) {
      for (const auto& [nodes, ranges, mebibytes] : {std::tuple(3U, 16U, 10U),
                                                     {3U, 1U, 10U},
                                                     {5U, 16U, 10U},
                                                     {3U, 16U, 1024U},
                                                     {3U, 16U, 4095U},
                                                     {3U, 1U, 8193U}}) {
        const bool closed_loop = writes == 100;
        CAPTURE(commands, writes, crossing, nodes, ranges, mebibytes);
        SteadyLoad load({commands, writes, crossing, closed_loop}, nodes, ranges, mebibytes);
        (void)load.run_for(600 * kSecond);
        CHECK(load.run_for(600 * kSecond) == 0);
      }
    }
  }
}

TEST_CASE("a keyspace counts as cross-range by its last five seconds of commands, and stays so for a while",
          "[traffic]") {
  WorkloadHistory watch;
  const config::NodeSettings settings;
  Instant now = 0;
  const auto after = [&](int seconds, uint64_t load, uint64_t crossing, bool recorded = false) {
    for (; seconds > 0; --seconds)
      watch.record_traffic_sample({{KeyspaceId{}, {load, {.crossing = crossing}}}}, now += kSecond);
    return watch.classify_workload({}, recorded, settings, now).traffic;
  };
  CHECK(!after(10, 1, 1).crosses);
  CHECK(after(1, 1, 1, true).crosses);  // Group 0 knows better than a node that has just started.
  CHECK(!after(5, 1000, 0).crosses);
  CHECK(!after(10, 1000, 49).split_is_costly);
  CHECK(after(10, 1000, 50).split_is_costly);
  CHECK(!after(10, 1000, 200).mostly_crosses);
  CHECK(!after(2, 1000, 201).mostly_crosses);
  CHECK(after(1, 1000, 201).mostly_crosses);
  CHECK(!after(10, 4, 4).mostly_crosses);
  const sharding::Traffic later = after(70, 1000, 0);
  CHECK((later.crosses && !later.split_is_costly));
  CHECK(!after(3600, 1000, 0, true).crosses);
  const RangeFactsFrame refusal{.zone = {}, .ranges = {}, .outgrown = {KeyspaceId{}}};
  watch.note_refused_transaction(RangeFactsFrame::decode(refusal.encode()).value().outgrown.at(0), now);
  CHECK(after(59, 0, 0).mostly_crosses);
  const sharding::Traffic after_refusal = after(1, 0, 0);
  CHECK((after_refusal.crosses && !after_refusal.mostly_crosses));
}

TEST_CASE("after cross-range commands have undone a split, load causes no split during the settle time", "[traffic]") {
  const bool has_split = GENERATE(false, true);
  const config::NodeSettings settings;
  WorkloadHistory watch;
  Instant now = 0;
  const auto run = [&](Duration time, size_t ranges, uint64_t crossing) {
    for (const Instant end = now + time; now < end; now += kSecond)
      watch.record_traffic_sample({{KeyspaceId{}, {1000, {0, crossing}, ranges}}}, now);
    return watch.classify_workload({}, false, settings, now).traffic.split_is_costly;
  };
  CHECK_FALSE(run(10 * kSecond, has_split ? 1 : 2, 0));
  CHECK(run(5 * kSecond, 2, 500));
  CHECK(run(settings.settle_time - 10 * kSecond, 1, 0) == has_split);
  CHECK_FALSE(run(20 * kSecond, 1, 0));
}

TEST_CASE("an undone split is not tried again while the cross-range load stays the same", "[traffic]") {
  const config::NodeSettings settings;
  WorkloadHistory watch;
  Instant now = 0;
  const auto run = [&](Duration time, size_t ranges, uint64_t load, uint64_t crossing) {
    for (const Instant end = now + time; now < end; now += kSecond)
      watch.record_traffic_sample({{KeyspaceId{}, {load, {0, crossing}, ranges}}}, now);
    return watch.classify_workload({}, false, settings, now).traffic.split_is_costly;
  };
  CHECK_FALSE(run(10 * kSecond, 1, 1000, 10));
  CHECK(run(5 * kSecond, 2, 1500, 500));
  CHECK(run(2 * settings.settle_time, 1, 1000, 10));
  CHECK_FALSE(run(settings.settle_time + 10 * kSecond, 1, 4000, 10));
}

TEST_CASE("a sample finds the middle of a repeated batch that is as long as its distance", "[traffic]") {
  LoadSample sample;
  for (int i = 0; i < 61 * 100; ++i) (void)sample.count(static_cast<uint16_t>(i % 61 * 100));
  CHECK(sample.middle(0, 16383) == Approx(3000).margin(1200));
}

TEST_CASE("a sample names the prefix that most crossing commands share", "[traffic]") {
  LoadSample sample;
  CHECK(sample.crossing_prefix().empty());
  for (int i = 0; i < 100; ++i) sample.count_crossing(i % 4 == 0 ? "other" : "bull:mail:" + std::to_string(i), false);
  CHECK(sample.crossing_prefix() == "bull:mail:");
  sample.count_transactions(7, "x");
  CHECK((sample.counts().commands == 7 && sample.counts().crossing == 107));
}

TEST_CASE("command mixes and transaction counts are appended to the range facts, so that older builds can read them",
          "[traffic]") {
  RangeFactsFrame frame{"zone", {{RangeId{4}, {.generation = 1, .middle = "m"}}}};
  const std::string older = frame.encode();
  frame.ranges[RangeId{4}].mix = {5, 6, true, "bull:"};
  frame.transactions[RangeId{9}] = {3, "key"};
  CHECK(frame.encode().starts_with(older));
  const RangeFactsFrame decoded = RangeFactsFrame::decode(frame.encode()).value();
  CHECK(decoded.ranges.at(RangeId{4}).mix == frame.ranges[RangeId{4}].mix);
  CHECK(decoded.encode() == frame.encode());
}

TEST_CASE("a cross-range transaction counts as one command, and an explicit number of ranges prevents merges",
          "[traffic]") {
  CrossingClient c(true);
  c.send_for(8 * kSecond, GENERATE("MSET", "MGET"));
  uint64_t commands = 0, crossing = 0;
  c.h.run_for(kSecond);
  for (test::HarnessNode* n : c.nodes) {
    for (const auto& [range, replica] : n->node->replicas()) {
      if (range == kSystemRange) continue;
      commands += replica->load().counts().commands;
      crossing += replica->load().counts().crossing;
    }
  }
  CHECK(commands == c.sent);
  CHECK(crossing == c.sent);
  CHECK(c.directory().ranges().size() == 16);
  CHECK(c.directory().cluster()->crossing == std::set{KeyspaceId{}});
}

TEST_CASE("ranges with cross-range commands merge within seconds, and then the planner changes nothing more",
          "[traffic]") {
  CrossingClient c(false);
  c.h.run_for(10 * kSecond);
  CHECK(c.directory().ranges().size() == 16);
  c.send_for(8 * kSecond, "MSET");
  REQUIRE(c.directory().ranges().size() == 1);
  c.send_for(25 * kSecond, "MSET");
  CHECK(&c.leader_of("jobs:a1") == c.nodes[1]);  // It has followed the client.
  const uint64_t version = c.directory().ranges_version(), epoch = c.directory().slot_map().version;
  c.send_for(600 * kSecond, "MSET");
  CHECK(c.directory().ranges_version() == version);
  CHECK(c.directory().slot_map().version == epoch);

  // The borrower of a slot and the leader serve it, and the third node sends cluster clients to the borrower.
  const std::vector<sharding::LentSlot> lent = c.directory().slot_map().lent;
  REQUIRE(lent.size() == 2);
  std::string key;
  for (int i = 0; sharding::key_slot(key) != lent[0].slot; ++i) key = std::to_string(i);
  for (test::HarnessNode* n : c.nodes) {
    const Topology topology = n->node->data_plane().router().topology();
    CHECK(topology.slots_assigned == sharding::kSlots);
    CHECK(std::ranges::none_of(topology.nodes, [](const TopologyNode& node) { return node.slots.empty(); }));
    const std::string reply = c.ask(c.client(*n, "10.0.0.9:50001", true), {"SET", key, "1"});
    CHECK(reply.starts_with(topology.self == lent[1].borrower ? "-MOVED" : "+OK"));
  }
}
