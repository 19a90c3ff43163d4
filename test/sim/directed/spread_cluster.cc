#include "test/sim/directed/spread_cluster.h"

#include <fmt/format.h>

#include <algorithm>

#include "server/node/duties/node_health_monitor.h"
#include "sharding/slot.h"

namespace cairn::sim::directed {

SpreadCluster::SpreadCluster(Cluster& started) : cluster(started) {
  cluster.settle();
  system_leader = take(cluster.leader_of(server::kSystemRange));
  low = spread("b");
  high = spread("a");
  require_situation(low.id != high.id && cluster.leader_of(server::kSystemRange) == system_leader,
                    "three ranges have three leaders");
  bystander = take_free([](SimMachine& /*machine*/) { return true; });
}

SimMachine* SpreadCluster::take_free(const std::function<bool(SimMachine&)>& fits) {
  const auto found = std::ranges::find_if(cluster.machines(), [&](const auto& machine) {
    return std::ranges::count(taken_, machine.get()) == 0 && fits(*machine);
  });
  require_situation(found != cluster.machines().end(), "a node is free");
  return take(found->get());
}

SpreadCluster::Range SpreadCluster::spread(const std::string& key) {
  const RangeId id =
      cluster.directory().range_map().locate({KeyspaceId{}, sharding::key_slot(key)}, key).value_or(RangeId());
  SimMachine* leader = take_free([&](SimMachine& machine) { return cluster.replica(machine, id) != nullptr; });
  if (cluster.leader_of(id) != leader) {
    cluster.have_granted(
        {.kind = server::Request::Kind::kTransfer, .range = id, .node = leader->node()->identity().node});
  }
  require_situation(cluster.poll_until([&] { return cluster.leader_of(id) == leader; }, Cluster::kPatience),
                    "a range has the chosen leader");
  return {id, leader, key};
}

void require_situation(bool reached, std::string_view situation) {
  if (!reached) throw Violation(fmt::format("the scenario has missed its situation: {}", situation));
}

void require_message(Cluster& cluster, std::string_view name) {
  for (const auto& machine : cluster.machines()) {
    if (std::ranges::count(machine->node()->health().summary().messages, name, &server::HealthMessage::name) == 0)
      throw Violation(fmt::format("the status of a node lacks {}", name));
  }
}

bool pause_until(Cluster& cluster, SimMachine& machine, const Cluster::Condition& done) {
  return cluster.poll_until(
      [&] {
        machine.pause(20 * kMillisecond);
        return done();
      },
      Cluster::kPatience);
}

Words long_script(const std::string& body, const Words& keys) {
  Words words{"EVAL", "for i = 1, 340000 do end " + body, std::to_string(keys.size())};
  words.insert(words.end(), keys.begin(), keys.end());
  return words;
}

void set_script_time(Cluster& cluster, Duration time) {
  for (const auto& machine : cluster.machines()) machine->script_time = time;
}

size_t count_ranges(Cluster& cluster) { return cluster.directory().range_map().spans({}).size(); }

server::Request next_reshape(Cluster& cluster) {
  const RangeId first = cluster.directory().range_map().locate({}).value_or(RangeId());
  if (count_ranges(cluster) > 1) return {.kind = server::Request::Kind::kMerge, .range = first};
  return {.kind = server::Request::Kind::kSplit, .range = first, .slot = sharding::kSlots / 2};
}

void reshape(Cluster& cluster) {
  const size_t before = count_ranges(cluster);
  cluster.have_granted(next_reshape(cluster));
  require_situation(count_ranges(cluster) != before, "the ranges split or merge");
}

}  // namespace cairn::sim::directed
