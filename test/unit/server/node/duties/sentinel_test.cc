// What whole nodes answer to Sentinel clients, and what they publish.
#include <catch2/catch.hpp>
#include <set>

#include "server/commands/acl/command_rules.h"
#include "server/session/shared/sentinel_view.h"
#include "test/support/test_cluster.h"

using namespace cairn;
using namespace cairn::server;

namespace {

struct Sentinels : test::TestCluster {
  using TestCluster::TestCluster;

  std::string sentinel(size_t node, std::vector<std::string> words) {
    words.insert(words.begin(), "SENTINEL");
    return ask(*nodes[node]->session, words);
  }
  std::string master_of(size_t node) { return sentinel(node, {"get-master-addr-by-name", "mymaster"}); }

  Session& listener(size_t node, const std::string& command = "SUBSCRIBE", const std::string& name = "+switch-master") {
    Session& session = client(*nodes[node]);
    REQUIRE(ask(session, {command, name}).contains("subscribe"));
    h.run_for(kSecond);
    return session;
  }

  void name_themselves() {
    for (test::HarnessNode* n : nodes)
      n->node->data_plane().router().hub().settings.sentinel_master = config::SentinelMaster::kSelf;
  }
  std::string successor() { return nodes[1]->node->identity().node == NodeId{2} ? "two" : "three"; }

  // The masters that the running nodes name at any moment of that time.
  std::set<std::string> masters_during(Duration time) {
    std::set<std::string> named;
    const auto ask_all = [&] {
      for (const auto& [peer_address, n] : h.nodes) {
        const SentinelView view = n.node->data_plane().router().hub().sentinel_view({});
        if (view.advertised_master() != nullptr) named.insert(view.advertised_master()->host);
      }
      return false;
    };
    h.run_until(ask_all, time);
    return named;
  }

  void cut(size_t a, size_t b) { cut_link(*nodes[a], *nodes[b]); }

  static std::string address(const std::string& host) { return test::request({host, "6379"}); }
  static std::string field(const std::string& name, const std::string& value) {
    return test::request({name, value}).substr(std::string_view("*2\r\n").size());
  }
  static std::string switched(const std::string& from, const std::string& to) {
    return test::request({"message", "+switch-master", "mymaster " + from + " 6379 " + to + " 6379"});
  }
};

}  // namespace

TEST_CASE("all nodes name one master, which changes once when it fails and does not move back", "[sentinel]") {
  const std::string_view fault = GENERATE("crash", "partition", "shutdown", "drain", "certificate");
  CAPTURE(fault);
  Sentinels c;
  Session& listener = c.listener(2);
  CHECK(c.masters_during(5 * kSecond) == std::set<std::string>{"one"});
  const std::string next = c.successor();
  const auto order = [&](Request::Kind kind) {
    c.nodes[1]->node->data_plane().system_rows().submit_to_system_leader(
        {.kind = kind, .node = NodeId{1}}, [](std::string_view reply) { CHECK(reply.starts_with('+')); });
  };

  if (fault == "crash") c.stop(*c.nodes[0]);
  if (fault == "shutdown") c.nodes[0]->node->drain(kSecond, [] {});
  if (fault == "drain") order(Request::Kind::kDrain);
  if (fault == "certificate") c.nodes[0]->node->admin().set_reported_tls_facts({.client_certificate_expired = true});
  if (fault == "partition") {
    c.cut(0, 1);
    c.cut(0, 2);
  }
  CHECK(c.masters_during(2 * kSecond) == std::set<std::string>{"one", next});
  CHECK(c.masters_during(3 * kSecond) == std::set{next});

  c.h.cut.clear();
  if (fault == "certificate") c.nodes[0]->node->admin().set_reported_tls_facts({});
  if (fault == "drain") order(Request::Kind::kResume);
  if (fault == "shutdown") c.stop(*c.nodes[0]);
  if (c.nodes[0]->node == nullptr) c.start(*c.nodes[0]);
  CHECK(c.masters_during(20 * kSecond) == std::set{next});
  for (size_t node = 0; node < 3; ++node) CHECK(c.master_of(node) == c.address(next));
  CHECK(c.take(listener) == c.switched("one", next));
}

