// A cluster of whole nodes in one thread, with clients, and with disks, clocks and links that a test can break.
#pragma once

#include <algorithm>
#include <array>
#include <catch2/catch.hpp>
#include <functional>
#include <map>
#include <memory>
#include <string>
#include <vector>

#include "server/cluster/wire/requests.h"
#include "server/replica/replica.h"
#include "server/resp/reply_parser.h"
#include "sharding/slot.h"
#include "test/support/faulty_file_system.h"
#include "test/support/node_harness.h"

namespace cairn::test {

// A clock whose wall time is ahead of the true time by `ahead_ms`.
class SkewedClock final : public Clock {
 public:
  explicit SkewedClock(const Clock& true_clock) : true_clock_(true_clock) {}
  Instant now() const override { return true_clock_.now(); }
  uint64_t wall_ms() const override { return true_clock_.wall_ms() + static_cast<uint64_t>(ahead_ms); }
  int64_t ahead_ms = 0;

 private:
  const Clock& true_clock_;
};

struct ClusterShape {
  uint32_t nodes = 3;             // The constructor starts these. With 0, the test calls add_node() itself.
  uint32_t founders = nodes;      // cluster.initial_nodes
  Duration settle = 3 * kSecond;  // This passes after all nodes are ready, so that leaders reach their preferred nodes.
};

// The nodes are named "one", "two" and so on. A name is also the node's host and its data directory. The keyspace
// `default` has six ranges. Time passes only while a test waits for something.
class TestCluster {
  // These come first, because the nodes and their background jobs refer to them until `h` is destroyed.
  std::map<std::string, storage::FaultyFileSystem> disks_;
  std::map<std::string, SkewedClock> clocks_;

 public:
  using Words = std::vector<std::string>;
  using Commands = std::vector<Words>;
  // Changes the options of a node before its first start. The first node has the index 0.
  using Configure = std::function<void(size_t index, server::NodeOptions&)>;

  NodeHarness h;
  std::vector<HarnessNode*> nodes;  // A stopped node stays here, and its `node` is null.
  std::vector<std::pair<HarnessNode*, std::unique_ptr<server::Session>>> clients;

  explicit TestCluster(Configure configure = nullptr) : TestCluster(ClusterShape{}, std::move(configure)) {}
  explicit TestCluster(ClusterShape shape, Configure configure = nullptr)
      : founders_(shape.founders), configure_(std::move(configure)) {
    if (shape.nodes == 0) return;
    add_node();
    if (founders_ == 1) wait([&] { return nodes[0]->node->cluster_ready(nullptr); }, "the first node");
    while (nodes.size() < shape.nodes) add_node();
    wait_until_ready();
    h.run_for(shape.settle);
  }
  ~TestCluster() { stop_all(); }
  TestCluster(const TestCluster&) = delete;
  TestCluster& operator=(const TestCluster&) = delete;

  // Nodes

  // Starts one more node, and does not wait for it. `adjust` changes its options last.
  HarnessNode& add_node(const std::function<void(server::NodeOptions&)>& adjust = nullptr) {
    static constexpr std::array kNames{"one", "two", "three", "four", "five", "six", "seven", "eight", "nine"};
    const std::string name = kNames.at(nodes.size());
    server::NodeOptions options = NodeHarness::options(name);
    options.bootstrap = nodes.empty();
    options.initial_nodes = founders_;
    options.ranges = 6;
    if (!options.bootstrap) options.join = {"one:7379"};
    h.disks[name] = &disks_.try_emplace(name, h.fs).first->second;
    h.clocks[name] = &clocks_.try_emplace(name, h.machine.clock).first->second;
    if (configure_) configure_(nodes.size(), options);
    if (adjust) adjust(options);
    return *nodes.emplace_back(&h.start(options));
  }
  // The node's process dies, and its sessions are destroyed.
  void stop(HarnessNode& node) {
    std::erase_if(clients, [&](const auto& client) {
      if (client.first == &node) node.node->data_plane().router().remove_session(client.second->id());
      return client.first == &node;
    });
    h.stop(node.options.addresses.peer);
  }
  void start(HarnessNode& node) { h.start(node.options); }
  void restart(HarnessNode& node) {
    stop(node);
    start(node);
  }
  // A derived fixture calls this in its destructor if the nodes refer to its members.
  void stop_all() {
    while (!h.nodes.empty()) stop(h.nodes.begin()->second);
  }

  // Fails the test if `done` does not hold within the limit.
  template <class Done>
  void wait(Done done, const char* what, Duration limit = 30 * kSecond) {
    INFO("waiting for " << what);
    REQUIRE(h.run_until(done, limit));
  }
  bool all_ready() const {
    return std::ranges::all_of(h.nodes, [](const auto& entry) { return entry.second.node->ready(nullptr); });
  }
  void wait_until_ready() {
    wait([&] { return all_ready(); }, "all running nodes to be ready");
  }

  // Faults

