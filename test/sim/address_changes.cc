#include "test/sim/address_changes.h"

#include <fmt/format.h>

#include <algorithm>

namespace cairn::sim {

void AddressChanges::start() {
  mean_gap_ = world_.faults.between(1, 8) * kSecond;
  founders_ = machines_.size();
  watch();
  world_.after(world_.faults.between(0, 10'000) * kMillisecond, [this, running = running_] {
    if (*running) next();
  });
}

void AddressChanges::next() {
  change();
  world_.after(draw_exponential(world_.faults, mean_gap_) + kMillisecond, [this, running = running_] {
    if (*running) next();
  });
}

void AddressChanges::watch() {
  if (unrest().empty()) settled_ = machines_.size();
  world_.after(50 * kMillisecond, [this, running = running_] {
    if (*running) watch();
  });
}

// A node has to know one address that is right. So while the nodes may not know each other, the operator restarts all
// of them with --join. Otherwise he does that only if no node keeps its address.
void AddressChanges::change() {
  Random& random = world_.faults;
  const uint64_t share = random.below(3);  // all, some, one
  const size_t chosen = random.below(founders_);
  std::vector<SimMachine*> moving;
  bool founder_stays = false;
  for (size_t i = 0; i < machines_.size(); ++i) {
    const bool moves = i == chosen || share == 0 || (share == 1 && random.chance(0.5));
    if (moves) moving.push_back(machines_[i].get());
    founder_stays = founder_stays || (!moves && i < founders_);
  }
  const bool with_join = std::exchange(settled_, 0) != machines_.size() || !founder_stays;
  ++counts_[moving.size() == machines_.size() ? "(all addresses change)" : "(some addresses change)"];
  std::vector<SimMachine*> restarting;
  for (const auto& machine : machines_) {
    if (with_join || std::ranges::count(moving, machine.get()) > 0) restarting.push_back(machine.get());
  }
  // A node that keeps its address may be down meanwhile, and then misses the change.
  if (SimMachine* other = machines_[random.below(machines_.size())].get();
      random.chance(0.5) && std::ranges::count(restarting, other) == 0) {
    restarting.push_back(other);
  }
  for (SimMachine* machine : restarting) machine->kill(false);
  give_addresses(moving);
  const SimMachine* first = machines_[random.below(founders_)].get();
  for (SimMachine* machine : restarting) {
    machine->set_join(with_join && machine != first ? std::vector{first->address()} : std::vector<std::string>());
    start_soon(*machine);
  }
}

// A founder may get back its former address, or take the one that another founder leaves. Other machines get only new
// ones: a node that joins at the address of a member replaces it.
void AddressChanges::give_addresses(const std::vector<SimMachine*>& moving) {
  Random& random = world_.faults;
  const auto is_founder = [&](const SimMachine* machine) {
    return std::ranges::count(machines_.begin(), machines_.begin() + static_cast<ptrdiff_t>(founders_), machine,
                              &std::unique_ptr<SimMachine>::get) > 0;
  };
  std::vector<std::string> left;
  for (SimMachine* machine : moving) {
    if (is_founder(machine)) left.push_back(machine->address());
    network_.set_silent(machine->address(), random.chance(0.5));
  }
  std::vector<std::string> taken;
  for (const auto& machine : machines_) {
    if (std::ranges::count(moving, machine.get()) == 0) taken.push_back(machine->address());
  }
  for (SimMachine* machine : moving) {
    std::string address;
    if (is_founder(machine)) {
      const std::string former = std::exchange(former_[machine], machine->address());
      if (random.chance(0.4)) address = random.chance(0.5) ? former : left[random.below(left.size())];
    }
    if (address.empty() || std::ranges::count(taken, address) > 0) {
      address = fmt::format("{}-{}-", machine->name(), ++addresses_made_);
    } else {
      ++counts_["(an address is used again)"];
    }
    world_.trace(fmt::format("{} moves from {} to {}", machine->name(), machine->address(), address));
    taken.push_back(address);
    machine->move_to(std::move(address));
  }
}

void AddressChanges::start_soon(SimMachine& machine) {
  const Duration mean = world_.faults.chance(0.7) ? 100 * kMillisecond : 2 * kSecond;
  world_.after(draw_exponential(world_.faults, mean), [running = running_, &machine] {
    if (*running && !machine.running()) (void)machine.start();  // after a failure the nemesis starts it
  });
}

// The operator makes no mistake, so no node may be taken for a copy, or be told that its address is wrong.
void AddressChanges::process_ends(const SimMachine& machine) {
  const ErrorCode code = machine.error().code;
  if (founders_ != 0 && machine.died() && (code == ErrorCode::kInUse || code == ErrorCode::kInvalidArgument))
    problems_.push_back(fmt::format("{} was refused: {}", machine.address(), machine.error().message));
}

std::string AddressChanges::unrest_of(SimMachine& machine) const {
  const std::vector<server::PeerView> peers = machine.node()->peers();
  for (const auto& other : machines_) {
    const server::Node& node = *other->node();
    const auto peer = std::ranges::find(peers, node.identity().node, [](const auto& view) { return view.record.id; });
    if (peer == peers.end()) return "it has no row of " + other->address();
    const server::NodeRecord& record = peer->record;
    if (record.addresses != node.options().addresses ||
        (!record.cluster_address.empty() && record.cluster_address != node.options().cluster_address)) {
      return fmt::format("its row of {} names {}", other->address(), record.addresses.peer);
    }
    if (!peer->reachable) return "it does not hear " + other->address();
  }
  return {};
}

std::string AddressChanges::unrest() const {
  if (founders_ == 0) return {};
  for (const auto& machine : machines_) {
    if (!machine->running()) return machine->address() + ": it does not run";
  }
  for (const auto& machine : machines_) {
    if (const std::string why = unrest_of(*machine); !why.empty()) return machine->address() + ": " + why;
  }
  return {};
}

}  // namespace cairn::sim
