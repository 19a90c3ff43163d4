#include "test/sim/crossing/followed_clients.h"

#include <fmt/format.h>

#include <algorithm>

namespace cairn::sim::crossing {
namespace {
constexpr Duration kFollowingTime = 4 * kSecond, kFollowingPause = 50 * kMillisecond;
constexpr Duration kFollowingPatience = 30 * kSecond;

void set_following(Cluster& cluster, bool eager) {
  for (const auto& machine : cluster.machines()) {
    config::NodeSettings settings = machine->options();
    if (eager) {
      settings.balance = true;
      settings.follow_clients_time = kFollowingTime;
      settings.settle_time = kSecond;  // The trials have placed ranges by hand.
    }
    machine->run_on_loop([node = machine->node(), settings] { node->reconfigure(settings); });
  }
  cluster.run_for(kMillisecond);
}

// Returns a node that does not lead the range, and that no node has found ill. Null: there is none.
SimMachine* draw_entry(Stage& stage, RangeId range) {
  Cluster& cluster = stage.subject();
  std::vector<SimMachine*> fit;
  for (const auto& machine : cluster.machines()) {
    const auto doubts_it = [&](const auto& other) {
      return other->node()->health().should_avoid_as_leader(machine->node()->identity().node);
    };
    if (machine.get() != cluster.leader_of(range) && std::ranges::none_of(cluster.machines(), doubts_it))
      fit.push_back(machine.get());
  }
  return fit.empty() ? nullptr : fit[stage.random().below(fit.size())];
}
}  // namespace

bool let_leaders_follow(Stage& stage) {
  Cluster& cluster = stage.subject();
  cluster.settle();
  const std::string counter = stage.key_with_tag(0, "followed"), queue = stage.key_with_tag(0, "followed-queue");
  SimMachine* entry = draw_entry(stage, stage.range_of(counter));
  if (entry == nullptr) return false;
  const auto worker = stage.connect(stage.number());
  worker->send({{"BLPOP", queue, "0"}});
  const auto client = stage.connect(*entry, stage.number());
  int64_t count = 0;
  const auto increment = [&] {
    for (const Reply& reply : client->ask_all({{"INCR", counter}, {"INCR", counter}})) {
      if (reply.type != ':' || reply.number != ++count)
        throw Violation(fmt::format("while a leader follows, increment {} gets {}", count, to_text(reply)));
    }
    cluster.run_for(kFollowingPause);
  };

  set_following(cluster, true);
  for (const Instant end = cluster.world().now() + kFollowingPatience;
       cluster.leader_of(stage.range_of(counter)) != entry; increment()) {
    if (cluster.world().now() > end) throw Violation("the leader does not follow the clients of " + entry->address());
  }
  increment();
  set_following(cluster, false);
  cluster.settle();

  client->require({"DEL", counter});
  client->require({"RPUSH", queue, "job"});
  if (const Reply got = worker->receive(); got.items.empty() || got.items.back().text != "job")
    throw Violation("after a leader has followed its clients a worker gets " + to_text(got));
  return true;
}

}  // namespace cairn::sim::crossing