TEST_CASE("a Sentinel query during a failover is answered with the new master", "[sentinel]") {
  Sentinels c;
  c.stop(*c.nodes[0]);
  const SessionHub& hub = c.nodes[2]->node->data_plane().router().hub();
  REQUIRE(c.h.run_until([&] { return !hub.sentinel_view({}).advertised_master()->serves(); }));
  CHECK(c.master_of(2) == c.address(c.successor()));
}

TEST_CASE("a node that is cut off names the likeliest master, and flags it as down", "[sentinel]") {
  Sentinels c;
  const size_t isolated = GENERATE(0U, 2U);
  c.cut(isolated, 1);
  c.cut(isolated, 2 - isolated);
  c.h.run_for(4 * kSecond);
  CHECK(c.master_of(isolated) == c.master_of(1));
  CHECK(c.master_of(isolated) == c.address(isolated == 0 ? c.successor() : "one"));
  CHECK(c.sentinel(isolated, {"MASTER", "mymaster"}).contains(c.field("flags", "master,s_down,o_down")));
}

TEST_CASE("a Sentinel query right after the master has died is answered with its successor", "[sentinel]") {
  Sentinels c;
  c.stop(*c.nodes[0]);
  TransportEvents& events = c.nodes[2]->node->data_plane();
  events.on_disconnected(NodeId{1}, Channel::kData, false);
  REQUIRE(c.nodes[2]->node->data_plane().router().hub().sentinel_view({}).advertised_master()->serves());
  CHECK(c.master_of(2) == c.address(c.successor()));
}

TEST_CASE("the master stays when another node or a single link fails", "[sentinel]") {
  Sentinels c;
  Session& listener = c.listener(1);
  Session& failures = c.listener(1, "SUBSCRIBE", "+sdown");
  c.cut(0, 2);
  CHECK(c.masters_during(5 * kSecond) == std::set<std::string>{"one"});
  CHECK(c.sentinel(2, {"MASTER", "mymaster"}).contains(c.field("flags", "master")));
  c.stop(*c.nodes[2]);
  CHECK(c.masters_during(5 * kSecond) == std::set<std::string>{"one"});
  CHECK(c.take(listener).empty());
  CHECK(c.take(failures).contains("slave three:6379 three 6379 @ mymaster one 6379"));
}

TEST_CASE("a node that has stalled advertises no master until it has reread the record", "[sentinel]") {
  Sentinels c;
  c.h.machine.clock.advance(kSecond / 2);
  CHECK(c.nodes[1]->node->data_plane().router().hub().sentinel_view({}).advertised_master() == nullptr);
  CHECK(c.masters_during(kSecond) == std::set<std::string>{"one"});
  CHECK(c.master_of(1) == c.address("one"));
}

TEST_CASE("sentinels agree on a successor even if the system range cannot record one", "[sentinel]") {
  using State = SentinelNode::State;
  SentinelView view{
      .self = GENERATE(NodeId{1}, NodeId{3}),
      .nodes = {{{1}, "", "a", 1, State::kUp}, {{2}, "", "b", 2, State::kDown}, {{3}, "", "c", 3, State::kUp}},
      .shared_master = NodeId{2}};
  CHECK(view.advertised_master()->id == NodeId{2});
  view.record = SentinelView::Record::kOverdue;
  CHECK(view.advertised_master()->id == NodeId{1});
}

