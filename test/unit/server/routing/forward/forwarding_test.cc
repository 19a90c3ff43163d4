// Commands that wait for a leader or go to another node, against a host that a test drives.
#include "server/routing/forward/forwarding.h"

#include <catch2/catch.hpp>

#include "base/random.h"
#include "consensus/protocol.h"
#include "server/cluster/state/data_plane_metrics.h"
#include "server/cluster/state/node_state.h"
#include "server/commands/command.h"

using namespace cairn;
using namespace cairn::server;

namespace {

// It is the node's clock, loop and transport too. Timers never fire.
struct Host final : ForwardingHost, Clock, Executor, Transport {
  Instant clock = kSecond;
  bool here = false;  // this node leads
  bool elected = false;
  bool behind = false;  // An earlier command of the connection still runs on this node.
  NodeId leader;
  std::optional<KnownLog> log;
  std::vector<InDoubtQuery> inquiries;
  std::vector<std::string> ran;        // keys, in order
  std::vector<std::string> delivered;  // "SEQUENCE REPLY"
  std::vector<std::string> sent;
  std::vector<bool> sent_as_large;
  std::vector<std::string> withdrawn;  // "NODE SESSION gone|closed"
  std::function<void(const ReplyTarget&)> on_deliver;

  LoopEnvironment env{.clock = this, .loop = this, .log = {}};
  NodeState node{{}};
  Loop loop{env, node.time};
  DataPlaneMetrics counters;
  FrameSender sender{*this, counters.frames};
  DataPlanePart part{loop, node, sender, counters};
  Relay relay{part};

  Host() {
    for (const NodeId peer : {NodeId{2}, NodeId{3}}) node.liveness[peer].liveness.reachable = true;
    node.liveness[{3}].reachable = {NodeId{2}};
    relay.note_greeting({{3}, {}});
    relay.set_reachable({2}, false);  // for long enough whenever a test cuts it off
  }
  // These two first end the turn of the loop, in which small commands wait in a bundle.
  std::vector<std::string>& frames() {
    sender.flush();
    return sent;
  }
  std::vector<bool>& larges() {
    sender.flush();
    return sent_as_large;
  }
  void reach_node_2_through_3(bool cut_off) { node.liveness[{2}].liveness.reachable = !cut_off; }

  Instant now() const override { return clock; }
  uint64_t wall_ms() const override { return 0; }
  void post(Task) override {}
  TimerId run_after(Duration, Task) override { return 0; }
  void cancel(TimerId) override {}
  void set_address(NodeId, const std::string&) override {}
  void flush() override {}
  uint64_t queued_bytes(NodeId, Channel) const override { return 0; }
  void call(const std::string&, std::string, CallDone) override {}
  bool counts_as_led(RangeId) const override { return elected; }
  bool is_behind(const OwnedCommand&) const override { return behind; }
  bool leads(RangeId) override { return here; }
  bool execute_here(RangeId, const CommandCall& call, std::string& reply) override {
    ran.emplace_back(call.argv[1]);
    reply = "+OK\r\n";
    return true;
  }
  NodeId leader_of(RangeId) override { return leader; }
  void learn_leader(RangeId, NodeId, NodeId) override {}
  std::optional<KnownLog> known_log(RangeId) override { return log; }
  void inquire(InDoubtQuery query) override {
    if (!log) FAIL("these ranges keep no receipts");
    inquiries.push_back(std::move(query));
  }
  void send(NodeId to, Channel channel, std::string frame) override {
    if (const auto withdraw = WithdrawFrame::decode(frame)) {
      withdrawn.push_back(std::to_string(to.value) + " " + std::to_string(withdraw->session) +
                          (withdraw->gone ? " gone" : " closed"));
    } else if (static_cast<FrameKind>(frame_kind(frame)) == FrameKind::kCommandBundle) {
      for_each_bundled(frame, [&](std::string_view one) { send(to, channel, std::string(one)); });
    } else if (!GreetingFrame::decode(frame)) {
      sent.push_back(std::move(frame));
      sent_as_large.push_back(channel == Channel::kLarge);
    }
  }
  void deliver(const ReplyTarget& target, std::string_view reply) override {
    delivered.push_back(std::to_string(target.sequence) + " " +
                        std::string(reply.substr(0, reply.find_first_of(" \r"))));
    if (on_deliver) on_deliver(target);
  }
  bool resume(const CommandCall&, Instant) override { return false; }
};

constexpr RangeId kRange{3};
constexpr Duration kWaitForLeader = 5 * kSecond;

// With this consistency, a write does not wait for the reads of other keys.
constexpr Consistency kByKey = Consistency::kOne;

void add(Forwarding& forwarding, const std::string& key, uint64_t sequence, Consistency level = {}) {
  const std::string_view argv[] = {"GET", key};
  forwarding.add(7, kRange,
                 {find_command("GET"), argv, {}, 2, {{ReplyTarget::Kind::kSession, {}, 7, sequence}, level}});
}
void add_write(Forwarding& forwarding, const std::string& key, uint64_t sequence, Consistency level = {}) {
  const std::string_view argv[] = {"DEL", key};
  forwarding.add(7, kRange,
                 {find_command("DEL"), argv, {}, 2, {{ReplyTarget::Kind::kSession, {}, 7, sequence}, level}});
}
// The answer of node 2 to the command in `frame`.
void answer(Forwarding& forwarding, const std::string& frame, ForwardReplyFrame reply) {
  reply.request = ForwardFrame::decode(frame)->request;
  forwarding.on_reply({2}, reply);
}
const ForwardReplyFrame kOkFrame{0, ForwardReplyFrame::Status::kReply, {}, "+ok"};
const ForwardReplyFrame kRefused{0, ForwardReplyFrame::Status::kRefused, {}, {}};

TEST_CASE("a command that comes back from its session waits before the later commands of its connection") {
  UnroutedCommands waiting;
  const std::array<std::string_view, 2> argv{"GET", "k"};
  for (const uint64_t sequence : {13U, 14U, 10U, 11U, 15U})
    waiting.add(1, {find_command("GET"), argv, {}, 2, {{ReplyTarget::Kind::kSession, {}, 1, sequence}}}, kNever);
  std::vector<uint64_t> order;
  for (const ReplyTarget& target : waiting.take_all()) order.push_back(target.sequence);
  CHECK(order == std::vector<uint64_t>{10, 11, 13, 14, 15});
}

}  // namespace

