#include "test/sim/crossing/planned_reshapes.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

namespace cairn::sim::crossing {
namespace {
constexpr uint64_t kPlannedKeys = 12;
constexpr uint64_t kPlannedPipeline = 36;  // A range knows where to split only after about 4,000 commands.
constexpr Duration kPlannerPatience = 15 * kSecond, kPlannedLoadPause = 20 * kMillisecond;

void set_planner(Cluster& cluster, bool eager) {
  for (const auto& machine : cluster.machines()) {
    config::NodeSettings settings = machine->options();
    if (eager) {
      settings.balance = true;
      settings.split_load = 10;
      settings.split_load_time = settings.settle_time = kSecond;
    }
    machine->run_on_loop([node = machine->node(), settings] { node->reconfigure(settings); });
  }
  cluster.run_for(kMillisecond);
}

class PlannedLoad {
 public:
  explicit PlannedLoad(Stage& stage) : stage_(stage) {
    for (const auto& machine : stage.subject().machines()) clients_.push_back(stage.connect(*machine, stage.number()));
  }

  // Commands of one key make a range busy, so it splits. Those of two slots make the ranges merge. False: the planner
  // has waited, as it does while a node is on probation after an earlier trial.
  bool run_until_reshaped(bool crosses) {
    Cluster& cluster = stage_.subject();
    const Instant end = cluster.world().now() + kPlannerPatience;
    for (size_t before = count_ranges(); crosses ? count_ranges() >= before : count_ranges() <= before;) {
      if (cluster.world().now() > end) return false;
      before = crosses ? std::max(before, count_ranges()) : std::min(before, count_ranges());
      send_one(crosses);
      cluster.run_for(kPlannedLoadPause);
    }
    for (uint64_t i = 0; i < kPlannedKeys; ++i) send_one(crosses);
    return true;
  }

  void check_and_delete() {
    int64_t sum = 0;
    for (uint64_t i = 0; i < kPlannedKeys; ++i) {
      sum += clients_.front()->require({"INCRBY", key(i), "0"}).number;
      clients_.front()->require({"DEL", key(i)});
    }
    if (std::cmp_not_equal(sum, count_))
      throw Violation(fmt::format("{} increments beside the planner leave {}", count_, sum));
  }

  size_t count_ranges() const { return stage_.subject().directory().range_map().spans(stage_.keyspace()).size(); }

 private:
  std::string key(uint64_t number) const { return stage_.key_with_tag(number % kPlannedKeys, "planned"); }

  void send_one(bool crosses) {
    Connection& client = *clients_[stage_.random().below(clients_.size())];
    const uint64_t first = stage_.random().below(kPlannedKeys);
    if (crosses) {
      client.require(
          {"EVAL", "redis.call('INCR', KEYS[1]) return redis.call('INCR', KEYS[2])", "2", key(first), key(first + 1)});
    } else {
      std::vector<Words> pipeline;
      for (uint64_t i = 0; i < kPlannedPipeline; ++i) pipeline.push_back({"INCR", key(first + i)});
      for (const Reply& reply : client.ask_all(pipeline)) {
        if (reply.type != ':') throw Violation("beside the planner INCR gets " + to_text(reply));
      }
    }
    count_ += crosses ? 2 : kPlannedPipeline;
  }

  Stage& stage_;
  std::vector<std::unique_ptr<Connection>> clients_;
  uint64_t count_ = 0;
};
}  // namespace

PlannedReshapes let_the_planner_reshape(Stage& stage) {
  Cluster& cluster = stage.subject();
  const std::string queue = stage.key_with_tag(0, "awaited"), other_queue = stage.key_with_tag(1, "awaited");
  SimMachine& victim = *cluster.leader_of(stage.range_of(queue));
  stage.avoid(&victim);
  const auto worker = stage.connect(stage.number());
  stage.avoid(nullptr);
  worker->send({{"BLPOP", queue, "0"}});
  cluster.run_for(100 * kMillisecond);
  victim.kill(false);
  cluster.run_for(2 * kSecond);
  cluster.settle();
  const auto worker_of_two = stage.connect(stage.number());
  worker_of_two->send({{"BLPOP", other_queue, stage.key_with_tag(2, "awaited"), "0"}});

  PlannedLoad load(stage);
  set_planner(cluster, true);
  PlannedReshapes done;
  // Among several ranges with an even load, a split would not pay.
  while (load.count_ranges() > 1 && load.run_until_reshaped(true)) ++done.merges;
  if (load.run_until_reshaped(false)) ++done.splits;
  if (load.count_ranges() > 1 && load.run_until_reshaped(true)) ++done.merges;
  set_planner(cluster, false);
  cluster.settle();
  load.check_and_delete();

  const auto producer = stage.connect(stage.number());
  for (const std::string& key : {queue, other_queue}) producer->require({"RPUSH", key, "job"});
  for (Connection* waiter : {worker.get(), worker_of_two.get()}) {
    if (const Reply got = waiter->receive(); got.items.empty() || got.items.back().text != "job")
      throw Violation("after the planner's split and merge a worker gets " + to_text(got));
  }
  cluster.settle();
  return done;
}

}  // namespace cairn::sim::crossing
