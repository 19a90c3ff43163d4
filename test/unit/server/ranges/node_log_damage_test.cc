// Nodes whose log or manifest is damaged while they are down: what the others have makes them whole again.
#include <catch2/catch.hpp>

#include <algorithm>

#include "server/cluster/wire/peer_frames.h"
#include "server/replica/replica.h"
#include "storage/log/log_format.h"
#include "storage/log/sector_stamps.h"
#include "storage/tablet/tablet.h"
#include "test/support/test_cluster.h"

using namespace cairn;
using namespace cairn::server;
using cairn::test::bulk;
using cairn::test::HarnessNode;
using cairn::test::TestCluster;
using storage::join_path;

namespace {

struct Batch {
  std::string path;
  storage::ScannedBatch found;
};

// The batches of a node's log, oldest first.
std::vector<Batch> batches(storage::FileSystem& fs, const NodeOptions& node) {
  const std::string dir = join_path(node.data_dir, "log/0");
  std::vector<Batch> all;
  const auto names = fs.list(dir);
  for (const std::string& name : *names) {
    const auto sequence = storage::parse_segment_name(name);
    if (!sequence) continue;
    const std::string path = join_path(dir, name);
    for (const auto& batch : storage::scan_segment(*storage::read_file(fs, path), *sequence).batches) {
      all.push_back({path, batch});
    }
  }
  return all;
}

// A cluster with rows in every range, and one of its nodes.
struct ClusterWithDamagedNode : TestCluster {
  std::vector<std::string> keys;
  HarnessNode* node;
  NodeOptions options;
  Session* session = nullptr;

  explicit ClusterWithDamagedNode(size_t which = 2) : node(nodes[which]), options(node->options) {
    session = &client(*nodes[which == 0 ? 1 : 0]);
    write("a");
  }
  void write(const std::string& prefix) {
    for (int i = 0; i < 40; ++i) {
      keys.push_back(prefix + std::to_string(i));
      REQUIRE(ask(*session, {"SET", keys.back(), value(keys.back())}) == "+OK\r\n");
    }
  }
  static std::string value(const std::string& key) { return "value of " + key; }
  void flush() {
    for (HarnessNode* n : nodes) {
      for (const auto& [range, replica] : n->node->replicas()) replica->tablet().flush();
    }
    h.run_for(kSecond);
  }
  void stop() {
    h.run_for(100 * kMillisecond);
    TestCluster::stop(*node);
    std::erase(nodes, node);
  }
  void start() {
    TestCluster::start(*node);
    nodes.push_back(node);
  }
  size_t count(const std::function<bool(const Replica&)>& what) const {
    return static_cast<size_t>(
        std::ranges::count_if(node->node->replicas(), [&](const auto& entry) { return what(*entry.second); }));
  }
  size_t suspects() const {
    return count([](const Replica& r) { return r.core().suspect(); });
  }
  bool whole() const {
    if (node->node->replicas().size() < 7) return false;
    if (count([](const Replica& r) { return r.core().suspect() || r.core().damaged(); }) > 0) return false;
    // And the leaders count it.
    for (HarnessNode* n : nodes) {
      for (const auto& [range, replica] : n->node->replicas()) {
        for (const auto& peer : replica->core().status().peers) {
          if (peer.suspect) return false;
        }
      }
    }
    return true;
  }
  // Another node goes: what is left has a majority only with the node that was damaged.
  void check_survives_another() {
    CHECK(h.run_until([&] { return whole(); }, 60 * kSecond));
    h.run_for(kSecond);
    HarnessNode* other = nodes[0] == node ? nodes[1] : nodes[0];
    std::erase(nodes, other);
    TestCluster::stop(*other);
    Session& left = client(*node);
    for (const std::string& key : keys) REQUIRE(ask(left, {"GET", key}, 60 * kSecond) == bulk(value(key)));
    CHECK(ask(left, {"SET", "more", "x"}) == "+OK\r\n");
  }
};

}  // namespace

