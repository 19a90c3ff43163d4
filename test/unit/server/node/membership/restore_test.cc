// Copies of data directories beside the cluster that they were taken from, and in the place of a newer one.
#include <catch2/catch.hpp>

#include "server/node/membership/restore.h"
#include "test/support/test_cluster.h"

using namespace cairn;
using namespace cairn::server;
using cairn::test::bulk;
using cairn::test::HarnessNode;
using cairn::test::NodeHarness;
using cairn::test::TestCluster;
using Catch::Matchers::Contains;

namespace {

void copy_tree(storage::FileSystem& fs, const std::string& from, const std::string& to) {
  const auto names = fs.list(from);
  if (names) {
    REQUIRE(fs.create_dirs(to));
    for (const std::string& name : *names) {
      if (name != "LOCK") copy_tree(fs, storage::join_path(from, name), storage::join_path(to, name));
    }
    return;
  }
  const std::string content = storage::read_file(fs, from).value();
  auto file = fs.open(to, storage::OpenMode::kCreateNew);
  REQUIRE(file);
  REQUIRE((*file)->write_at(0, content));
}

const std::vector<std::string> kNames{"one", "two", "three"};

struct Drill : TestCluster {
  std::map<std::string, HarnessNode*> by_name{{"one", nodes[0]}, {"two", nodes[1]}, {"three", nodes[2]}};

  HarnessNode& start(const std::string& dir, const std::string& host, std::vector<std::string> join = {}) {
    NodeOptions options = NodeHarness::options(host);
    options.data_dir = dir;
    options.join = std::move(join);
    return *(by_name[host] = &h.start(options));
  }
  void stop(const std::string& host) {
    h.stop(host + ":7379");
    by_name.erase(host);
  }
  bool ready(const std::vector<std::string>& hosts) {
    return h.run_until(
        [&] { return std::ranges::all_of(hosts, [&](auto& host) { return by_name[host]->node->ready(nullptr); }); });
  }
  std::string ask(const std::string& host, const std::vector<std::string>& command) {
    HarnessNode& n = *by_name[host];
    n.take();
    n.session->on_input(cairn::test::request(command));
    std::string got;
    h.run_until([&] { return !(got += n.take()).empty(); });
    return got;
  }
  // Copies of all three, taken while none runs; then they run again.
  void back_up(const std::string& prefix) {
    for (const std::string& name : kNames) stop(name);
    for (const std::string& name : kNames) copy_tree(h.fs, name, prefix + name);
    for (const std::string& name : kNames) start(name, name);
    REQUIRE(ready(kNames));
  }
  // No member knows, or has noted, an address that begins so.
  bool knows(const std::string& host, const std::string& prefix) {
    const HarnessNode& n = *by_name[host];
    const std::string peers = storage::read_file(h.fs, n.options.data_dir + "/PEERS").value_or("");
    bool found = peers.find(" " + prefix) != std::string::npos;
    for (const auto& [id, record] : n.node->directory().nodes()) {
      found = found || record.addresses.peer.starts_with(prefix) || record.addresses.client.starts_with(prefix);
    }
    return found;
  }
};

}  // namespace

TEST_CASE("a cluster restored from copied directories runs beside the original, and neither contacts the other") {
  Drill d;
  CHECK(d.ask("one", {"SET", "who", "production"}) == "+OK\r\n");
  d.back_up("copy-");
  for (const std::string& name : kNames) {
    const auto copy = assign_dir_to_restored_cluster(d.h.fs, "copy-" + name, "drill");
    REQUIRE(copy);
    CHECK(copy->changed);
  }
  const std::vector<std::string> copies{"x1", "x2", "x3"};
  d.start("copy-one", "x1");
  d.start("copy-two", "x2", {"x1:7379"});
  d.start("copy-three", "x3", {"x2:7379"});
  const bool found = d.h.run_until([&] {
    for (const std::string& name : kNames) REQUIRE_FALSE(d.knows(name, "x"));
    for (const std::string& name : copies) {
      for (const std::string& original : kNames) REQUIRE_FALSE(d.knows(name, original));
    }
    return std::ranges::all_of(copies, [&](const std::string& c) { return d.by_name[c]->node->ready(nullptr); });
  });
  REQUIRE(found);
  CHECK(d.ask("x3", {"GET", "who"}) == bulk("production"));
  CHECK(d.ask("x3", {"SET", "who", "copy"}) == "+OK\r\n");
  CHECK(d.ask("one", {"GET", "who"}) == bulk("production"));
  CHECK(d.ready(kNames));
  CHECK(d.by_name["x1"]->node->identity().cluster == d.by_name["x3"]->node->identity().cluster);
  CHECK(d.by_name["x1"]->node->identity().cluster != d.by_name["one"]->node->identity().cluster);

  // From now on it needs no --join, and finds itself again after a full stop.
  REQUIRE(d.h.run_until([&] { return d.knows("x1", "x2") && d.knows("x1", "x3") && d.knows("x3", "x1"); }));
  for (const std::string& name : copies) d.stop(name);
  d.start("copy-one", "x1");
  d.start("copy-two", "x2");
  d.start("copy-three", "x3");
  REQUIRE(d.ready(copies));
  CHECK(d.ask("x1", {"GET", "who"}) == bulk("copy"));
}