TEST_CASE("a reply that brings the next command of its connection keeps the order") {
  Host host;
  Forwarding forwarding(host.loop, host, host.relay, kWaitForLeader);
  for (uint64_t i = 0; i < 3; ++i) add(forwarding, std::to_string(i), i);
  CHECK(forwarding.waiting() == 3);
  host.on_deliver = [&](const ReplyTarget& target) {
    if (target.sequence < 5) add(forwarding, std::to_string(target.sequence + 10), target.sequence + 10);
  };
  host.here = true;
  forwarding.pump_all();
  CHECK(host.ran == std::vector<std::string>{"0", "1", "2", "10", "11", "12"});
  CHECK(host.delivered.size() == 6);
  CHECK(forwarding.waiting() == 0);
  CHECK_FALSE(forwarding.busy(7, kRange));
}

TEST_CASE("a read that waits during a leadership transfer runs after the earlier writes that the replica returns") {
  Host host;
  Forwarding forwarding(host.loop, host, host.relay, kWaitForLeader);
  add(forwarding, "read", 3);
  const bool leads_again = GENERATE(false, true);
  host.here = leads_again;
  host.leader = {2};
  add_write(forwarding, "first", 1);
  add_write(forwarding, "second", 2);
  forwarding.pump_all();
  std::vector<std::string> keys = host.ran;
  for (const std::string& frame : host.frames()) {
    for (const char* key : {"first", "second", "read"}) {
      if (frame.contains(key)) keys.emplace_back(key);
    }
  }
  CHECK(keys == std::vector<std::string>{"first", "second", "read"});
}

TEST_CASE("a reply that ends its connection takes along what waits behind it") {
  Host host;
  Forwarding forwarding(host.loop, host, host.relay, kWaitForLeader);
  for (uint64_t i = 0; i < 3; ++i) add(forwarding, std::to_string(i), i);
  host.on_deliver = [&](const ReplyTarget&) { forwarding.session_closed(7); };
  host.here = true;
  forwarding.pump_all();
  CHECK(host.ran == std::vector<std::string>{"0"});
  CHECK(forwarding.waiting() == 0);
  CHECK_FALSE(forwarding.busy(7, kRange));
}

TEST_CASE("a late reply to a request of the node's previous process is ignored") {
  Host host;
  host.leader = {2};
  Forwarding former(host.loop, host, host.relay, kWaitForLeader), now(host.loop, host, host.relay, kWaitForLeader);
  former.begin_life({1});
  now.begin_life({2});
  add(former, "a", 1);
  add(now, "b", 2);
  REQUIRE(host.frames().size() == 2);
  answer(now, host.frames()[0], kOkFrame);
  CHECK(host.delivered.empty());
  answer(now, host.frames()[1], kOkFrame);
  CHECK(host.delivered == std::vector<std::string>{"2 +ok"});
}

TEST_CASE("what finds no leader in time is answered, what was sent to one that is lost is told apart") {
  Host host;
  Forwarding forwarding(host.loop, host, host.relay, kWaitForLeader);
  add(forwarding, "a", 1);
  host.clock += 5 * kSecond - 1;
  forwarding.pump_all();
  CHECK(host.delivered.empty());
  host.clock += 1;
  forwarding.pump_all();
  CHECK(host.delivered == std::vector<std::string>{"1 -CLUSTERDOWN"});

  host.delivered.clear();
  host.leader = {2};
  add(forwarding, "a", 2, kByKey);
  add_write(forwarding, "b", 3, kByKey);
  CHECK(host.frames().size() == 2);
  host.leader = {};
  forwarding.peer_lost({2});
  CHECK(host.delivered == std::vector<std::string>{"3 -INDETERMINATE"});
  CHECK(forwarding.waiting() == 1);  // the read is tried again
  host.leader = {3};
  forwarding.pump_all();
  CHECK(host.frames().size() == 3);
}

