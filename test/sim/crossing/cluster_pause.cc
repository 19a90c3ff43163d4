#include "test/sim/crossing/cluster_pause.h"

#include <fmt/format.h>

#include <memory>
#include <vector>

namespace cairn::sim::crossing {

void pause_while_a_node_is_down(Stage& stage) {
  Cluster& cluster = stage.subject();
  SimMachine& victim = cluster.any_running(stage.faults());
  stage.avoid(&victim);
  const auto tool = stage.connect(0);
  victim.kill(false);
  // The reply may be in doubt while the system range has no leader.
  for (int tries = 0; tool->ask({"CLIENT", "PAUSE", "600000", "WRITE"}).error(); ++tries) {
    if (tries == 5) throw Violation("clients cannot be paused while one node is away");
  }
  cluster.start(victim);
  cluster.run_for(stage.faults().below(50) * kMillisecond);
  std::vector<std::unique_ptr<Connection>> writers;
  for (const auto& machine : cluster.machines()) {
    if (!machine->running()) continue;
    writers.push_back(std::make_unique<Connection>(cluster, *machine));
    writers.back()->send({{"DEL", "paused"}});
  }
  cluster.run_for(kSecond);
  for (const auto& writer : writers) {
    if (writer->has_reply() && !writer->receive().error())
      throw Violation(fmt::format("{} runs a write during CLIENT PAUSE", writer->machine().address()));
  }
  cluster.settle();
  tool->require({"CLIENT", "UNPAUSE"});
  cluster.settle();
  for (const auto& machine : cluster.machines()) {
    if (machine->running() && machine->node()->data_plane().router().hub().paused())
      throw Violation(fmt::format("{} stays paused after CLIENT UNPAUSE", machine->address()));
  }
  stage.avoid(nullptr);
}

}  // namespace cairn::sim::crossing
