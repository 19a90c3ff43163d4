// Workers that wait for queues in several ranges: a job wakes one of them, and none is left waiting beside a job.
#include <catch2/catch.hpp>

#include "base/random.h"
#include "test/support/test_cluster.h"

namespace cairn::server {
namespace {

struct WorkerCluster : test::TestCluster {
  WorkerCluster() : TestCluster([](size_t /*node*/, NodeOptions& options) { options.balance = false; }) {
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

  Words queues;
  Session& producer = client(*nodes[0]);
};

TEST_CASE_METHOD(WorkerCluster, "a job wakes only the worker that has waited longest") {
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

// The time that is allowed here is shorter than a reservation, whose end would wake the next worker anyway.
TEST_CASE_METHOD(WorkerCluster, "no job stays in a queue because a woken worker has left or taken another one") {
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
