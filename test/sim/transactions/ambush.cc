#include "test/sim/transactions/ambush.h"

#include "server/replica/replica.h"

namespace cairn::sim::transactions {

void Ambush::lay() {
  stage_.world.after(stage_.world.random.between(100, 3000) * kMicrosecond, [this] {
    if (SimMachine* leader = stopped_ ? nullptr : draw_leader()) strike(*leader);
  });
}

SimMachine* Ambush::draw_leader() const {
  std::vector<SimMachine*> leaders;
  for (const auto& machine : stage_.machines) {
    if (!machine->running()) continue;
    for (const auto& [id, replica] : machine->node()->replicas()) {
      if (replica->leads() && replica->shape().keyspace == stage_.choice.keyspace.name)
        leaders.push_back(machine.get());
    }
  }
  return leaders.empty() ? nullptr : leaders[stage_.world.random.below(leaders.size())];
}

void Ambush::strike(SimMachine& leader) {
  Random& random = stage_.world.random;
  const uint64_t dice = random.below(100);
  const Duration time = random.between(20, 600) * kMillisecond;
  if (dice < 20) {
    note("kill");
    leader.kill(random.chance(0.3));
    return stage_.world.after(time, [this, &leader] {
      if (!stopped_ && !leader.running()) (void)leader.start();
    });
  }
  if (dice < 30) {
    if (leader.paused()) return;
    note("pause");
    return leader.pause(3 * time);
  }
  const bool resets = dice < 65, both_ways = dice >= 85;
  note(resets ? "reset" : both_ways ? "isolation" : "deafness");
  for (const auto& other : stage_.machines) {
    if (other->address() == leader.address()) continue;
    if (resets) {
      if (random.chance(0.7)) stage_.network.reset(other->address(), leader.address());
      continue;
    }
    cut_for_a_while(other->address(), leader.address(), time);
    if (both_ways) cut_for_a_while(leader.address(), other->address(), time);
  }
}

void Ambush::note(const std::string& fault) {
  stage_.world.trace("aimed " + fault);
  ++fired_["aimed " + fault];
}

void Ambush::cut_for_a_while(const std::string& from, const std::string& to, Duration time) {
  stage_.network.cut(from, to);
  stage_.world.after(time, [this, from, to] { stage_.network.heal(from, to); });
}

}  // namespace cairn::sim::transactions
