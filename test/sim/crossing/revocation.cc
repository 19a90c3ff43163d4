#include "test/sim/crossing/revocation.h"

#include <fmt/format.h>

namespace cairn::sim::crossing {
namespace {
constexpr int kRevocations = 3;

bool is_stale(SimMachine& machine) { return machine.node()->data_plane().user_store().version_and_staleness().stale; }

// A change may be in doubt while the leader of group 0 is away.
void change_user(Connection& admin, const std::string& rule) {
  for (int tries = 0; tries < 5; ++tries) {
    const Reply reply = admin.ask({"ACL", "SETUSER", "guest", "on", ">guest", rule});
    if (!reply.error() && !reply.in_doubt()) return;
  }
  throw Violation("a user cannot be changed while one node is away");
}

void isolate(Cluster& cluster, const SimMachine& machine) {
  for (const auto& other : cluster.machines()) {
    cluster.network().cut(machine.address(), other->address());
    cluster.network().cut(other->address(), machine.address());
  }
}

void revoke_once(Stage& stage) {
  Cluster& cluster = stage.subject();
  Random& random = stage.faults();
  SimMachine& victim = cluster.any_running(random);
  stage.avoid(&victim);
  const auto admin = stage.connect(0);
  change_user(*admin, "+echo");
  std::vector<std::unique_ptr<Connection>> guests;
  for (const auto& machine : cluster.machines()) {
    guests.push_back(std::make_unique<Connection>(cluster, *machine));
    guests.back()->require({"AUTH", "guest", "guest"});
    guests.back()->require({"ECHO", "before"});
  }
  const uint64_t fault = random.below(3);
  if (fault == 0) victim.pause(random.between(1200, 3000) * kMillisecond);
  if (fault == 1) isolate(cluster, victim);
  if (fault == 2) victim.kill(false);
  cluster.run_for(random.below(300) * kMillisecond);
  change_user(*admin, "-echo");
  if (fault == 2) {
    cluster.start(victim);
    cluster.run_for(random.below(50) * kMillisecond);
    guests.push_back(std::make_unique<Connection>(cluster, victim));
    guests.back()->send({{"AUTH", "guest", "guest"}});
    if (guests.back()->receive().error()) guests.pop_back();
  }
  for (const auto& guest : guests) {
    if (guest->broken() || guest->ask({"ECHO", "after"}).error() || is_stale(guest->machine())) continue;
    throw Violation(fmt::format("{} runs a command behind its revocation", guest->machine().address()));
  }
  cluster.network().heal_all();
  cluster.settle();
}
}  // namespace

void revoke_under_faults(Stage& stage) {
  for (int i = 0; i < kRevocations; ++i) revoke_once(stage);
  stage.avoid(nullptr);
}

}  // namespace cairn::sim::crossing