TEST_CASE("with `self`, every node names itself as the master, and the others as replicas and sentinels",
          "[sentinel]") {
  Sentinels c([](size_t, NodeOptions& options) { options.cluster_address = options.data_dir + ":9379"; });
  c.name_themselves();
  CHECK(c.master_of(0) == c.address("one"));
  CHECK(c.master_of(2) == c.address("three"));
  const std::string master = c.sentinel(1, {"MASTER", "mymaster"});
  CHECK(master.starts_with("*20\r\n" + c.field("name", "mymaster") + c.field("ip", "two") + c.field("port", "6379")));
  CHECK(master.contains(c.field("flags", "master")));
  CHECK(master.contains(c.field("num-other-sentinels", "2")));
  CHECK(master.contains(c.sentinel(1, {"MYID"})));
  CHECK(c.sentinel(1, {"MASTERS"}).starts_with("-ERR this node lists no masters until cluster.sentinel_names"));
  c.nodes[1]->node->data_plane().router().hub().settings.sentinel_names = "mymaster";
  CHECK(c.sentinel(1, {"MASTERS"}) == "*1\r\n" + master);
  const std::string replicas = c.sentinel(1, {"REPLICAS", "mymaster"});
  CHECK(replicas.contains(c.field("flags", "slave")));
  CHECK(c.sentinel(1, {"SLAVES", "mymaster"}).contains(c.field("flags", "slave,disconnected")));
  for (const std::string& others : {replicas, c.sentinel(1, {"SENTINELS", "mymaster"})}) {
    CHECK(others.starts_with("*2\r\n"));
    CHECK((others.contains(c.field("ip", "one")) && others.contains(c.field("ip", "three"))));
    CHECK_FALSE(others.contains("s_down"));
  }
  CHECK(c.ask(*c.nodes[1]->session, {"ROLE"}).starts_with("*3\r\n$6\r\nmaster\r\n"));
  CHECK(c.sentinel(1, {"get-master-addr-by-name", "other"}) == "*-1\r\n");
  CHECK(c.sentinel(1, {"MASTER", "other"}).starts_with("-ERR No such master with that name"));
  CHECK(c.sentinel(1, {"FAILOVER", "mymaster"}).contains("cairnd node drain"));
  CHECK(c.sentinel(1, {"nosuch"}).starts_with("-ERR unknown subcommand"));

  c.ask(*c.nodes[1]->session, {"HELLO", "3"});
  CHECK(c.sentinel(1, {"MASTER", "mymaster"}) == "%10" + master.substr(3));
  CHECK(c.sentinel(1, {"get-master-addr-by-name", "other"}) == "_\r\n");
}

TEST_CASE("with `self`, a node that is cut off names another master, and the others announce a switch away from it",
          "[sentinel]") {
  Sentinels c;
  c.name_themselves();
  Session& beside_one = c.listener(0);
  Session& beside_three = c.listener(2);
  Session& application = c.listener(0, "PSUBSCRIBE", "*");
  c.cut(2, 0);
  c.h.run_for(3 * kSecond);
  CHECK(c.master_of(2) == c.address("three"));
  CHECK(c.take(beside_one).empty());

  c.cut(2, 1);
  c.h.run_for(3 * kSecond);
  CHECK((c.master_of(2) == c.address("one") || c.master_of(2) == c.address("two")));
  CHECK(c.sentinel(2, {"MASTER", "mymaster"}).contains(c.field("flags", "master,s_down,o_down")));
  CHECK(c.sentinel(0, {"REPLICAS", "mymaster"}).contains(c.field("flags", "slave,s_down,disconnected")));
  CHECK(c.take(beside_one) == c.switched("three", "one"));
  CHECK(c.take(beside_three).empty());
  CHECK(c.take(application).empty());

  c.h.cut.clear();
  c.h.run_for(3 * kSecond);
  CHECK(c.master_of(2) == c.address("three"));
  CHECK(c.take(beside_one).empty());
}

TEST_CASE("with `self`, a node that shuts down announces another master under every configured name", "[sentinel]") {
  Sentinels c;
  c.name_themselves();
  c.nodes[1]->node->data_plane().router().hub().settings.sentinel_names = "jobs, cache jobs";
  Session& own = c.listener(0);
  Session& by_pattern = c.listener(1, "PSUBSCRIBE", "*");
  c.nodes[0]->node->drain(kSecond, [] {});
  c.h.run_for(kSecond / 2);
  CHECK(c.take(own).empty());  // Clients first get the time to find another node by themselves.
  c.h.run_for(kSecond);
  const std::string next = c.successor();
  CHECK(c.master_of(0) == c.address(next));
  CHECK(c.take(own) == c.switched("one", next));
  const std::string heard = c.take(by_pattern);
  CHECK(heard.contains("jobs one 6379 two 6379"));
  CHECK(heard.contains("cache one 6379 two 6379"));
  CHECK(heard.contains("slave one:6379 one 6379 @ jobs two 6379"));
  CHECK(c.sentinel(1, {"MASTERS"}).starts_with("*2\r\n"));
  CHECK(c.master_of(1) == "*-1\r\n");
}