  storage::FaultyFileSystem& disk_of(const HarnessNode& node) { return disks_.at(node.options.data_dir); }
  SkewedClock& clock_of(const HarnessNode& node) { return clocks_.at(node.options.data_dir); }
  // Writes to files whose path contains `part` find no space. Durable writes, which the WAL uses, still succeed.
  void fill_disk(const HarnessNode& node, const std::string& part = "") {
    disk_of(node).set_policy({.fail = [part](storage::FileOp op, const std::string& path) -> std::optional<Error> {
      if (op == storage::FileOp::kWrite && path.contains(part)) return Error{ErrorCode::kNoSpace, path};
      return std::nullopt;
    }});
  }
  void repair_disk(const HarnessNode& node) { disk_of(node).set_policy({}); }

  void cut_one_way(const HarnessNode& from, const HarnessNode& to) {
    h.cut.emplace(from.options.addresses.peer, to.options.addresses.peer);
  }
  void cut_link(const HarnessNode& one, const HarnessNode& other) {
    cut_one_way(one, other);
    cut_one_way(other, one);
  }
  void heal_link(const HarnessNode& one, const HarnessNode& other) {
    h.cut.erase({one.options.addresses.peer, other.options.addresses.peer});
    h.cut.erase({other.options.addresses.peer, one.options.addresses.peer});
  }
  void cut_off(const HarnessNode& node) {
    for (const HarnessNode* other : nodes) cut_link(node, *other);
  }

  // Clients

  // Opens one more connection to a node, besides the node's own `session`.
  server::Session& client(HarnessNode& node, const std::string& address = "10.0.0.9:50000", bool cluster_port = false) {
    server::SessionOptions options;
    options.peer_address = address;
    options.cluster_port = cluster_port;
    server::CommandRouter& router = node.node->data_plane().router();
    clients.emplace_back(&node, std::make_unique<server::Session>(router.new_session_id(), router, options));
    router.add_session(*clients.back().second);
    return *clients.back().second;
  }
  // Sends the commands as one pipeline, and does not wait.
  static void send(server::Session& session, const Commands& commands) {
    std::string input;
    for (const Words& words : commands) input += request(words);
    session.on_input(input);
  }
  // Returns what the client has received since the last call.
  static std::string take(server::Session& session) {
    std::string out = session.output().take();
    session.on_output_sent();
    return out;
  }
  // Waits for the next output, which holds all of a short reply. It is empty if nothing comes in time.
  std::string receive(server::Session& session, Duration limit = 20 * kSecond) {
    std::string got;
    h.run_until([&] { return !(got += take(session)).empty(); }, limit);
    return got;
  }
  // Waits for `count` whole replies. A reply that does not come in time is empty.
  Words replies(server::Session& session, size_t count, Duration limit = 10 * kSecond) {
    Words got;
    std::string bytes;
    const auto all_there = [&] {
      bytes += take(session);
      for (size_t length = 0; server::reply_length(bytes, length) == server::ReplyState::kComplete;) {
        got.push_back(bytes.substr(0, length));
        bytes.erase(0, length);
      }
      return got.size() >= count;
    };
    h.run_until(all_there, limit);
    got.resize(count);
    return got;
  }
  std::string last_reply(server::Session& session, const Commands& commands) {
    send(session, commands);
    return replies(session, commands.size()).back();
  }
  std::string ask(server::Session& session, const Words& command, Duration limit = 20 * kSecond) {
    session.on_input(request(command));
    return receive(session, limit);
  }
  std::string ask(HarnessNode& node, const Words& command, Duration limit = 20 * kSecond) {
    return ask(*node.session, command, limit);
  }
  // Sends an operator's request to the first running node, and waits for the reply.
  std::string submit(const server::Request& wanted, bool dry_run = false) {
    std::string reply;
    first_running().admin().submit_operator_request(wanted, dry_run,
                                                    [&](std::string text) { reply = std::move(text); });
    wait([&] { return !reply.empty(); }, "the reply to an operator's request");
    return reply;
  }

  // Ranges

  server::Node& first_running() const {
    return *(*std::ranges::find_if(nodes, [](const HarnessNode* node) { return node->node != nullptr; }))->node;
  }
  // The key is in the keyspace `default`.
  RangeId range_of(const std::string& key) const {
    return first_running().directory().range_map().locate({{}, sharding::key_slot(key)}).value();
  }
  // Returns null if no running node leads the range.
  HarnessNode* find_leader(RangeId range) const {
    const auto found = std::ranges::find_if(nodes, [&](const HarnessNode* node) {
      return node->node && node->node->replicas().contains(range) && node->node->replicas().at(range)->leads();
    });
    return found == nodes.end() ? nullptr : *found;
  }
  HarnessNode& leader_of(const std::string& key) const {
    HarnessNode* leader = find_leader(range_of(key));
    if (leader == nullptr) throw std::runtime_error("no node leads the range of " + key);
    return *leader;
  }
  // Counts the ranges that the node leads, including the system range.
  static size_t led_by(const HarnessNode& node) {
    return static_cast<size_t>(
        std::ranges::count_if(node.node->replicas(), [](const auto& entry) { return entry.second->leads(); }));
  }

 private:
  const uint32_t founders_;
  const Configure configure_;
};

}  // namespace cairn::test