TEST_CASE("a restored copy runs with a majority of its nodes, and takes the last one when it comes") {
  Drill d;
  CHECK(d.ask("one", {"SET", "who", "production"}) == "+OK\r\n");
  d.back_up("copy-");
  for (const std::string& name : kNames) {
    REQUIRE(assign_dir_to_restored_cluster(d.h.fs, "copy-" + name, "drill"));
    d.stop(name);
  }
  d.start("copy-two", "x2");
  d.start("copy-three", "x3", {"x2:7379"});
  REQUIRE(d.ready({"x2", "x3"}));
  CHECK(d.ask("x2", {"GET", "who"}) == bulk("production"));
  d.start("copy-one", "x1", {"x3:7379"});
  REQUIRE(d.ready({"x1"}));
  CHECK(d.h.run_until([&] { return d.knows("x2", "x1"); }));
}

TEST_CASE("a mistyped name of a restored copy can be corrected until the directory has served under it") {
  Drill d;
  d.back_up("copy-");
  for (const std::string& name : kNames) {
    REQUIRE(assign_dir_to_restored_cluster(d.h.fs, "copy-" + name, name == "three" ? "dirll" : "drill"));
    d.stop(name);
  }
  d.start("copy-one", "x1");
  d.start("copy-two", "x2", {"x1:7379"});
  d.start("copy-three", "x3", {"x1:7379"});
  REQUIRE(d.ready({"x1", "x2"}));
  d.stop("x3");
  CHECK(assign_dir_to_restored_cluster(d.h.fs, "copy-three", "drill").value().corrected == "dirll");
  d.start("copy-three", "x3", {"x1:7379"});
  REQUIRE(d.ready({"x3"}));
  d.h.run_for(kSecond);
  const std::string drill = d.by_name["x3"]->node->identity().cluster;
  d.stop("x3");
  CHECK(assign_dir_to_restored_cluster(d.h.fs, "copy-three", "next").value().identity.cluster ==
        derive_restored_cluster_id(drill, "next"));
}

TEST_CASE("a copied directory that was not restored stops while the original runs, and changes nothing there") {
  Drill d;
  d.back_up("copy-");
  const auto seen = [&] {
    std::vector<Incarnation> found;
    for (const std::string& name : kNames) {
      for (const PeerView& peer : d.by_name[name]->node->peers()) found.push_back(peer.incarnation);
    }
    return found;
  };
  d.h.run_for(kSecond);
  const auto before = seen();
  for (int attempt = 0; attempt < 4; ++attempt) {  // its number never gets ahead
    d.start("copy-two", "x2");
    CHECK_THROWS_WITH(d.h.run_for(3 * kSecond), Contains("node 2 runs at two:7379") && Contains("cairnd restore"));
    d.stop("x2");
  }
  d.h.run_for(kSecond);
  CHECK(seen() == before);
  for (const std::string& name : kNames) CHECK_FALSE(d.knows(name, "x"));

  // The original itself moves without a word, also when somebody else has its address by then.
  d.stop("two");
  d.stop("three");
  d.start("three", "two");
  d.start("two", "moved");
  REQUIRE(d.ready({"one", "two", "moved"}));
  CHECK(d.h.run_until([&] { return d.knows("one", "moved"); }, 5 * kSecond));
}

