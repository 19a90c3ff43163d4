#include "test/sim/stays/cluster.h"

#include <fmt/format.h>

#include "server/cluster/planner/advice.h"
#include "server/cluster/planner/keyspace_grants.h"
#include "server/commands/events.h"
#include "server/commands/rows/feed.h"
#include "server/replica/replica.h"

namespace cairn::sim::stays {
namespace {
constexpr size_t kSites = 3;
constexpr Duration kFormLimit = 60 * kSecond;
constexpr Duration kAskEvery = 50 * kMillisecond;
constexpr const char* kKeyspaceName = "stays";

std::string unrest_of(server::Node& node) {
  if (const auto status = status_of(node); !status.empty()) return status.front().text;
  for (const auto& [id, replica] : node.replicas()) {
    if (id == server::kSystemRange || replica->convergent()) continue;
    if (replica->leads() != (node.directory().owner(id) == node.identity().node))
      return fmt::format("the owner of range {} does not lead it", id.value);
  }
  return "";
}
}  // namespace

std::string seconds_text(Instant time) { return fmt::format("{:.3f} s", static_cast<double>(time) / kSecond); }

std::vector<server::HealthMessage> status_of(server::Node& node) {
  std::vector<server::HealthMessage> messages = node.health().summary().messages;
  for (server::HealthMessage& warning : node.admin().advice().warnings) messages.push_back(std::move(warning));
  if (std::string why; !node.cluster_ready(&why)) messages.push_back({"not_ready", false, why, ""});
  return messages;
}

Cluster::Cluster(World& world, const Shape& shape) : world_(world), shape_(shape) {
  const server::NodeOptions options = draw_options();
  while (size() < shape.nodes) add_machine(options);
}

Cluster::~Cluster() {
  network_.carrier = nullptr;
  world_.forget_events();
}

// Links and timeouts keep their defaults. Segments and memtables are small, so that a disk is used within seconds.
server::NodeOptions Cluster::draw_options() {
  server::NodeOptions options;
  options.data_dir = "data";
  options.ranges = 1;
  options.initial_nodes = options.replication_factor = static_cast<uint32_t>(shape_.nodes);
  options.redirect = server::RedirectMode::kNever;
  options.reserve_bytes = 0;
  options.log.first_segment_bytes = 64 << 10;
  options.log.segment_bytes = 256 << 10;
  options.store.memtable_bytes = 1 << 20;
  // The usual load has enough transactions to gather the leaders, but most lives need a leader on every node.
  options.follow_clients = shape_.gathers || !shape_.wanted_leaders.empty();
  if (shape_.follows_clients()) options.follow_clients_time = kFollowTime;
  if (shape_.long_probation) options.failures.probation_time = 30 * kSecond;
  if (shape_.resting) options.link.full_rate_peers = static_cast<uint32_t>(world_.setup.below(2));
  return options;
}

void Cluster::add_machine(server::NodeOptions options) {
  const size_t node = size();
  options.bootstrap = node == 0;
  if (node != 0) options.join = {"n1"};
  if (shape_.protocol == consensus::Protocol::kSites) options.zone = fmt::format("site{}", node % kSites);
  if (shape_.names_zones) options.zone = fmt::format("zone{}", node);
  SimMachine& machine = *machines_.emplace_back(
      std::make_unique<SimMachine>(world_, network_, fmt::format("n{}", node + 1), std::move(options)));
  machine.has_client_port = true;
  machine.after_turn = [this](SimMachine& own) { invariants_.after_turn(own); };
  machine.before_end = [this, node](SimMachine& own) {
    invariants_.machine_gone(own);
    if (before_end) before_end(node);
  };
}

std::string Cluster::name_of(size_t node) const {
  return fmt::format("{} (node {})", machines_[node]->name(), ids_[node].value);
}

bool Cluster::leads_keyspace(const std::vector<size_t>& nodes) {
  size_t led = 0;
  for (const size_t node : nodes) {
    if (!machine(node).running()) continue;
    for (const auto& [id, replica] : machine(node).node()->replicas())
      led += replica->shape().keyspace == kKeyspaceName && replica->leads() ? 1 : 0;
  }
  return led >= shape_.ranges;
}

bool Cluster::has_leaders_together() {
  for (size_t node = 0; node < size(); ++node) {
    if (leads_keyspace({node})) return true;
  }
  return false;
}

void Cluster::run_for(Duration time) {
  const Instant end = world_.now() + time;
  world_.at(end, [] {});
  while (world_.now() < end && world_.step()) {
    if (invariants_.broken()) throw Breakdown(invariants_.what());
  }
}

bool Cluster::run_until(const std::function<bool()>& done, Duration limit) {
  for (const Instant end = world_.now() + limit; !done(); run_for(kAskEvery)) {
    if (world_.now() >= end) return false;
  }
  return true;
}

void Cluster::every(Duration period, std::function<void()> task) {
  world_.after(period, [this, period, task = std::move(task)]() mutable {
    task();
    every(period, std::move(task));
  });
}

// Waits until `obstacle` is empty for every node.
void Cluster::await(std::string_view what, const std::function<std::string(server::Node&)>& obstacle) {
  std::string why;
  const auto is_clear = [&](const std::unique_ptr<SimMachine>& machine) {
    why = machine->running() ? obstacle(*machine->node()) : to_string(machine->error());
    return why.empty();
  };
  if (!run_until([&] { return std::ranges::all_of(machines_, is_clear); }, kFormLimit))
    throw Breakdown(fmt::format("{} has not come before any fault: {}", what, why));
}

void Cluster::ask_for_keyspace() {
  server::KeyspaceRecord keyspace;
  keyspace.name = kKeyspaceName;
  keyspace.number = kKeyspaceNumber;
  keyspace.ranges = shape_.ranges;
  keyspace.replication_factor = static_cast<uint32_t>(shape_.nodes);
  keyspace.replication.protocol = shape_.protocol;
  if (is_convergent(shape_.protocol) && shape_.ranges % 2 == 0)
    keyspace.rebalancing = sharding::Rebalancing::kProportional;
  for (const size_t node : shape_.wanted_leaders) {
    if (shape_.names_zones) keyspace.leader_zones.push_back(machine(node).options().zone);
  }
  machine(0).run_on_loop([this, text = keyspace.encode()] {
    machine(0).node()->admin().submit_operator_request({.kind = server::Request::Kind::kCreateKeyspace, .text = text},
                                                       false, [](const std::string&) {});
  });
}

void Cluster::form() {
  for (const auto& machine : machines_) {
    machine->start();
    run_for(world_.setup.between(1, 30) * kMillisecond);
  }
  await("the cluster", unrest_of);
  for (const auto& machine : machines_) ids_.push_back(machine->node()->identity().node);
  await("the keyspace", [this](server::Node& node) {
    if (node.directory().keyspace_named(kKeyspaceName)) return "";
    ask_for_keyspace();
    return "it does not exist";
  });
  if (shape_.has_feed) {
    machine(0).run_on_loop([&node = *machine(0).node()] {
      const server::Feed feed{.keep_ms = 10'000, .classes = *server::parse_event_classes("A"), .stream = "feed"};
      node.admin().submit_operator_request({.kind = server::Request::Kind::kSetFeed,
                                            .slot = node.directory().keyspace_named(kKeyspaceName)->value,
                                            .text = feed.encode()},
                                           false, [](const std::string&) {});
    });
    await("the feed", [](server::Node& node) {
      const KeyspaceId id = *node.directory().keyspace_named(kKeyspaceName);
      return !node.directory().feed(id).empty() && server::are_rules_applied_to_all_ranges(node.directory(), id)
                 ? ""
                 : "a range lacks it";
    });
  }
  run_for(kSecond + 10 * network_.distance);
  await("the end of the planner's work", unrest_of);
}

}  // namespace cairn::sim::stays
