#include "test/sim/transactions/ambush.h"

#include "server/replica/replica.h"
#include "test/sim/keyspace_workload.h"

namespace cairn::sim::transactions {
namespace {
constexpr uint64_t kAmbushRanges = 5;  // splits get rarer on the way to it

bool is_of_workload(const ProtocolChoice& choice, const sharding::RangeDescriptor& range) {
  if (!choice.spans_keyspaces()) return range.keyspace == choice.keyspace.name;
  return range.id != server::kSystemRange && range.keyspace_id != kCursorKeyspace;
}
}  // namespace

void Ambush::lay() {
  World& world = stage_.world;
  const auto soon = [&] { return world.faults.between(100, world.faults.chance(0.5) ? 3000 : 12'000) * kMicrosecond; };
  const uint64_t dice = world.faults.below(100);
  if (dice < 60) {
    world.after(soon(), [this] {
      if (SimMachine* leader = stopped_ ? nullptr : draw_leader()) strike(*leader, "leader");
    });
  }
  if (dice >= 45) {
    world.after(soon(), [this] {
      if (SimMachine* coordinator = stopped_ ? nullptr : draw_coordinator()) strike(*coordinator, "coordinator");
    });
  }
}

void Ambush::reshape() {
  SimMachine* machine = draw_leader();
  if (machine == nullptr) return;
  machine->run_on_loop([this, machine] {
    if (!stopped_) ask_for_change(*machine->node());
  });
}

void Ambush::gather_leaders() {
  SimMachine* machine = draw_leader();
  if (machine == nullptr) return;
  machine->run_on_loop([this, machine] {
    server::Node& node = *machine->node();
    std::vector<RangeId> led_elsewhere;
    for (const auto& [id, replica] : node.replicas()) {
      if (!stopped_ && !replica->leads() && is_of_workload(stage_.choice, replica->shape()))
        led_elsewhere.push_back(id);
    }
    for (const RangeId range : led_elsewhere) {
      server::Request request{.kind = server::Request::Kind::kTransfer, .range = range};
      request.node = node.identity().node;
      node.admin().submit_operator_request(request, false, [this](const std::string& reply) {
        if (reply.starts_with('+')) note("gathering of a leader");
      });
    }
  });
}

void Ambush::ask_for_change(server::Node& node) {
  using Kind = server::Request::Kind;
  Random& random = stage_.world.faults;
  const server::Directory& directory = node.directory();
  std::vector<const sharding::RangeDescriptor*> ranges;
  for (const auto& [id, range] : directory.ranges()) {
    if (is_of_workload(stage_.choice, range)) ranges.push_back(&range);
  }
  if (ranges.empty() || directory.nodes().empty()) return;  // The node has not read all rows of group 0 yet.
  const sharding::RangeDescriptor& range = *ranges[random.below(ranges.size())];
  const auto key_of_one = [&](const auto& map) {
    return std::next(map.begin(), static_cast<ptrdiff_t>(random.below(map.size())))->first;
  };
  server::Request request{.range = range.id};
  std::string name;
  const bool reshapes = stage_.choice.spans_keyspaces() ? !range.whole && !is_ordered(range.keyspace_id)
                                                        : stage_.choice.keyspace.sharding != server::Sharding::kWhole;
  if (reshapes && random.below(kAmbushRanges) >= ranges.size() - 1) {
    name = "split";
    request.kind = Kind::kSplit;
    if (is_ordered(range.keyspace_id)) {
      request.text = KeyspaceWorkload::ordered_key(random.between(1, KeyspaceWorkload::kOrderedKeys - 1));
    } else {
      request.slot = random.between(range.first_slot, range.last_slot);
    }
  } else if (reshapes && random.chance(0.5)) {
    name = "merge";
    request.kind = Kind::kMerge;
  } else if (request.node = key_of_one(directory.nodes()); range.replica_on(request.node).value != 0) {
    name = "transfer";
    request.kind = Kind::kTransfer;
  } else {
    name = "move";
    request.kind = Kind::kMove;
    request.from = key_of_one(range.members);
  }
  node.admin().submit_operator_request(request, false, [this, name](const std::string& reply) {
    if (reply.starts_with('+')) note(name);
  });
}

SimMachine* Ambush::draw_coordinator() const {
  std::vector<SimMachine*> busy;
  for (const SimClient* client : clients_) {
    for (const auto& machine : stage_.machines) {
      if (machine->running() && !client->idle() && machine->address() == client->node_address())
        busy.push_back(machine.get());
    }
  }
  return busy.empty() ? nullptr : busy[stage_.world.faults.below(busy.size())];
}

SimMachine* Ambush::draw_leader() const {
  std::vector<SimMachine*> leaders;
  for (const auto& machine : stage_.machines) {
    if (!machine->running()) continue;
    for (const auto& [id, replica] : machine->node()->replicas()) {
      if (replica->leads() && is_of_workload(stage_.choice, replica->shape())) leaders.push_back(machine.get());
    }
  }
  return leaders.empty() ? nullptr : leaders[stage_.world.faults.below(leaders.size())];
}

void Ambush::strike(SimMachine& victim, const std::string& role) {
  Random& random = stage_.world.faults;
  const uint64_t dice = random.below(100);
  const Duration time = random.between(20, 600) * kMillisecond;
  if (dice < 22) {
    note("kill of a " + role);
    victim.kill(random.chance(0.3));
    return stage_.world.after(time, [this, &victim] {
      if (!stopped_ && !victim.running()) (void)victim.start();
    });
  }
  if (dice < 40) {
    if (victim.paused()) return;
    note("pause of a " + role);
    return victim.pause(random.chance(0.2) ? random.between(1900, 3500) * kMillisecond : 3 * time);  // locks may expire
  }
  const bool resets = dice < 70, both_ways = dice >= 85;
  note((resets ? "reset of a " : both_ways ? "isolation of a " : "deafness of a ") + role);
  for (const auto& other : stage_.machines) {
    if (other->address() == victim.address()) continue;
    if (resets) {
      if (random.chance(0.7)) stage_.network.reset(other->address(), victim.address());
      continue;
    }
    cut_for_a_while(other->address(), victim.address(), time);
    if (both_ways) cut_for_a_while(victim.address(), other->address(), time);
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