TEST_CASE("a copy of a running node is stopped by the member that it asks, even without a PEERS file") {
  Drill d;
  d.back_up("copy-");
  // Nothing in it tells where the original is, as in directories of earlier versions that were killed.
  REQUIRE(save_peers(d.h.fs, "copy-two", {}));
  SeededRandom random(1);
  bool fresh = false;
  Identity identity = load_identity(d.h.fs, "copy-two", random, &fresh).value();
  identity.address.clear();
  REQUIRE(save_identity(d.h.fs, "copy-two", identity));
  d.start("copy-two", "x2", {"three:7379"});
  CHECK_THROWS_WITH(d.h.run_for(5 * kSecond), Contains("node 2 runs at two:7379") && Contains("cairnd restore"));
  d.stop("x2");
  d.h.run_for(kSecond);
  for (const std::string& name : kNames) CHECK_FALSE(d.knows(name, "x"));
  CHECK(d.ready(kNames));
}

TEST_CASE("a node that starts from an older copy of its directory is refused, also on later attempts") {
  Drill d;
  const uint64_t restarts = GENERATE(1, 3);  // of the node since the copy was taken; after one the numbers are equal
  d.stop("two");
  copy_tree(d.h.fs, "two", "old");
  for (uint64_t i = 0; i < restarts; ++i) {
    d.start("two", "two");
    REQUIRE(d.ready({"two"}));
    d.h.run_for(2 * kSecond);
    d.stop("two");
  }
  for (const char* name : {"one", "three"}) {  // they remember
    d.stop(name);
    d.start(name, name);
  }
  REQUIRE(d.ready({"one", "three"}));
  d.start("old", "two");
  CHECK_THROWS_WITH(d.h.run_for(3 * kSecond), Contains("older copy") && Contains("cairnd restore"));
  d.stop("two");
  for (int attempt = 0; attempt < 4; ++attempt) {
    CHECK_THROWS_WITH(d.start("old", "two"), Contains("older copy"));
    d.stop("two");
  }
  d.start("two", "two");
  CHECK(d.ready({"two"}));
}

TEST_CASE("an older copy of a directory that starts alone is refused once a peer answers") {
  Drill d;
  d.stop("two");
  copy_tree(d.h.fs, "two", "old");
  d.start("two", "two");
  REQUIRE(d.ready({"two"}));
  d.h.run_for(2 * kSecond);
  for (const std::string& name : kNames) d.stop(name);
  d.start("old", "two");
  d.h.run_for(3 * kSecond);
  d.start("one", "one");
  CHECK_THROWS_WITH(d.h.run_for(5 * kSecond), Contains("older copy"));
}

TEST_CASE("`cairnd restore` refuses a directory in use or an invalid name, and is idempotent") {
  NodeHarness h;
  const auto error = [&](const std::string& dir, const std::string& name) {
    const auto copy = assign_dir_to_restored_cluster(h.fs, dir, name);
    REQUIRE_FALSE(copy);
    return to_string(copy.error());
  };
  NodeOptions options = NodeHarness::options("one");
  options.bootstrap = true;
  h.start(options);
  h.run_for(kSecond);
  CHECK_THAT(error("one", "drill"), Contains("in use"));
  h.stop("one:7379");
  CHECK_THAT(error("none", "drill"), Contains("holds no node"));
  for (const std::string name : {"", " ", "a b", "../x", "-x", "a\nb", "é"}) {
    CHECK_THAT(error("one", name), Contains("no name for a copy"));
  }
  CHECK_THAT(error("one", std::string(65, 'a')), Contains("no name for a copy"));

  const auto identity = [&] { return storage::read_file(h.fs, "one/IDENTITY").value(); };
  const auto first = assign_dir_to_restored_cluster(h.fs, "one", "drill");
  REQUIRE(first);
  const std::string after = identity();
  const auto again = assign_dir_to_restored_cluster(h.fs, "one", "drill");
  REQUIRE(again);
  CHECK(first->changed);
  CHECK_FALSE(again->changed);
  CHECK(identity() == after);
  const auto other = assign_dir_to_restored_cluster(h.fs, "one", "another");
  REQUIRE(other);
  CHECK(other->identity.cluster != first->identity.cluster);
}