TEST_CASE("what never left for a peer is tried again in order, writes too, until its time is over") {
  Host host;
  host.leader = {2};
  Forwarding forwarding(host.loop, host, host.relay, kWaitForLeader);
  add_write(forwarding, "a", 1);
  add(forwarding, "b", 2);
  REQUIRE(host.frames().size() == 2);
  forwarding.peer_unsent({3}, false);
  CHECK(host.frames().size() == 2);
  forwarding.peer_unsent({2}, false);
  CHECK(host.delivered.empty());
  CHECK(host.frames().size() == 2);  // after a pause
  forwarding.pump_all();
  REQUIRE(host.frames().size() == 4);
  const auto first = ForwardFrame::decode(host.frames()[2]), second = ForwardFrame::decode(host.frames()[3]);
  REQUIRE((first && second));
  CHECK((first->argv[1] == "a" && second->argv[1] == "b" && first->epoch == second->epoch));

  // The same, but somebody else leads meanwhile: here.
  forwarding.peer_unsent({2}, false);
  host.here = true;
  forwarding.pump_all();
  CHECK(host.ran == std::vector<std::string>{"a", "b"});
  CHECK(forwarding.waiting() == 0);

  host.here = false;
  host.delivered.clear();
  add_write(forwarding, "c", 3);
  host.clock += 5 * kSecond;
  forwarding.peer_unsent({2}, false);
  CHECK(host.delivered == std::vector<std::string>{"3 -CLUSTERDOWN"});
  CHECK(forwarding.waiting() == 0);
}

TEST_CASE("a large command travels alone, by its own way, and in its turn") {
  Host host;
  host.leader = {2};
  Forwarding forwarding(host.loop, host, host.relay, kWaitForLeader);
  const std::string large(kLargeFrameBytes + 1, 'x');
  add(forwarding, "a", 1);
  add(forwarding, large, 2);
  add(forwarding, "b", 3);
  REQUIRE(host.larges() == std::vector<bool>{false});
  ForwardReplyFrame reply;
  const auto answer = [&](size_t frame) {
    reply.request = ForwardFrame::decode(host.frames()[frame])->request;
    reply.reply = "+ok";
    forwarding.on_reply({2}, reply);
  };
  answer(0);
  REQUIRE(host.larges() == std::vector<bool>{false, true});
  forwarding.peer_unsent({2}, false);  // of what goes the other way
  CHECK(host.larges().size() == 2);
  forwarding.peer_unsent({2}, true);
  forwarding.pump_all();
  REQUIRE(host.larges() == std::vector<bool>{false, true, true});
  answer(2);
  REQUIRE(host.larges() == std::vector<bool>{false, true, true, false});
  answer(3);
  CHECK(host.delivered == std::vector<std::string>{"1 +ok", "2 +ok", "3 +ok"});
  CHECK(forwarding.waiting() == 0);
}

TEST_CASE("a large command gets more time for its reply") {
  Host host;
  host.leader = {2};
  Forwarding forwarding(host.loop, host, host.relay, kWaitForLeader);
  add_write(forwarding, std::string(16u << 20, 'k'), 1);
  host.clock += 20 * kSecond;
  forwarding.pump_all();
  CHECK(host.delivered.empty());
  host.clock += 10 * kSecond;
  forwarding.pump_all();
  CHECK(host.delivered == std::vector<std::string>{"1 -INDETERMINATE"});
}

TEST_CASE("large commands do not time out while their leader keeps answering, up to five minutes") {
  Host host;
  host.leader = {2};
  Forwarding forwarding(host.loop, host, host.relay, kWaitForLeader);
  const std::string key(16u << 20, 'k');
  // Each from a connection of its own.
  for (uint64_t session = 1; session <= 30; ++session) {
    const std::string_view argv[] = {"DEL", key};
    const ReplyTarget target{ReplyTarget::Kind::kSession, {}, session, session};
    forwarding.add(session, kRange, {find_command("DEL"), argv, {}, 2, target});
  }
  for (uint64_t request = 1; request < 30; ++request) {
    host.clock += 25 * kSecond;
    forwarding.pump_all();
    if (host.delivered.size() != request - 1) break;
    answer(forwarding, host.frames()[request - 1], kOkFrame);
  }
  // Not for ever: after 326.8 s (5 minutes and what one has by itself) there is none.
  CHECK(host.clock == (1 + 14 * 25) * kSecond);
  CHECK(host.delivered.size() == 30);
}

