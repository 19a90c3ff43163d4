// Workers that wait for queues in several ranges: a job wakes one of them, and none is left waiting beside a job.
#include <catch2/catch.hpp>
#include <ranges>

#include "base/random.h"
#include "test/support/test_cluster.h"

namespace cairn::server {
namespace {

struct WorkerCluster : test::TestCluster {
  explicit WorkerCluster(uint32_t size = 3, bool lease_reads = false)
      : TestCluster(test::ClusterShape{.nodes = size}, [lease_reads](size_t /*node*/, NodeOptions& options) {
          options.balance = false;
          options.failures.lease_reads = lease_reads;
        }) {
    std::set<RangeId> ranges;
    for (int number = 0; queues.size() < 3; ++number) {
      const std::string name = "queue" + std::to_string(number);
      if (ranges.insert(range_of(name)).second) queues.push_back(name);
    }
  }

  Session& block(test::HarnessNode& node, const Words& keys, const std::string& timeout = "0") {
    Words command{"BLPOP"};
    command.append_range(keys);
    command.push_back(timeout);
    Session& worker = client(node);
    send(worker, {command});
    h.run_for(3 * kMillisecond);
    return worker;
  }
  uint64_t transactions() const {
    uint64_t sum = 0;
    for (const test::HarnessNode* node : nodes) {
      const TransactionMetrics& metrics = node->node->data_plane().counters().transactions;
      sum += metrics.committed.get() + metrics.read.get();
    }
    return sum;
  }

  // Moves the leaders of all queues to the first node.
  void gather_leaders() {
    for (const std::string& queue : queues) {
      const auto is_there = [&] { return find_leader(range_of(queue)) == nodes[0]; };
      if (!is_there())
        submit({.kind = Request::Kind::kTransfer, .range = range_of(queue), .node = nodes[0]->node->identity().node});
      wait(is_there, "the transfer");
    }
    h.run_for(kSecond);
  }
  uint64_t entries(const std::string& key) const {
    return nodes[0]->node->replicas().at(range_of(key))->core().last_index().value;
  }

  Words queues;
  Session& producer = client(*nodes[0]);
};

// A single node pops without intents.
struct AnyWorkerCluster : WorkerCluster {
  AnyWorkerCluster() : WorkerCluster(GENERATE(1U, 3U)) {}
};

TEST_CASE_METHOD(AnyWorkerCluster, "a job wakes only the worker that has waited longest") {
  std::vector<Session*> workers(30);
  for (size_t i = 0; i < workers.size(); ++i) workers[i] = &block(*nodes[i % nodes.size()], queues);
  const uint64_t before = transactions();
  constexpr size_t kJobs = 5;
  for (size_t job = 0; job < kJobs; ++job) {
    REQUIRE(ask(producer, {"RPUSH", queues[1], "job"}) == ":1\r\n");
    CHECK(receive(*workers[job], 50 * kMillisecond) == test::request({queues[1], "job"}));
    h.run_for(5 * kMillisecond);
  }
  CHECK(transactions() - before == kJobs);
}

TEST_CASE_METHOD(WorkerCluster, "waiting workers get a burst of jobs before the next command sees them") {
  for (size_t i = 0; i < 20; ++i) block(*nodes[1], queues);
  Words push{"RPUSH", queues[0]};
  push.resize(push.size() + 20, "job");
  REQUIRE(ask(producer, push) == ":20\r\n");
  CHECK(ask(producer, {"LLEN", queues[0]}) == ":0\r\n");
}

// Without a lease, the leader of a queue that was only read cannot know at once that it still leads.
TEST_CASE("a pop writes only to its own range if one node leads all queues, and needs no quorum to read them") {
  const auto [size, lease_reads] = GENERATE(table<uint32_t, bool>({{1, false}, {3, true}, {3, false}}));
  WorkerCluster c(size, lease_reads);
  c.gather_leaders();
  Session& worker = c.block(*c.nodes[0], c.queues);
  const uint64_t before = c.entries(c.queues[0]) + c.entries(c.queues[2]);
  REQUIRE(c.ask(c.producer, {"RPUSH", c.queues[1], "job"}) == ":1\r\n");
  CHECK(c.receive(worker, 50 * kMillisecond) == test::request({c.queues[1], "job"}));
  CHECK((c.entries(c.queues[0]) + c.entries(c.queues[2]) == before) == (size == 1 || lease_reads));
  // No lock is left behind, which would last for seconds.
  for (const std::string& queue : c.queues)
    CHECK(c.ask(c.producer, {"RPUSH", queue, "job"}, 50 * kMillisecond) == ":1\r\n");
}

TEST_CASE("a worker empties its queues in their order") {
  WorkerCluster c(GENERATE(1U, 3U));
  for (const std::string& queue : std::views::reverse(c.queues))
    REQUIRE(c.ask(c.producer, {"RPUSH", queue, "first", "second"}) == ":2\r\n");
  for (const std::string& queue : c.queues) {
    for (const char* job : {"first", "second"})
      CHECK(c.receive(c.block(*c.nodes[0], c.queues)) == test::request({queue, job}));
  }
}

// The time that is allowed here is shorter than a reservation, whose end would wake the next worker anyway.
TEST_CASE_METHOD(AnyWorkerCluster, "no job stays in a queue because a woken worker has left or taken another one") {
  const auto seed = GENERATE(range(1U, 13U));
  INFO("seed " << seed);
  SeededRandom random(seed);
  std::vector<std::pair<Session*, Words>> waiting;
  for (int round = 0; round < 25; ++round) {
    for (uint64_t left = random.below(5); left > 0; --left) {
      Words keys = queues;
      std::ranges::rotate(keys, keys.begin() + static_cast<ptrdiff_t>(random.below(keys.size())));
      keys.resize(random.between(2, keys.size()));
      waiting.emplace_back(&block(*nodes[random.below(nodes.size())], keys), keys);
    }
    Commands pushes{{"MULTI"}};
    for (uint64_t left = random.between(1, 3); left > 0; --left)
      pushes.push_back({"RPUSH", queues[random.below(queues.size())], "job"});
    pushes.push_back({"EXEC"});
    if (!waiting.empty() && random.chance(0.3)) {
      const uint64_t id = waiting.front().first->id();
      const auto owner = std::ranges::find(clients, waiting.front().first, [](auto& one) { return one.second.get(); });
      send(client(*owner->first), {{"CLIENT", "UNBLOCK", std::to_string(id)}});
    }
    REQUIRE(last_reply(producer, pushes).starts_with('*'));
    h.run_for(40 * kMillisecond);
    std::erase_if(waiting, [](const auto& worker) { return !take(*worker.first).empty(); });
    for (const auto& [worker, keys] : waiting) {
      for (const std::string& key : keys) REQUIRE(ask(producer, {"LLEN", key}) == ":0\r\n");
    }
  }
}

}  // namespace
}  // namespace cairn::server
