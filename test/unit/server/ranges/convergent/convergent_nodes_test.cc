// Keyspaces without one leader on whole nodes, where they meet moves, replacements, caches and clocks.
#include <catch2/catch.hpp>

#include "consensus/convergent/replica_set.h"
#include "server/cluster/wire/requests.h"
#include "test/support/test_cluster.h"

namespace cairn::test {
namespace {
using consensus::Protocol;
using server::Request;

// Every client has selected the keyspace, which has one range.
struct ConvergentNodes : TestCluster {
  ConvergentNodes(uint32_t count, server::Replication chosen, uint32_t copies, const Configure& configure = nullptr)
      : TestCluster({.nodes = count, .settle = 5 * kSecond}, configure) {
    REQUIRE(create("c", 1, chosen, copies).starts_with('+'));
    h.run_for(3 * kSecond);
    for (HarnessNode* node : nodes) REQUIRE(ask(*node, {"SELECT", "1"}) == "+OK\r\n");
  }
  std::string order(const Request& request) {
    const std::string reply = submit(request);
    return reply.starts_with('-') ? reply : "+";
  }
  std::string create(const std::string& name, uint32_t number, server::Replication chosen, uint32_t copies,
                     uint32_t ranges = 1) {
    server::KeyspaceRecord record;
    record.name = name;
    record.number = number;
    record.ranges = ranges;
    record.replication_factor = copies;
    record.replication = chosen;
    return order({.kind = Request::Kind::kCreateKeyspace, .text = record.encode()});
  }
  const sharding::RangeDescriptor& row() { return nodes[0]->node->directory().ranges().rbegin()->second; }
  bool is_member(const HarnessNode& node) { return row().replica_on(node.node->identity().node).value != 0; }
  uint64_t purged() {
    uint64_t rows = 0;
    for (HarnessNode* node : nodes) rows += node->node->data_plane().convergent().metrics().rows_purged.get();
    return rows;
  }
};

// Once its power has failed, no write reaches the disk, and none ends.
class UnpoweredWriter final : public storage::DurableWriter {
 public:
  void write(storage::File& file, uint64_t offset, std::string_view data, Done done) override {
    if (!power_failed) powered_.write(file, offset, data, std::move(done));
  }
  bool power_failed = false;

 private:
  storage::InlineDurableWriter powered_;
};

// Three replicas with majority quorums.
struct QuorumNodes : ConvergentNodes {
  QuorumNodes() : ConvergentNodes(3, {.protocol = Protocol::kQuorum}, 3) {}
  std::string ask_all(HarnessNode& node, std::vector<std::string> words) {
    words.insert(words.begin(), {"CAIRN.WITH", "ALL"});
    return ask(node, words);
  }