TEST_CASE("a command that every node refuses gets CLUSTERDOWN after wait_for_leader") {
  Host host;
  host.leader = {2};  // some member of the range: this node has none, and asks one after another
  Forwarding forwarding(host.loop, host, host.relay, kWaitForLeader);
  add(forwarding, "a", 1);
  add_write(forwarding, "b", 2);
  for (size_t answered = 0; host.delivered.size() < 2 && host.clock < 10 * kSecond; host.clock += 20 * kMillisecond) {
    while (answered < host.frames().size()) answer(forwarding, host.frames()[answered++], kRefused);
    forwarding.pump_all();
  }
  CHECK(host.delivered == std::vector<std::string>{"1 -CLUSTERDOWN", "2 -CLUSTERDOWN"});
  CHECK(host.clock <= 6 * kSecond + 20 * kMillisecond);
  CHECK(forwarding.waiting() == 0);
}

TEST_CASE("a refused command does not time out while the leader works on an earlier one") {
  Host host;
  host.leader = {2};
  Forwarding forwarding(host.loop, host, host.relay, kWaitForLeader);
  const bool closes = GENERATE(false, true);
  if (closes) forwarding.client_closed(7);
  add(forwarding, "busy", 1, kByKey);
  add_write(forwarding, "a", 2, kByKey);
  REQUIRE(host.frames().size() == 2);
  const ForwardReplyFrame refused_by_leader{0, ForwardReplyFrame::Status::kRefused, host.leader, {}};
  answer(forwarding, host.frames()[1], refused_by_leader);
  add_write(forwarding, "b", 3, kByKey);
  host.clock += kWaitForLeader + kSecond;
  forwarding.pump_all();
  REQUIRE(host.delivered.empty());

  // The leader answers the first command at last, or hands it back.
  answer(forwarding, host.frames()[0], closes || GENERATE(true, false) ? kOkFrame : refused_by_leader);
  forwarding.pump_all();
  for (size_t next = 2; next < host.frames().size(); ++next) answer(forwarding, host.frames()[next], kOkFrame);
  CHECK(host.delivered == std::vector<std::string>{"1 +ok", "2 +ok", "3 +ok"});
}

TEST_CASE("a command that the leader never answers times out, counted from the leader's last reply") {
  Host host;
  host.leader = {2};
  Forwarding forwarding(host.loop, host, host.relay, kWaitForLeader);
  add(forwarding, "a", 1, kByKey);
  add_write(forwarding, "b", 2, kByKey);
  add(forwarding, "c", 3, kByKey);
  host.clock += 8 * kSecond;
  answer(forwarding, host.frames()[2], kOkFrame);
  host.delivered.clear();
  host.clock += 9 * kSecond;
  forwarding.pump_all();
  CHECK(host.delivered.empty());
  host.clock += kSecond;
  forwarding.pump_all();
  CHECK(host.delivered == std::vector<std::string>{"1 -CLUSTERDOWN", "2 -INDETERMINATE"});
  answer(forwarding, host.frames()[0], kOkFrame);  // too late
  CHECK(host.delivered.size() == 2);
  CHECK(forwarding.waiting() == 0);
}

TEST_CASE("a PUBLISH that may have reached its subscribers never ends with a refusal") {
  const std::string name = GENERATE("PUBLISH", "SPUBLISH", "GET");
  Host host;
  host.leader = {2};
  Forwarding forwarding(host.loop, host, host.relay, kWaitForLeader);
  const std::string_view argv[] = {name, "channel", "text"};
  const CommandCall call{
      find_command(name), Argv(argv).first(name == "GET" ? 2 : 3), {}, 2, {ReplyTarget::Kind::kSession, {}, 7, 1}};
  forwarding.add(7, kRange, call);
  REQUIRE(host.frames().size() == 1);
  host.leader = {};
  std::string refusal = "1 -CLUSTERDOWN";
  bool may_have_run = true;

  SECTION("its leader never answers") {}
  SECTION("its leader is lost, and no other one is found") { forwarding.peer_lost({2}); }
  SECTION("its leader is lost, and the next one refuses it") {
    forwarding.peer_lost({2});
    host.leader = {2};
    forwarding.pump_all();
    REQUIRE(host.frames().size() == 2);
    host.leader = {};
    answer(forwarding, host.frames()[1], kRefused);
  }
  SECTION("one leader after another is lost") {
    for (int lost = 0; lost < 100 && host.delivered.empty(); ++lost) {
      host.leader = {2};
      forwarding.peer_lost({2});
      forwarding.pump_all();
    }
    REQUIRE(host.delivered.size() == 1);
  }
  SECTION("its leader is lost, and its client closes") {
    forwarding.peer_lost({2});
    forwarding.client_closed(7);
    refusal = "1 -ERR";
  }
  SECTION("its leader is lost, and this node stops") {
    forwarding.peer_lost({2});
    forwarding.fail_all("-CLUSTERDOWN the node stops\r\n");
  }
  SECTION("it is refused like any command if it has never left") {
    forwarding.peer_unsent({2}, false);
    may_have_run = false;
  }
  SECTION("it is refused like any command if its only leader has refused it") {
    answer(forwarding, host.frames()[0], kRefused);
    may_have_run = false;
  }
  host.clock += 2 * kWaitForLeader;
  forwarding.pump_all();
  CHECK(host.delivered == std::vector<std::string>{may_have_run && name != "GET" ? "1 -INDETERMINATE" : refusal});
  CHECK(forwarding.waiting() == 0);
}