TEST_CASE("a flipped bit in one node's WAL is repaired from the other nodes, in every range") {
  ClusterWithDamagedNode t;
  SECTION("some rows are in SSTables") {
    t.flush();
    t.write("b");
  }
  SECTION("all are in the log") {}
  t.stop();
  const auto log = batches(t.h.fs, t.options);
  REQUIRE(log.size() > 20);
  const Batch& bad = log[log.size() / 2];
  REQUIRE(t.h.fs.flip_bit(bad.path, (bad.found.offset + 50) * 8));
  t.start();
  CHECK(t.suspects() == 7);
  const std::string damaged = join_path(t.options.data_dir, "log/0/damaged");
  CHECK(*t.h.fs.exists(damaged));
  SECTION("at once") {}
  SECTION("with restarts in between") {
    for (int i = 0; i < 5; ++i) {
      t.h.run_for(static_cast<Duration>(i) * 60 * kMillisecond);
      t.stop();
      t.start();
    }
  }
  CHECK(t.h.run_until([&] { return t.whole() && !*t.h.fs.exists(damaged); }, 60 * kSecond));
  t.check_survives_another();
}

TEST_CASE("a node whose WAL has lost its end is repaired, also by idle leaders") {
  ClusterWithDamagedNode t;
  t.write("b");
  t.stop();
  const auto log = batches(t.h.fs, t.options);
  REQUIRE(log.size() > 60);
  const Batch& first = log[log.size() - 30];
  SECTION("zeroes") {
    for (size_t i = log.size() - 30; i < log.size(); ++i) {
      auto file = t.h.fs.open(log[i].path, storage::OpenMode::kReadWrite);
      REQUIRE(file);
      REQUIRE((*file)->write_at(log[i].found.offset, std::string(log[i].found.header.length, '\0')));
    }
    t.start();
    CHECK(t.suspects() == 7);
  }
  SECTION("the earlier content, as of a disk that has only pretended to write") {
    for (size_t i = log.size() - 30; i < log.size(); ++i) {
      const auto sequence = storage::parse_segment_name(log[i].path.substr(log[i].path.rfind('/') + 1));
      const std::string before = storage::unwritten_sectors(storage::align_up(log[i].found.header.length), *sequence);
      REQUIRE(t.h.fs.open(log[i].path, storage::OpenMode::kReadWrite).value()->write_at(log[i].found.offset, before));
    }
    t.start();
    CHECK(t.suspects() == 0);  // it cannot know
  }
  SECTION("a shorter file") {
    auto file = t.h.fs.open(first.path, storage::OpenMode::kReadWrite);
    REQUIRE(file);
    REQUIRE((*file)->truncate(first.found.offset));
    t.start();
    CHECK(t.suspects() == 7);
  }
  size_t most = 0;
  CHECK(t.h.run_until(
      [&] {
        most = std::max(most, t.suspects());
        const bool equal = std::ranges::all_of(t.node->node->replicas(), [&](const auto& entry) {
          return std::ranges::all_of(t.nodes, [&](HarnessNode* n) {
            return n->node->replicas().at(entry.first)->core().last_index() == entry.second->core().last_index();
          });
        });
        return most > 0 && equal && t.whole();
      },
      60 * kSecond));
  CHECK(most > 0);
  t.check_survives_another();
}

TEST_CASE("a node with a corrupt manifest gets its data back from the other nodes") {
  ClusterWithDamagedNode t;
  t.flush();
  t.write("b");
  t.flush();
  for (HarnessNode* n : t.nodes) {
    for (const auto& [range, replica] : n->node->replicas()) replica->log_compactor().discard_all_flushed();
  }
  t.write("c");
  t.stop();
  const std::string dir = join_path(t.options.data_dir, "shard-0");
  std::string current = *storage::read_file(t.h.fs, join_path(dir, "CURRENT"));
  current.pop_back();
  SECTION("a byte") { REQUIRE(t.h.fs.flip_bit(join_path(dir, current), 20 * 8)); }
  SECTION("the file is gone") { REQUIRE(t.h.fs.remove(join_path(dir, current))); }
  SECTION("CURRENT is gone") { REQUIRE(t.h.fs.remove(join_path(dir, "CURRENT"))); }
  SECTION("CURRENT") { REQUIRE(t.h.fs.flip_bit(join_path(dir, "CURRENT"), 3)); }
  t.start();
  CHECK(t.suspects() == 0);
  CHECK(t.count([](const Replica& r) { return r.core().damaged(); }) > 0);
  CHECK(t.h.run_until([&] { return t.whole(); }, 60 * kSecond));
  CHECK(t.h.run_until([&] {
    const auto names = t.h.fs.list(dir);
    return std::ranges::none_of(*names, [](const std::string& name) { return name.ends_with(".damaged"); });
  }));
  t.check_survives_another();
}