  HarnessNode &first = *nodes[0], &second = *nodes[1], &third = *nodes[2];
};

// The key "s" has more members than the loop takes apart.
struct LargeKeyNodes : ConvergentNodes {
  static constexpr size_t kMembers = 400;
  LargeKeyNodes() : ConvergentNodes(3, {.protocol = Protocol::kQuorum}, 3) {
    std::vector<std::string> add{"CAIRN.WITH", "ALL", "SADD", "s"};
    for (size_t i = 0; i < kMembers; ++i) add.push_back(std::string(100, 'm') + std::to_string(i));
    REQUIRE(ask(*nodes[0], add) == count(kMembers));
  }
  static std::string count(size_t number) { return ":" + std::to_string(number) + "\r\n"; }
  static void send_adds(HarnessNode& node, size_t adds) {
    for (size_t i = 0; i < adds; ++i)
      node.session->on_input(request({"SADD", "s", node.options.data_dir + std::to_string(i)}));
  }
  std::string lines(
      HarnessNode& node, size_t wanted, const std::function<void()>& each_turn = [] {}) {
    std::string got;
    wait(
        [&] {
          each_turn();
          return std::cmp_equal(std::ranges::count(got += node.take(), '\n'), wanted);
        },
        "the replies", 120 * kSecond);
    return got;
  }
};

TEST_CASE("a pipeline keeps its order when its site loses the quorum for some of its commands") {
  ConvergentNodes c(4, {.protocol = Protocol::kSites}, 4,
                    [](size_t index, server::NodeOptions& options) { options.zone = index < 2 ? "east" : "west"; });
  const size_t origin =
      c.nodes[0]->node->data_plane().convergent().coordinator_of(c.row().id) == c.nodes[0]->node->identity().node ? 0
                                                                                                                  : 1;
  HarnessNode& client = *c.nodes[origin];
  REQUIRE(c.ask(*c.nodes[origin], {"SET", "k", "0"}) == "+OK\r\n");
  c.cut_off(*c.nodes[1 - origin]);
  client.session->on_input(request({"GET", "k"}) + request({"SET", "k", "1"}) +
                           request({"CAIRN.WITH", "QUORUM", "SET", "k", "2"}) + request({"GET", "k"}));
  // Commands keep coming while the earlier ones leave the site.
  std::string wanted = "$1\r\n0\r\n+OK\r\n+OK\r\n$1\r\n2\r\n", got;
  c.h.events_a_turn = 20;
  for (int count = 1; count <= 400; ++count) {
    client.session->on_input(request({"INCR", "fresh" + std::to_string(count)}) + request({"INCR", "n"}));
    wanted += ":1\r\n:" + std::to_string(count) + "\r\n";
    c.h.run_for(5 * kMillisecond);
  }
  c.h.run_until([&] { return (got += client.take()).size() >= wanted.size(); });
  CHECK(got == wanted);
}

TEST_CASE("pending writes of a closed connection are not sent to another site when their own loses its quorum") {
  ConvergentNodes c(4, {.protocol = Protocol::kSites}, 4,
                    [](size_t index, server::NodeOptions& options) { options.zone = index < 2 ? "east" : "west"; });
  const size_t origin =
      c.nodes[0]->node->data_plane().convergent().coordinator_of(c.row().id) == c.nodes[0]->node->identity().node ? 0
                                                                                                                  : 1;
  server::Session& session = *c.nodes[origin]->session;
  c.cut_off(*c.nodes[1 - origin]);
  session.on_input(request({"GET", "k"}) + request({"SET", "k", "1"}) + request({"SET", "k", "2"}));
  c.h.run_for(10 * kMillisecond);
  const bool gone = GENERATE(false, true);
  if (gone) c.nodes[origin]->node->data_plane().router().remove_session(session.id());
  c.h.run_for(10 * kSecond);
  CHECK(c.ask(*c.nodes[2], {"GET", "k"}) == (gone ? "$-1\r\n" : "$1\r\n2\r\n"));
}

TEST_CASE_METHOD(LargeKeyNodes,
                 "a large key is processed in the background without a timeout, and other keys are served meanwhile") {
  const bool writes = GENERATE(false, true);
  h.background_hangs = true;
  CHECK(ask(*nodes[0], writes ? std::vector<std::string>{"SADD", "s", "x"} : std::vector<std::string>{"SCARD", "s"},
            100 * kMillisecond)
            .empty());
  CHECK(ask(*nodes[1], {"GET", "other"}, 100 * kMillisecond) == "$-1\r\n");
  h.run_for(2 * nodes[0]->options.wait_for_leader);
  h.background_hangs = false;
  CHECK(lines(*nodes[0], 1) == count(writes ? 1 : kMembers));
}

TEST_CASE_METHOD(LargeKeyNodes, "writes of all nodes to one large key all count") {
  constexpr size_t kAdds = 10;
  for (HarnessNode* node : nodes) send_adds(*node, kAdds);
  for (HarnessNode* node : nodes) CHECK(lines(*node, kAdds).size() == kAdds * count(1).size());
  h.run_for(kSecond);
  for (HarnessNode* node : nodes) CHECK(ask(*node, {"CAIRN.WITH", "ONE", "SCARD", "s"}) == count(kMembers + 3 * kAdds));
  CHECK(ask(*nodes[1], {"DEL", "s"}) == count(1));
  wait([&] { return purged() == 3; }, "the purge");
}

TEST_CASE_METHOD(LargeKeyNodes, "a pipeline that makes progress may take longer than wait_for_leader") {
  constexpr size_t kAdds = 250;
  const Instant began = h.machine.clock.now();
  h.events_a_turn = 5;
  send_adds(*nodes[0], kAdds);
  const std::string replies = lines(*nodes[0], kAdds, [&] { h.machine.clock.advance(10 * kMillisecond); });
  REQUIRE(h.machine.clock.now() > began + nodes[0]->options.wait_for_leader);
  CHECK(replies.size() == kAdds * count(1).size());
}

TEST_CASE_METHOD(LargeKeyNodes, "a pipeline that finds no quorum is refused after one wait") {
  constexpr size_t kAdds = 6;
  cut_off(*nodes[0]);
  const Instant began = h.machine.clock.now();
  send_adds(*nodes[0], kAdds);
  CHECK(std::ranges::count(lines(*nodes[0], kAdds), '-') == kAdds);
  CHECK(h.machine.clock.now() < began + nodes[0]->options.wait_for_leader + kSecond);
}

TEST_CASE_METHOD(LargeKeyNodes, "a write above the size limit of a key is refused without asking other replicas") {
  h.background_hangs = true;
  cut_off(*nodes[0]);
  const std::string command = GENERATE("SADD", "SET");
  CHECK_THAT(ask(*nodes[0], {command, "s", std::string((4U << 20) + 1, 'x')}, 10 * kMillisecond),
             Catch::Contains("holds at most 4194304 bytes"));
  h.background_hangs = false;
}

TEST_CASE_METHOD(LargeKeyNodes, "commands on a large key fail cleanly if their keyspace is deleted meanwhile") {
  h.background_hangs = true;
  send_adds(*nodes[0], 2);
  h.run_for(50 * kMillisecond);
  server::KeyspaceRecord record;
  record.name = "c";
  REQUIRE(order({.kind = Request::Kind::kDeleteKeyspace, .text = record.encode()}) == "+");
  h.run_for(50 * kMillisecond);
  h.background_hangs = false;
  CHECK(std::ranges::count(lines(*nodes[0], 2), '-') == 2);
}

TEST_CASE("the first write to a new convergent range waits for the own replica, and needs no other node") {
  server::Replication chosen;
  chosen.protocol = Protocol::kQuorum;
  chosen.write_quorum = 1;
  ConvergentNodes c(3, chosen, 3);
  HarnessNode& node = *c.nodes[0];
  REQUIRE(c.create("new", 2, chosen, 3) == "+");
  REQUIRE(c.ask(node, {"SELECT", "2"}) == "+OK\r\n");
  c.cut_off(node);
  CHECK(c.ask(node, {"SET", "key", "value"}) == "+OK\r\n");
}

TEST_CASE("a replica that was replaced while cut off hands its writes over, and brings back nothing that was deleted") {
  const bool restarts = GENERATE(false, true);
  ConvergentNodes c(4, {.protocol = Protocol::kSites}, 2, [](size_t index, server::NodeOptions& options) {
    options.zone = index < 2 ? "east" : "west";
    options.replace_after = 3 * kSecond;
  });
  HarnessNode& away = c.is_member(*c.nodes[2]) ? *c.nodes[2] : *c.nodes[3];
  HarnessNode& home = *c.nodes[0];
  for (const char* key : {"gone", "emptied", "set"})
    REQUIRE(c.ask(away, {"CAIRN.WITH", "ALL", "SADD", key, "old", "other"}) == ":2\r\n");
  REQUIRE(c.ask(away, {"CAIRN.WITH", "ALL", "INCR", "count"}) == ":1\r\n");
  c.h.run_for(kSecond);

  c.cut_off(away);
  c.wait([&] { return !c.is_member(away); }, "the replacement");
  REQUIRE(c.ask(home, {"DEL", "gone"}) == ":1\r\n");
  REQUIRE(c.ask(home, {"DEL", "emptied"}) == ":1\r\n");
  c.h.run_for(5 * kSecond);  // Otherwise the tombstones would be purged by now.
  REQUIRE(c.ask(away, {"SET", "new", "v"}) == "+OK\r\n");
  REQUIRE(c.ask(away, {"SADD", "emptied", "new"}) == ":1\r\n");
  REQUIRE(c.ask(away, {"SREM", "set", "old"}) == ":1\r\n");
  REQUIRE(c.ask(away, {"INCR", "count"}) == ":2\r\n");
  c.h.run_for(kSecond);
  if (restarts) c.restart(away);
  c.h.cut.clear();
  c.wait([&] { return away.node->directory().ranges_version() != 0 && away.node->ready(nullptr); }, "its return");
  c.h.run_for(5 * kSecond);

  CHECK(away.node->replicas().contains(c.row().id) == c.is_member(away));
  CHECK(c.ask(home, {"GET", "new"}) == bulk("v"));
  CHECK(c.ask(home, {"GET", "count"}) == bulk("2"));
  CHECK(c.ask(home, {"SMEMBERS", "emptied"}) == "*1\r\n" + bulk("new"));
  CHECK(c.ask(home, {"SMEMBERS", "set"}) == "*1\r\n" + bulk("other"));
  CHECK(c.ask(home, {"EXISTS", "gone"}) == ":0\r\n");
  c.wait([&] { return c.purged() >= 2; }, "the purge");
}

TEST_CASE("a replaced replica does not bring back a write that has reached another one, and was deleted there",
          "[purge-ignores-replaced-replicas]") {
  ConvergentNodes c(4, {.protocol = Protocol::kQuorum}, 3);
  std::vector<HarnessNode*> members;
  HarnessNode* spare = nullptr;
  for (HarnessNode* node : c.nodes) c.is_member(*node) ? members.push_back(node) : void(spare = node);
  std::ranges::stable_partition(members, [&](HarnessNode* node) { return node == c.find_leader(RangeId{0}); });
  HarnessNode &home = *members[0], &other = *members[1], &away = *members[2];

  // A restart loses the hints. So the write reaches the others through a read repair, and still counts as missed.
  c.cut_off(away);
  c.h.run_for(kSecond);
  REQUIRE(c.ask(away, {"CAIRN.WITH", "ONE", "SET", "k", "v"}) == "+OK\r\n");
  c.h.run_for(kSecond);
  c.restart(away);
  c.h.cut.clear();
  c.wait([&] { return away.node->directory().ranges_version() != 0 && away.node->ready(nullptr); }, "its return");
  c.h.run_for(2 * kSecond);
  REQUIRE(c.ask(away, {"SELECT", "1"}) == "+OK\r\n");
  REQUIRE(c.ask(other, {"CAIRN.WITH", "ALL", "GET", "k"}) == bulk("v"));
  c.cut_off(away);
  c.h.run_for(kSecond);
  REQUIRE(c.ask(away, {"CAIRN.WITH", "ONE", "SET", "alone", "v"}) == "+OK\r\n");
  c.h.run_for(kSecond);
  REQUIRE(c.order({.kind = Request::Kind::kMove,
                   .range = c.row().id,
                   .node = spare->node->identity().node,
                   .from = away.node->identity().node}) == "+");
  c.wait([&] { return !home.node->directory().find_range(c.row().id)->replica_on(away.node->identity().node).value; },
         "the replacement");
  REQUIRE(c.ask(home, {"CAIRN.WITH", "ALL", "DEL", "k"}) == ":1\r\n");
  c.h.run_for(10 * kSecond);

  c.h.cut.clear();
  c.wait([&] { return c.purged() == 3; }, "the purge");
  c.h.run_for(5 * kSecond);
  CHECK(c.ask(home, {"CAIRN.WITH", "ALL", "GET", "k"}) == "$-1\r\n");
  CHECK(c.ask(home, {"CAIRN.WITH", "ALL", "GET", "alone"}) == bulk("v"));
}

TEST_CASE("a node that restarts alone does not serve an empty copy of a replica that it has handed over",
          "[removal-overtakes-metadata]") {
  ConvergentNodes c(3, {.protocol = Protocol::kQuorum}, 1);
  HarnessNode& former = **std::ranges::find_if(c.nodes, [&](const HarnessNode* node) { return c.is_member(*node); });
  HarnessNode& next = **std::ranges::find_if(c.nodes, [&](const HarnessNode* node) { return !c.is_member(*node); });
  const RangeId range = c.row().id;
  const auto has_replica = [&] { return former.node->data_plane().replicas().contains(range); };
  REQUIRE(c.ask(former, {"SET", "k", "v"}) == "+OK\r\n");
  REQUIRE(c.order({.kind = Request::Kind::kMove,
                   .range = range,
                   .node = next.node->identity().node,
                   .from = former.node->identity().node}) == "+");
  c.wait([&] { return !has_replica(); }, "the removal");
  c.cut_off(former);
  c.h.run_for(100 * kMillisecond);
  c.restart(former);
  c.h.run_for(3 * kSecond);
  CHECK_FALSE(has_replica());

  c.h.cut.clear();
  c.wait([&] { return former.node->ready(nullptr); }, "its return");
  REQUIRE(c.ask(former, {"SELECT", "1"}) == "+OK\r\n");
  CHECK(c.ask(former, {"GET", "k"}) == bulk("v"));
}

TEST_CASE("expired values are freed while another node is dead, and their tombstones when it returns") {
  ConvergentNodes c(4, {.protocol = Protocol::kQuorum}, 3);
  HarnessNode& away = **std::ranges::find_if(c.nodes, [&](const HarnessNode* node) { return !c.is_member(*node); });
  HarnessNode& home = **std::ranges::find_if(c.nodes, [&](const HarnessNode* node) { return c.is_member(*node); });
  c.cut_off(away);
  c.h.run_for(2 * kSecond);
  REQUIRE(c.ask(home, {"SET", "k", "v", "PX", "100"}) == "+OK\r\n");
  c.h.run_for(10 * kSecond);
  CHECK(c.ask(home, {"DBSIZE"}) == ":0\r\n");
  CHECK(c.purged() == 0);
  c.h.cut.clear();
  c.wait([&] { return c.purged() == 3; }, "the purge");
}

TEST_CASE_METHOD(QuorumNodes, "a deletion of several keys that changes none of them is not INDETERMINATE") {
  cut_off(third);
  h.run_for(kSecond);
  CHECK_THAT(ask_all(first, {"DEL", "{a}1", "{a}2"}), Catch::StartsWith("-CLUSTERDOWN"));
}

TEST_CASE("a hint that is delivered late does not bring back a deleted key", "[purge-ignores-hints]") {
  ConvergentNodes c(3, {.protocol = Protocol::kQuorum}, 3);
  REQUIRE(c.create("sloppy", 2, {.protocol = Protocol::kQuorum, .sloppy = true}, 2, 3) == "+");
  c.h.run_for(3 * kSecond);
  const server::Directory& directory = c.nodes[0]->node->directory();
  const RangeId range =
      directory.range_map().locate({*directory.keyspace_named("sloppy"), sharding::key_slot("k")}).value();
  std::vector<HarnessNode*> replicas, others;
  for (HarnessNode* node : c.nodes) (node->node->replicas().contains(range) ? replicas : others).push_back(node);
  REQUIRE(others.size() == 1);
  if (GENERATE(false, true)) std::ranges::reverse(replicas);  // Only one of the two begins purges.
  HarnessNode &origin = *replicas[0], &away = *replicas[1], &stand_in = *others[0];
  const auto& hints = stand_in.node->data_plane().convergent().metrics();
  REQUIRE(c.ask(origin, {"SELECT", "2"}) == "+OK\r\n");

  c.cut_off(away);
  c.h.run_for(kSecond);
  REQUIRE(c.ask(origin, {"SET", "k", "v"}) == "+OK\r\n");
  REQUIRE(hints.hints_stored.get() == 1);
  // The stand-in keeps its hint until it reaches both replicas.
  c.heal_link(origin, away);
  c.h.run_for(kSecond);
  REQUIRE(c.ask(origin, {"CAIRN.WITH", "ALL", "DEL", "k"}) == ":1\r\n");
  c.h.run_for(10 * kSecond);
  REQUIRE(hints.hints_delivered.get() == 0);

  c.h.cut.clear();
  c.wait([&] { return hints.hints_delivered.get() == 1 && c.purged() == 2; }, "the hint and the purge");
  CHECK(c.ask(origin, {"CAIRN.WITH", "ALL", "GET", "k"}) == "$-1\r\n");
}

TEST_CASE("a replica that has lost its own write in a power failure does not remove it from the others",
          "[actor-reused]") {
  UnpoweredWriter disk;
  ConvergentNodes c(3, {.protocol = Protocol::kQuorum}, 3);
  HarnessNode& origin = *c.nodes[2];
  const auto restart_origin = [&] {
    c.restart(origin);
    REQUIRE(c.ask(origin, {"SELECT", "1"}) == "+OK\r\n");
  };
  c.h.writers[origin.options.data_dir] = &disk;
  restart_origin();
  c.h.run_for(3 * kSecond);
  disk.power_failed = true;
  REQUIRE(c.ask(origin, {"SADD", "s", "before"}) == ":1\r\n");  // The two other replicas are a quorum.

  // The origin writes the key again before anybody can tell it of the lost write.
  c.h.writers.clear();
  c.h.only_heartbeats_to = origin.options.addresses.peer;
  restart_origin();
  REQUIRE(c.ask(origin, {"CAIRN.WITH", "ONE", "SADD", "s", "after"}) == ":1\r\n");
  REQUIRE(c.ask(origin, {"CAIRN.WITH", "ONE", "SCARD", "s"}) == ":1\r\n");
  c.h.only_heartbeats_to.clear();
  c.h.run_for(3 * kSecond);
  CHECK(c.ask(*c.nodes[0], {"CAIRN.WITH", "ALL", "SCARD", "s"}) == ":2\r\n");
}

TEST_CASE("a replica does not acknowledge a write before its disk has it", "[merge-ack-before-sync]") {
  UnpoweredWriter disk;
  QuorumNodes c;
  c.h.writers[c.third.options.data_dir] = &disk;
  c.restart(c.third);
  c.h.run_for(3 * kSecond);
  REQUIRE(c.ask_all(c.first, {"SET", "k", "durable"}) == "+OK\r\n");
  disk.power_failed = true;
  CHECK_THAT(c.ask_all(c.first, {"SET", "k", "lost"}), Catch::StartsWith("-INDETERMINATE"));
}

TEST_CASE_METHOD(QuorumNodes, "a replica that refuses a write does not count for its quorum", "[refusal-counts]") {
  REQUIRE(ask_all(first, {"SET", "k", "stored"}) == "+OK\r\n");
  fill_disk(third);
  for (const auto& [id, replica] : third.node->replicas()) replica->tablet().flush();
  wait([&] { return !third.node->has_room(); }, "a full disk");
  CHECK_THAT(ask_all(first, {"SET", "k", "refused"}), Catch::StartsWith("-INDETERMINATE"));
}

TEST_CASE_METHOD(QuorumNodes, "a SET replaces an acknowledged value that was stamped by a faster clock",
                 "[no-restamp]") {
  h.only_heartbeats_to = third.options.addresses.peer;
  clock_of(first).ahead_ms = 50;
  REQUIRE(ask(first, {"SET", "k", "earlier"}) == "+OK\r\n");
  h.only_heartbeats_to.clear();
  REQUIRE(ask(third, {"SET", "k", "later"}) == "+OK\r\n");
  CHECK(ask_all(second, {"GET", "k"}) == bulk("later"));
  CHECK(third.node->data_plane().convergent().metrics().restamps.get() == 1);
}

// A DEL that has seen only the first of two timestamps would leave the value.
TEST_CASE_METHOD(QuorumNodes, "a SET that is sent again keeps its timestamp") {
  cut_link(first, third);
  first.session->on_input(request({"CAIRN.WITH", "ALL", "SET", "k", "v"}));
  h.run_for(2 * kSecond);
  REQUIRE(first.take().empty());
  h.cut.clear();
  std::string reply;
  wait([&] { return !(reply += first.take()).empty(); }, "the reply");
  CHECK(reply == "+OK\r\n");
  for (HarnessNode* node : nodes) CHECK(node->node->data_plane().convergent().metrics().restamps.get() == 0);
}

TEST_CASE_METHOD(QuorumNodes, "a replica that has lost its rows is in no read quorum until it has them again",
                 "[filled-at-once]") {
  const RangeId range = row().id;
  h.only_heartbeats_to = third.options.addresses.peer;
  REQUIRE(ask(first, {"SET", "k", "v"}) == "+OK\r\n");
  // The second replica is corrupt and begins empty, so only the first one has the write.
  second.node->replicas().at(range)->step(consensus::Damaged{});
  wait([&] { return !second.node->replicas().contains(range) || !second.node->replicas().at(range)->core().damaged(); },
       "the empty replica");
  cut_off(first);
  h.only_heartbeats_to.clear();
  h.run_for(kSecond);
  REQUIRE(second.node->replicas().contains(range));
  CHECK_THAT(ask(third, {"GET", "k"}), Catch::StartsWith("-CLUSTERDOWN"));
  h.cut.clear();
  CHECK(ask(third, {"GET", "k"}) == bulk("v"));
}

TEST_CASE_METHOD(QuorumNodes, "a replica that has missed a deletion does not bring the key back",
                 "[purge-without-all]") {
  HarnessNode& away = GENERATE(false, true) ? second : third;  // At least one of them does not run the purge.
  REQUIRE(ask_all(first, {"SET", "k", "v"}) == "+OK\r\n");
  cut_off(away);
  REQUIRE(ask(first, {"DEL", "k"}) == ":1\r\n");
  h.run_for(10 * kSecond);
  h.cut.clear();
  CHECK(ask_all(first, {"GET", "k"}) == "$-1\r\n");
  wait([&] { return purged() == 3; }, "the purge");
}

TEST_CASE("commands on several keys go on when the replica of their origin moves away") {
  ConvergentNodes c(4, {.protocol = Protocol::kQuorum}, 3);
  const auto is_movable = [&](const HarnessNode* node) {
    return c.is_member(*node) && node != c.find_leader(RangeId{0});
  };
  HarnessNode& from = **std::ranges::find_if(c.nodes, is_movable);
  HarnessNode& to = **std::ranges::find_if(c.nodes, [&](const HarnessNode* node) { return !c.is_member(*node); });
  REQUIRE(c.ask(from, {"SET", "{a}1", "v"}) == "+OK\r\n");
  // The commands wait for a replica that their origin does not reach, until the origin has none itself.
  const HarnessNode& hidden =
      **std::ranges::find_if(c.nodes, [&](const HarnessNode* node) { return is_movable(node) && node != &from; });
  c.cut_link(from, hidden);
  c.h.run_for(2 * kSecond);
  REQUIRE(c.ask(from, {"CAIRN.CONSISTENCY", "ALL", "ALL"}) == "+OK\r\n");
  from.session->on_input(request({"MGET", "{a}1", "{a}2"}) + request({"DEL", "{a}1", "{a}2"}));
  to.node->admin().submit_operator_request({.kind = Request::Kind::kMove,
                                            .range = c.row().id,
                                            .node = to.node->identity().node,
                                            .from = from.node->identity().node},
                                           false, [](const std::string&) {});
  const RangeId range = c.row().id;
  c.wait([&] { return !from.node->replicas().contains(range); }, "the move", 3 * kSecond);
  c.h.cut.clear();
  std::string replies;
  c.wait([&] { return (replies += from.take()).contains(':'); }, "the replies");
  CHECK(replies == "*2\r\n" + bulk("v") + "$-1\r\n:1\r\n");
}

TEST_CASE("a counter that is created while its expired key is being purged survives") {
  ConvergentNodes c(3, {.protocol = Protocol::kQuorum}, 3);
  for (HarnessNode* node : c.nodes) {
    const uint64_t before = c.purged();
    REQUIRE(c.ask(*node, {"SET", "k", "7", "PX", "100"}) == "+OK\r\n");
    c.wait([&] { return c.purged() > before; }, "the first replica to purge");
    REQUIRE(c.ask(*node, {"INCR", "k"}) == ":1\r\n");
    c.h.run_for(5 * kSecond);
    CHECK(c.ask(*node, {"CAIRN.WITH", "ALL", "GET", "k"}) == bulk("1"));
  }
}

TEST_CASE_METHOD(QuorumNodes, "an old expiry on a replica that has missed a purge does not remove a new counter",
                 "[purge-takes-new-counter]") {
  // The third node stops while the last round of the purge is on its way there.
  h.distances[third.options.addresses.peer] = 10 * kMillisecond;
  REQUIRE(ask_all(first, {"SET", "k", "7", "PX", "100"}) == "+OK\r\n");
  wait([&] { return purged() == 2; }, "the purge on two replicas");
  REQUIRE(third.node->data_plane().convergent().metrics().rows_purged.get() == 0);
  stop(third);
  h.run_for(100 * kMillisecond);
  REQUIRE(ask(first, {"INCR", "k"}) == ":1\r\n");
  start(third);
  h.run_for(5 * kSecond);
  CHECK(ask_all(first, {"GET", "k"}) == bulk("1"));
}

TEST_CASE("a write through a node whose clock has stepped ahead deletes nothing, and decides no later conflict") {
  ConvergentNodes c(3, {.protocol = Protocol::kQuorum, .read_quorum = 1, .write_quorum = 1}, 3);
  REQUIRE(c.ask(*c.nodes[0], {"SADD", "set", "a"}) == ":1\r\n");
  REQUIRE(c.ask(*c.nodes[0], {"EXPIRE", "set", "600"}) == ":1\r\n");
  c.h.run_for(kSecond);
  c.clock_of(*c.nodes[1]).ahead_ms = 3'600'000;
  CHECK(c.ask(*c.nodes[1], {"SADD", "set", "b"}) == ":1\r\n");
  CHECK(c.ask(*c.nodes[1], {"CAIRN.WITH", "ALL", "SCARD", "set"}) == ":2\r\n");
  // All clocks are ahead for a while, and the nodes follow them.
  for (const int64_t ahead_ms : {3'600'000, 0}) {
    for (HarnessNode* node : c.nodes) c.clock_of(*node).ahead_ms = ahead_ms;
    c.h.run_for(2 * kSecond);
    if (ahead_ms != 0) REQUIRE(c.ask(*c.nodes[1], {"SET", "unrelated", "v"}) == "+OK\r\n");
  }
  c.cut_off(*c.nodes[1]);
  for (int i = 0; i < 10; ++i) REQUIRE(c.ask(*c.nodes[1], {"SET", "k", "earlier"}) == "+OK\r\n");
  c.h.run_for(kSecond);
  REQUIRE(c.ask(*c.nodes[0], {"SET", "k", "later"}) == "+OK\r\n");
  c.h.cut.clear();
  CHECK(c.ask(*c.nodes[1], {"CAIRN.WITH", "ALL", "GET", "k"}) == bulk("later"));
}

TEST_CASE("every read of one key answers as in a keyspace with a leader") {
  ConvergentNodes c(1, {.protocol = Protocol::kQuorum}, 1);
  HarnessNode& node = *c.nodes[0];
  std::vector<std::vector<std::string>> reads{{"OBJECT", "HELP"}, {"SINTERCARD", "0", "set"}};
  for (const std::string key : {"text", "set", "hash", "none"}) {
    reads.insert(reads.end(), {{"OBJECT", "ENCODING", key},
                               {"MEMORY", "USAGE", key},
                               {"SORT_RO", key, "DESC", "GET", "#"},
                               {"SINTERCARD", "1", key},
                               {"ZUNION", "1", key},
                               {"LCS", key, key},
                               {"XINFO", "STREAM", key},
                               {"XREAD", "STREAMS", key, "0"}});
    for (const server::CommandSpec& spec : server::command_table()) {
      const bool reads_first = (spec.flags & server::kReadOnly) != 0 && spec.first_key == 1;
      if (!reads_first || spec.name.contains("RAND") || spec.name.starts_with("CAIRN")) continue;
      if (spec.group == "timeseries") continue;  // refused below
      reads.push_back({std::string(spec.name), key});
      reads.back().resize(static_cast<size_t>(std::abs(spec.arity)), spec.last_key == 1 ? "1" : key);
    }
  }
  std::map<std::string, std::vector<std::string>> replies;
  for (const char* number : {"0", "1"}) {
    c.ask(node, {"SELECT", number});
    c.ask(node, {"SET", "text", "v"});
    c.ask(node, {"SADD", "set", "3"});
    c.ask(node, {"HSET", "hash", "1", "v"});
    for (const auto& words : reads) replies[number].push_back(c.ask(node, words));
  }
  for (size_t i = 0; i < reads.size(); ++i) {
    INFO(request(reads[i]));
    CHECK(replies["1"][i] == replies["0"][i]);
  }
  CHECK(c.ask(node, {"TS.GET", "none"}).contains("cannot be expressed"));
  CHECK(c.ask(node, {"SUNION", "{a}1", "{a}2"}).contains("cannot be expressed"));
  CHECK(c.ask(node, {"SORT_RO", "{a}1", "BY", "{a}*"}).contains("cannot be expressed"));
  CHECK(c.ask(node, {"XREAD", "BLOCK", "0", "STREAMS", "none", "0"}).contains("cannot be expressed"));
}

TEST_CASE("with NOLOOP no replica tells a connection of its own write") {
  ConvergentNodes c(3, {.protocol = Protocol::kQuorum}, 3);
  HarnessNode& node = *c.nodes[0];
  // Only a session that begins after the join has the number of its node in its id.
  if (GENERATE(false, true)) {
    server::CommandRouter& router = node.node->data_plane().router();
    router.remove_session(node.session->id());
    node.session = std::make_unique<server::Session>(router.new_session_id(), router, server::SessionOptions{});
    router.add_session(*node.session);
  }
  c.ask(node, {"SELECT", "1"});
  c.ask(node, {"HELLO", "3"});
  REQUIRE(c.ask(node, {"CLIENT", "TRACKING", "ON", "NOLOOP"}).ends_with("+OK\r\n"));
  c.h.run_for(kSecond);
  node.take();
  c.ask(node, {"GET", "k"});
  CHECK(c.ask(node, {"SET", "k", "own"}) == "+OK\r\n");
  c.h.run_for(kSecond);
  CHECK(node.take().empty());
  c.ask(*c.nodes[1], {"SET", "k", "other"});
  c.h.run_for(kSecond);
  CHECK(node.take().contains("invalidate"));
}

TEST_CASE_METHOD(QuorumNodes, "a replica that has missed restored keys answers no read alone until it has them") {
  REQUIRE(ask_all(first, {"SET", "k", "old"}) == "+OK\r\n");
  REQUIRE(ask_all(first, {"DEL", "k"}) == ":1\r\n");
  h.only_heartbeats_to = third.options.addresses.peer;
  bool is_stored = false;
  third.node->data_plane().convergent().store_fence_index(row().id, LogIndex{1}, [&](bool ok) { is_stored = ok; });
  wait([&] { return is_stored; }, "the fence index");
  REQUIRE(ask(first, {"SET", "k", "restored"}) == "+OK\r\n");
  if (GENERATE(false, true)) {
    restart(third);
    h.run_for(kSecond);
  }
  h.only_heartbeats_to.clear();
  CHECK(last_reply(*third.session, {{"SELECT", "1"}, {"CAIRN.WITH", "ONE", "GET", "k"}}) == bulk("restored"));
  h.run_for(15 * kSecond);
  h.only_heartbeats_to = third.options.addresses.peer;
  CHECK(ask(third, {"CAIRN.WITH", "ONE", "GET", "k"}, 10 * kMillisecond) == bulk("restored"));
}

TEST_CASE("a purge sends no invalidation to tracking clients") {
  ConvergentNodes c(3, {.protocol = Protocol::kQuorum}, 3);
  HarnessNode& node = *c.nodes[0];
  c.ask(node, {"SET", "k", "v"});
  c.ask(node, {"DEL", "k"});
  c.h.run_for(100 * kMillisecond);
  c.ask(node, {"HELLO", "3"});
  REQUIRE(c.ask(node, {"CLIENT", "TRACKING", "ON", "BCAST"}).ends_with("+OK\r\n"));
  REQUIRE(c.purged() == 0);
  c.wait([&] { return c.purged() == 3; }, "the purge");
  c.h.run_for(kSecond);
  CHECK_FALSE(node.take().contains("$1\r\nk\r\n"));
}

TEST_CASE("a write_quorum above the number of nodes is refused, and is never met by fewer replicas") {
  ConvergentNodes c(4, {.protocol = Protocol::kQuorum, .write_quorum = 4}, 5);
  for (const Protocol protocol : {Protocol::kQuorum, Protocol::kMultiPaxos})
    CHECK(c.create("d", 2, {.protocol = protocol, .write_quorum = 5}, 7).contains("the cluster has 4"));
  CHECK(c.ask(*c.nodes[0], {"SET", "k", "v"}) == "+OK\r\n");

  const consensus::ReplicaSet three{{{1}, {2}, {3}}, {}, {{1}, {2}, {3}}, 1};
  CHECK_FALSE(consensus::Quorum::at_least(three, 4).can_be_met());
  const auto small_site = consensus::Quorum::at_least(three, 2, [](NodeId node) { return node.value == 1; });
  CHECK_FALSE(small_site.is_satisfied_by(0b001));
  CHECK(small_site.is_satisfied_by(0b101));
}

}  // namespace
}  // namespace cairn::test