TEST_CASE("a leaderless command does not time out while it waits for an earlier one on this node") {
  Host host;
  host.behind = true;
  Forwarding forwarding(host.loop, host, host.relay, kWaitForLeader);
  const KeyspaceId keyspace{static_cast<uint32_t>(consensus::Protocol::kSites) * kProtocolUnit + 1};
  const std::string_view argv[] = {"INCR", "n"};
  forwarding.add(7, kRange, {find_command("INCR"), argv, {keyspace, 0}, 2, {ReplyTarget::Kind::kSession, {}, 7, 1}});
  if (GENERATE(false, true)) forwarding.client_closed(7);
  for (int second = 0; second < 20; ++second) {
    host.clock += kSecond;
    forwarding.pump_all();
  }
  CHECK(host.delivered.empty());
  host.behind = false;
  host.leader = {2};
  forwarding.pump_all();
  CHECK(host.frames().size() == 1);
}

TEST_CASE("a command that waits for a leader is not run after its client has closed the connection") {
  Host host;
  Forwarding forwarding(host.loop, host, host.relay, kWaitForLeader);
  add_write(forwarding, "a", 1);
  forwarding.client_closed(7);
  CHECK(host.delivered == std::vector<std::string>{"1 -ERR"});
  add_write(forwarding, "b", 2);  // later ones neither
  CHECK(host.delivered.size() == 2);
  CHECK(forwarding.waiting() == 0);

  // What can run at once does; its node is told, in case that it has to wait there.
  host.leader = {2};
  add_write(forwarding, "c", 3);
  add_write(forwarding, "d", 4);
  REQUIRE(host.frames().size() == 2);
  CHECK(host.withdrawn == std::vector<std::string>{"2 7 closed", "2 7 closed"});
  answer(forwarding, host.frames()[0], kOkFrame);
  answer(forwarding, host.frames()[1], kRefused);
  CHECK(host.delivered == std::vector<std::string>{"1 -ERR", "2 -ERR", "3 +ok", "4 -ERR"});
  CHECK(forwarding.waiting() == 0);
  CHECK(forwarding.metrics().withdrawn.get() == 3);
  forwarding.session_closed(7);
  CHECK_FALSE(forwarding.closed(7));
}

TEST_CASE("a half-closed client's write waits out a short pause of the local leader, but not a long one") {
  Host host;
  host.elected = true;
  Forwarding forwarding(host.loop, host, host.relay, kWaitForLeader);
  forwarding.client_closed(7);
  add_write(forwarding, "a", 1);
  host.here = true;
  forwarding.pump_all();
  CHECK(host.delivered == std::vector<std::string>{"1 +OK"});

  host.here = false;
  add_write(forwarding, "b", 2);
  host.clock += kClosedClientGrace;
  forwarding.pump_all();
  CHECK(host.delivered == std::vector<std::string>{"1 +OK", "2 -ERR"});
  CHECK(host.ran == std::vector<std::string>{"a"});
}

TEST_CASE("a half-closed client's grace period starts when its write is sent, and runs out at a stalled leader") {
  const bool is_first_read_slow = GENERATE(false, true), stands_still = GENERATE(false, true);
  Host host;
  host.leader = {2};
  Forwarding forwarding(host.loop, host, host.relay, kWaitForLeader);
  for (uint64_t i = 0; i < 3; ++i) add(forwarding, "a", i);
  add_write(forwarding, "a", 3);
  forwarding.client_closed(7);
  for (size_t i = 0; i < 3; ++i) {
    host.clock += is_first_read_slow && i == 0 ? 2 * kClosedClientGrace : kClosedClientGrace / 2;
    answer(forwarding, host.frames().at(i), kOkFrame);
  }
  if (stands_still) host.clock += kClosedClientGrace;
  answer(forwarding, host.frames().at(3), {0, ForwardReplyFrame::Status::kRefused, {2}, {}});
  forwarding.pump_all();
  CHECK(host.frames().size() == (stands_still ? 4 : 5));
  CHECK(host.delivered.back() == (stands_still ? "3 -ERR" : "2 +ok"));
}

TEST_CASE("a half-closed client's commands wait for merged ranges, but only during the grace period") {
  Host host;
  Forwarding forwarding(host.loop, host, host.relay, kWaitForLeader);
  forwarding.ranges_changed({kRange});
  forwarding.client_closed(7);
  const std::string_view argv[] = {"DEL", "b"};
  add_write(forwarding, "a", 1);
  forwarding.add_unrouted(7, {find_command("DEL"), argv, {}, 2, {ReplyTarget::Kind::kSession, {}, 7, 2}});
  host.clock += kClosedClientGrace - 1;
  forwarding.pump_all();
  CHECK(host.delivered.empty());
  host.clock += 1;
  forwarding.pump_all();
  CHECK(host.delivered == std::vector<std::string>{"1 -ERR", "2 -ERR"});
}