TEST_CASE("a single node with a corrupt manifest keeps its SSTables, and serves nothing") {
  TestCluster c({.nodes = 1, .settle = 0}, [](size_t, NodeOptions& options) { options.ranges = 2; });
  HarnessNode& n = *c.nodes[0];
  CHECK(c.ask(n, {"SET", "k", "v"}) == "+OK\r\n");
  for (const auto& [range, replica] : n.node->replicas()) replica->tablet().flush();
  c.h.run_for(kSecond);
  for (const auto& [range, replica] : n.node->replicas()) replica->log_compactor().discard_all_flushed();
  c.h.run_for(kSecond);
  c.stop(n);
  const auto files = *c.h.fs.list("one/sst");
  REQUIRE_FALSE(files.empty());
  std::string current = *storage::read_file(c.h.fs, "one/shard-0/CURRENT");
  current.pop_back();
  const std::string manifest = "one/shard-0/" + current;
  const std::string whole = *storage::read_file(c.h.fs, manifest);
  REQUIRE(c.h.fs.flip_bit(manifest, 20 * 8));
  for (int life = 0; life < 2; ++life) {
    c.start(n);
    c.h.run_for(10 * kSecond);
    for (const auto& [range, replica] : n.node->replicas()) {
      CHECK(replica->core().damaged());
      CHECK_FALSE(replica->leads());
    }
    c.stop(n);
    for (const std::string& file : files) CHECK(*c.h.fs.exists("one/sst/" + file));
    CHECK(*c.h.fs.exists(manifest + ".damaged"));
  }
}

TEST_CASE("a single node with a corrupt WAL keeps a copy of it, and serves nothing") {
  TestCluster c({.nodes = 1, .settle = 0}, [](size_t, NodeOptions& options) { options.ranges = 2; });
  HarnessNode& n = *c.nodes[0];
  c.stop(n);
  const auto log = batches(c.h.fs, n.options);
  REQUIRE(log.size() > 4);
  REQUIRE(c.h.fs.flip_bit(log[2].path, (log[2].found.offset + 50) * 8));
  const std::string whole = *storage::read_file(c.h.fs, log[2].path);
  for (int life = 0; life < 2; ++life) {
    c.start(n);
    c.h.run_for(10 * kSecond);
    REQUIRE_FALSE(n.node->replicas().empty());
    for (const auto& [range, replica] : n.node->replicas()) {
      CHECK(replica->core().suspect());
      CHECK_FALSE(replica->leads());
    }
    c.stop(n);
    const size_t name = log[2].path.rfind('/') + 1;
    CHECK(*storage::read_file(c.h.fs, "one/log/0/damaged/" + log[2].path.substr(name)) == whole);
  }
}

// A node that comes back with a damaged log never campaigns, so nothing would wake a follower that believes in it.
TEST_CASE("a replica ignores an append from an earlier process of its sender") {
  TestCluster c;
  Node& sender = *c.nodes[0]->node;
  Node& receiver = *c.nodes[1]->node;
  const RangeId range{1};
  const Replica& replica = *receiver.replicas().at(range);
  consensus::AppendRequest append;
  append.term = replica.core().term().next();
  std::string frame;
  ConsensusFrame::encode_header(frame, range, sender.replicas().at(range)->id(), replica.id());
  consensus::encode_message(frame, append);
  const auto follows = [&](Incarnation incarnation) {
    TransportEvents& events = receiver.data_plane();
    events.on_frame({sender.identity().node, incarnation}, Channel::kData, SharedBytes{std::string(frame)});
    return replica.core().term() == append.term;
  };
  CHECK_FALSE(follows(sender.identity().incarnation.prev()));
  CHECK(follows(sender.identity().incarnation));
}