TEST_CASE("a node that has not joined reports a master that is down, instead of an error", "[sentinel]") {
  Sentinels c;
  c.add_node([](NodeOptions& options) { options.join = {"nobody:7379"}; });
  CHECK(c.master_of(3) == "*-1\r\n");
  CHECK(c.sentinel(3, {"MASTER", "mymaster"}).contains(c.field("flags", "master,s_down,o_down")));
  CHECK(c.sentinel(3, {"SENTINELS", "mymaster"}) == "*0\r\n");
}

TEST_CASE("a wildcard is never named as the address of a node", "[sentinel]") {
  Sentinels c([](size_t, NodeOptions& options) { options.addresses.client = "0.0.0.0:6379"; });
  CommandRouter& router = c.nodes[0]->node->data_plane().router();
  SessionOptions options;
  options.local_address = "[fd00::1]:6379";
  Session session(router.new_session_id(), router, options);
  CHECK(c.ask(session, {"SENTINEL", "get-master-addr-by-name", "mymaster"}) == c.master_of(1));
  c.name_themselves();
  CHECK(c.ask(session, {"SENTINEL", "get-master-addr-by-name", "mymaster"}) == c.address("fd00::1"));
  CHECK(c.ask(session, {"SENTINEL", "SENTINELS", "mymaster"}).contains(c.field("ip", "two")));
}

TEST_CASE("on its Sentinel port a node is a sentinel and nothing else", "[sentinel]") {
  Sentinels c;
  CommandRouter& router = c.nodes[0]->node->data_plane().router();
  router.hub().listeners.has_sentinel_port = true;
  SessionOptions options;
  options.local_address = "0.0.0.0:26379";
  options.sentinel_port = true;
  Session session(router.new_session_id(), router, options);
  router.add_session(session);
  CHECK(c.ask(session, {"RESET"}) == "+RESET\r\n");
  CHECK(c.ask(session, {"HELLO"}).contains(c.field("mode", "sentinel")));
  CHECK(c.ask(session, {"ROLE"}) == "*2\r\n$8\r\nsentinel\r\n" + test::request({"mymaster"}));
  CHECK(c.ask(session, {"INFO", "server"}).contains("redis_mode:sentinel\r\n"));
  CHECK(c.ask(session, {"INFO"}).contains("master0:name=mymaster,status=ok,address=one:6379,slaves=2,sentinels=3"));
  CHECK(c.ask(session, {"INFO", "replication"}) == "$0\r\n\r\n");
  CHECK(c.ask(session, {"SENTINEL", "MASTERS"}).contains(c.field("port", "6379")));
  CHECK(
      c.ask(session, {"SENTINEL", "SENTINELS", "mymaster"}).contains(c.field("ip", "two") + c.field("port", "26379")));
  CHECK(c.ask(session, {"SET", "k", "v"}).starts_with("-ERR this is a Sentinel port"));
  CHECK(c.ask(session, {"CAIRN.WITH", "QUORUM", "GET", "k"}).starts_with("-ERR this is a Sentinel port"));

  Session& application = c.listener(0, "PSUBSCRIBE", "*");
  REQUIRE(c.ask(session, {"PSUBSCRIBE", "*"}).contains("psubscribe"));
  c.h.run_for(kSecond);
  c.cut(2, 0);
  c.cut(2, 1);
  c.h.run_for(3 * kSecond);
  CHECK(c.take(session).contains("slave three:6379 three 6379 @ mymaster one 6379"));
  CHECK(c.take(application).empty());
  session.on_close();
  router.remove_session(session.id());
}

TEST_CASE("a drained node is the master only if no other serves, and a node that has left is announced", "[sentinel]") {
  using State = SentinelNode::State;
  SentinelView view{NodeId{2}, {{{1}, "", "a", 1, State::kUp}, {{2}, "", "b", 2, State::kDrained}}};
  CHECK(view.advertised_master()->id == NodeId{1});
  SentinelEvents events;
  CHECK(events.update_view_and_collect_events(view, {"m"}).empty());
  view.nodes.erase(view.nodes.begin());
  CHECK(view.advertised_master()->id == NodeId{2});
  const auto messages = events.update_view_and_collect_events(view, {"m"});
  REQUIRE(messages.size() == 2);
  CHECK(messages.back().text == "m a 1 b 2");
}