TEST_CASE("after a write has timed out, later commands wait until a leader has fenced it off",
          "[given-up-write-unfenced]") {
  Host host;
  host.leader = {2};
  host.log = KnownLog{Term{1}, LogIndex{1}};
  Forwarding forwarding(host.loop, host, host.relay, kWaitForLeader);
  for (uint64_t round = 0; round < 2; ++round) {
    host.frames().clear();
    add_write(forwarding, "a", 2 * round);
    if (round == 0) {
      host.clock += 1000 * kSecond;
    } else {
      forwarding.peer_lost({2});
      InDoubtQuery(host.inquiries.back()).done(WriteStatus::kCannotTell, {});
    }
    forwarding.pump_all();
    REQUIRE(host.delivered.back() == std::to_string(2 * round) + " -INDETERMINATE");
    add(forwarding, "a", 2 * round + 1);
    REQUIRE(host.frames().size() == 1);
    const InDoubtQuery fence = host.inquiries.back();
    CHECK(fence.only_fences);
    CHECK(fence.doubt.request == ForwardFrame::decode(host.frames()[0])->request);
    fence.done(WriteStatus::kNotApplied, {});
    forwarding.pump_all();
    REQUIRE(host.frames().size() == 2);
    answer(forwarding, host.frames()[1], kOkFrame);
  }
}

TEST_CASE("a read without a receipt is not retried after a later one that has a receipt", "[receipt-passes-doubt]") {
  Host host;
  host.leader = {2};
  host.log = KnownLog{Term{1}, LogIndex{10}};
  Forwarding forwarding(host.loop, host, host.relay, kWaitForLeader);
  // The first write has to wait for a read, so the later read asks for a receipt.
  add(forwarding, "first", 1);
  add_write(forwarding, "first", 2);
  add_write(forwarding, "k", 3);  // It changes nothing, and its reply is too long for a receipt.
  add(forwarding, "k", 4);
  add_write(forwarding, "k", 5);
  answer(forwarding, host.frames().at(0), kOkFrame);
  answer(forwarding, host.frames().at(1), kOkFrame);
  forwarding.peer_lost({2});
  REQUIRE(host.inquiries.size() == 3);
  host.inquiries[0].done(WriteStatus::kNotApplied, "");
  host.inquiries[1].done(WriteStatus::kApplied, "+old");
  host.inquiries[2].done(WriteStatus::kNotApplied, "");
  host.here = true;
  forwarding.pump_all();
  CHECK(host.delivered == std::vector<std::string>{"1 +ok", "2 +ok", "4 +old", "3 -CLUSTERDOWN", "5 +OK"});
}

TEST_CASE("a command that is queued behind a running one still runs after its client half-closes") {
  Host host;
  host.leader = {2};
  Forwarding forwarding(host.loop, host, host.relay, kWaitForLeader);
  add_write(forwarding, "a", 1);
  add_write(forwarding, std::string(kLargeFrameBytes + 1, 'x'), 2);  // waits for the first
  forwarding.client_closed(7);
  CHECK(host.withdrawn == std::vector<std::string>{"2 7 closed"});
  CHECK(host.delivered.empty());
  answer(forwarding, host.frames()[0], kOkFrame);
  REQUIRE(host.frames().size() == 2);
  answer(forwarding, host.frames()[1], kOkFrame);
  CHECK(host.delivered == std::vector<std::string>{"1 +ok", "2 +ok"});
  CHECK(forwarding.waiting() == 0);
}

TEST_CASE("a closed connection's commands are dropped, and the nodes that have them are told") {
  Host host;
  host.leader = {2};
  Forwarding forwarding(host.loop, host, host.relay, kWaitForLeader);
  add_write(forwarding, "a", 1);
  const std::string_view argv[] = {"FLUSHALL"};
  forwarding.add(7, RangeId{4}, {find_command("FLUSHALL"), argv, {}, 2, {ReplyTarget::Kind::kCallback, {}, 1, 5}});
  forwarding.session_closed(7);
  CHECK(host.withdrawn == std::vector<std::string>{"2 7 gone"});
  CHECK(host.delivered == std::vector<std::string>{"5 -ERR"});  // whoever counts the parts of FLUSHALL
  CHECK(forwarding.waiting() == 0);
}

TEST_CASE("a reply in pieces is reassembled, and starts over after a lost connection") {
  Host host;
  host.leader = {2};
  Forwarding forwarding(host.loop, host, host.relay, kWaitForLeader);
  add(forwarding, "a", 1);
  ForwardPieceFrame piece;
  const auto send = [&](uint64_t offset, std::string_view data) {
    piece.request = ForwardFrame::decode(host.frames().back())->request;
    piece.total = 9;
    piece.offset = offset;
    piece.data = data;
    forwarding.on_piece({2}, *ForwardPieceFrame::decode(piece.encode()));
  };
  send(0, "+half");
  forwarding.peer_lost({2});
  forwarding.pump_all();
  REQUIRE(host.frames().size() == 2);
  send(5, "late");  // not the next one
  CHECK(host.delivered.empty());
  send(0, "+twic");
  send(5, "e ok");
  CHECK(host.delivered == std::vector<std::string>{"1 +twice"});
  CHECK(forwarding.waiting() == 0);
}

TEST_CASE("a command too large for a frame gets an error, and the next one is forwarded") {
  Host host;
  host.leader = {2};
  Forwarding forwarding(host.loop, host, host.relay, kWaitForLeader);
  std::vector<std::string_view> argv(kForwardArgumentsMax + 1, "k");
  forwarding.add(7, kRange, {find_command("DEL"), argv, {}, 2, {ReplyTarget::Kind::kSession, {}, 7, 1}});
  add(forwarding, "a", 2);
  CHECK(host.delivered == std::vector<std::string>{"1 -ERR"});
  CHECK(host.frames().size() == 1);
  CHECK(forwarding.waiting() == 1);
}

TEST_CASE("a read whose reply is lost does not run again if a later read of its key has been answered") {
  Host host;
  host.leader = {2};
  Forwarding forwarding(host.loop, host, host.relay, kWaitForLeader);
  const Consistency level = GENERATE(Consistency::kDefault, kByKey);
  add(forwarding, "k", 1, level);
  add(forwarding, "other", 2, level);
  add(forwarding, "k", 3, level);
  answer(forwarding, host.frames().at(2), kOkFrame);
  host.here = true;
  forwarding.peer_lost({2});
  forwarding.pump_all();
  CHECK(host.delivered ==
        std::vector<std::string>{"3 +ok", "1 -CLUSTERDOWN", level == kByKey ? "2 +OK" : "2 -CLUSTERDOWN"});
}

TEST_CASE("a read is given up after a bounded number of lost connections") {
  Host host;
  host.leader = {2};
  Forwarding forwarding(host.loop, host, host.relay, kWaitForLeader);
  add(forwarding, "a", 1);
  for (int i = 0; i < 20; ++i) forwarding.peer_lost({2});
  CHECK(host.frames().size() == 16);
  CHECK(host.delivered == std::vector<std::string>{"1 -CLUSTERDOWN"});
  CHECK(forwarding.waiting() == 0);

  // The time with a leader does not count, but only four times.
  add(forwarding, "b", 2);
  for (int lost = 0; lost < 5; ++lost) {
    CHECK(host.delivered.size() == 1);
    host.clock += 5 * kSecond;
    forwarding.peer_lost({2});
  }
  CHECK(host.delivered.size() == 2);
}

TEST_CASE("a leader's refusal of one stream of commands does not affect the connection's next stream") {
  Host host;
  host.leader = {2};
  Forwarding forwarding(host.loop, host, host.relay, kWaitForLeader);
  RefusedForwardStreams refused;  // of node 2
  const auto target = [&] {
    const auto frame = ForwardFrame::decode(host.frames().back());
    return ReplyTarget{ReplyTarget::Kind::kPeer, {1}, frame->request, frame->session, frame->epoch};
  };
  add(forwarding, "a", 1);
  for (int i = 0; i < 3; ++i) {
    refused.mark_stream_refused(target(), kRange);
    answer(forwarding, host.frames().back(), kRefused);
    forwarding.pump_all();
    REQUIRE_FALSE(refused.is_stream_refused(target(), kRange));
  }
  answer(forwarding, host.frames().back(), kOkFrame);
  REQUIRE_FALSE(forwarding.busy(7, kRange));
  add(forwarding, "b", 2);
  REQUIRE(host.frames().size() == 5);
  CHECK_FALSE(refused.is_stream_refused(target(), kRange));
}

TEST_CASE("refusals of a node's previous process do not affect its next one") {
  RefusedForwardStreams refused;
  const auto target = [](uint64_t life, uint64_t epoch) {
    return ReplyTarget{ReplyTarget::Kind::kPeer, {2}, (life << kRequestBits) + 9, 7, epoch};
  };
  refused.mark_stream_refused(target(4, 300), kRange);
  CHECK(refused.is_stream_refused(target(4, 300), kRange));
  CHECK_FALSE(refused.is_stream_refused(target(4, 301), kRange));
  refused.mark_stream_refused(target(4, 300), kRange);
  CHECK_FALSE(refused.is_stream_refused(target(5, 1), kRange));
  refused.mark_stream_refused(target(5, 1), kRange);
  refused.mark_stream_refused(target(4, 300), kRange);  // late
  CHECK(refused.is_stream_refused(target(5, 1), kRange));
  CHECK_FALSE(refused.is_stream_refused(target(5, 2), kRange));
}

TEST_CASE("a refusal lasts for minutes, but not for ever") {
  RefusedForwardStreams refused;
  const ReplyTarget target{ReplyTarget::Kind::kPeer, {2}, 9, 7, 300};
  refused.mark_stream_refused(target, kRange);
  Instant now = 0;
  for (; refused.is_stream_refused(target, kRange) && now < 3600 * kSecond; now += kSecond)
    refused.forget_old_refusals(now);
  CHECK(now >= 600 * kSecond);
  CHECK(now < 3600 * kSecond);
}

TEST_CASE("a write gets INDETERMINATE when the last route for its reply is lost") {
  Host host;
  host.leader = {2};
  host.clock += kSecond;
  host.reach_node_2_through_3(true);
  Forwarding forwarding(host.loop, host, host.relay, kWaitForLeader);
  add_write(forwarding, "a", 1);
  forwarding.peer_lost({2});
  CHECK(host.delivered.empty());
  host.reach_node_2_through_3(false);
  forwarding.peer_lost({2});
  add_write(forwarding, "b", 2);
  host.reach_node_2_through_3(true);
  forwarding.relay_lost({2}, {3});
  CHECK(host.delivered == std::vector<std::string>{"1 -INDETERMINATE", "2 -INDETERMINATE"});
}

TEST_CASE("replies in any order reach their own commands, once") {
  Host host;
  host.leader = {2};
  Forwarding forwarding(host.loop, host, host.relay, kWaitForLeader);
  SeededRandom random(1);
  for (const uint64_t commands : {1U, 2U, 17U, 200U}) {
    host.frames().clear();
    for (uint64_t i = 0; i < commands; ++i) add_write(forwarding, std::to_string(i), i);
    REQUIRE(host.frames().size() == commands);
    while (!host.frames().empty()) {
      std::swap(host.frames()[random.below(host.frames().size())], host.frames().back());
      const std::string key(ForwardFrame::decode(host.frames().back())->argv[1]);
      host.delivered.clear();
      answer(forwarding, host.frames().back(), kOkFrame);
      answer(forwarding, host.frames().back(), kOkFrame);
      host.frames().pop_back();
      REQUIRE(host.delivered == std::vector<std::string>{key + " +ok"});
      REQUIRE(forwarding.waiting() == host.frames().size());
      REQUIRE(forwarding.busy(7, kRange) == !host.frames().empty());
    }
  }
}

TEST_CASE("a stream of commands that starts during another's last reply inherits no state from it") {
  const bool ran_here = GENERATE(false, true);
  const uint64_t session = GENERATE(7U, 8U);
  Host host;
  host.leader = {2};
  Forwarding forwarding(host.loop, host, host.relay, kWaitForLeader);
  add(forwarding, "a", 1);
  const std::string former = host.frames().at(0);
  host.on_deliver = [&](const ReplyTarget& target) {
    if (target.sequence != 1) return;
    forwarding.session_closed(7);
    host.here = false;
    const std::string_view argv[] = {"DEL", "a"};
    forwarding.add(session, kRange, {find_command("DEL"), argv, {}, 2, {ReplyTarget::Kind::kSession, {}, session, 2}});
  };
  host.here = ran_here;
  answer(forwarding, former, ran_here ? kRefused : kOkFrame);
  forwarding.pump_all();
  REQUIRE(host.frames().size() == 2);
  const auto next = ForwardFrame::decode(host.frames()[1]);
  CHECK((next->session == session && next->epoch > ForwardFrame::decode(former)->epoch));
  CHECK(forwarding.busy(7, kRange) == (session == 7));
  answer(forwarding, former, kOkFrame);
  CHECK(host.delivered.size() == 1);
  answer(forwarding, host.frames()[1], kOkFrame);
  CHECK(host.delivered == std::vector<std::string>{ran_here ? "1 +OK" : "1 +ok", "2 +ok"});
  CHECK((forwarding.waiting() == 0 && !forwarding.busy(session, kRange)));
}

TEST_CASE("a command that is added while unsent ones are requeued is not sent twice") {
  Host host;
  Forwarding forwarding(host.loop, host, host.relay, kWaitForLeader);
  host.leader = {2};
  const std::string_view argv[] = {"DEL", "b"};
  const CommandCall call{find_command("DEL"), argv, {}, 2, {ReplyTarget::Kind::kSession, {}, 8, 1}};
  add_write(forwarding, "a", 1);
  host.clock += kWaitForLeader - kSecond;
  forwarding.add(8, kRange, call);
  host.clock += 2 * kSecond;
  host.on_deliver = [&](const ReplyTarget& /*expired*/) { forwarding.add(8, kRange, call); };
  forwarding.peer_unsent({2}, false);
  host.on_deliver = nullptr;
  forwarding.pump_all();
  CHECK(host.delivered == std::vector<std::string>{"1 -CLUSTERDOWN"});
  CHECK(host.frames().size() ==
        2 + 2);  // The two frames that have not left, and one for each command of the second client.
}
