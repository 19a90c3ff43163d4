#include "test/sim/steady/life.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <array>
#include <functional>
#include <map>

#include "test/sim/modes.h"
#include "test/sim/steady/paced_clients.h"

namespace cairn::sim::steady {
namespace {

// The times of the planner are a fifth of their defaults or less, so kSteadyJudged stands for ten minutes.
constexpr Duration kSteadyFollowTime = 4 * kSecond, kSteadyJudged = 120 * kSecond;
constexpr Duration kSteadyQuiet = 45 * kSecond;  // The planner has settled when it has given no order for so long.
constexpr Duration kSteadyPatience = 400 * kSecond;
constexpr uint32_t kSteadyKeyspaceNumber = 20;
constexpr size_t kSteadyZones = 3;

// The seeds take these in turn. The order is that of dimensions::kSteadyClients.
enum class Clients : uint8_t { kOneNode, kTwoNodes, kOneZone, kClusterClients, kNamedZones, kFullLoop };
std::string_view name_of_clients(Clients clients) {
  return dimensions::kSteadyClients.values.at(static_cast<size_t>(clients));
}

struct SteadyPlan {
  Clients clients;
  std::vector<std::string> zones;  // There is one for each node.
  size_t first = 0;                // All clients begin at this node.
  size_t later = 0;                // Then most of them change to this one, or to its zone.
  consensus::Protocol protocol = consensus::Protocol::kRaft;
  uint32_t ranges = 1;
  bool splits = false;  // The load is above cluster.split_load.
  LoadShape load;

  SteadyPlan(uint64_t seed, const Aim& aim)
      : clients(static_cast<Clients>(
            aim.choose(dimensions::kSteadyClients, seed % dimensions::kSteadyClients.values.size()))) {
    SeededRandom random(seed);
    const size_t nodes = clients == Clients::kOneZone ? 6 : random.between(3, 5);
    const bool has_zones = clients == Clients::kOneZone || clients == Clients::kNamedZones || random.chance(0.5);
    for (size_t node = 0; node < nodes; ++node)
      zones.push_back(has_zones ? fmt::format("z{}", node % kSteadyZones) : "");
    first = random.below(nodes);
    later = (first + random.between(1, 2)) % nodes;
    if (clients != Clients::kClusterClients && random.chance(0.25))
      protocol = random.chance(0.5) ? consensus::Protocol::kMultiPaxos : consensus::Protocol::kZab;
    protocol = static_cast<consensus::Protocol>(aim.choose(dimensions::kLeaderProtocol, static_cast<size_t>(protocol)));
    ranges = random.chance(0.3) ? 1 : 4;
    splits = aim.choose("splits", random.chance(0.5));
    load.commands_per_s = splits ? 400 : 100;
    draw_weights(random);
    if (clients == Clients::kClusterClients) return;
    if (random.chance(0.4)) load.crossing = std::array{0.02, 0.1, 0.3}.at(random.below(3));
    if (aim.choose("mostly-crossing", load.crossing > 0.2)) load.crossing = 0.3;
    if (aim.choose("workers", random.chance(0.25))) load.workers = 10;
  }

  void draw_weights(Random& random) {
    if (clients == Clients::kClusterClients) return;
    load.weights.resize(zones.size());
    load.weights[later] = clients == Clients::kTwoNodes ? random.between(50, 80) : 100;
    if (clients == Clients::kTwoNodes) load.weights[first] = 100 - load.weights[later];
    if (clients == Clients::kOneZone) load.weights[(later + kSteadyZones) % zones.size()] = 100;
  }

  server::NodeOptions options() const {
    server::NodeOptions options = Cluster::quiet_options();
    options.link = {};
    options.balance = true;
    options.ranges = ranges;
    options.ranges_named = false;
    options.follow_clients_time = kSteadyFollowTime;
    options.split_load_time = 3 * kSteadyFollowTime;
    options.settle_time = 20 * kSecond;
    if (splits) options.split_load = 320 / ranges;
    return options;
  }

  std::string text() const {
    return fmt::format(
        "{}: {} nodes{}, {} with {} ranges, {} commands a second by the weights {}, {} cross, {} workers",
        name_of_clients(clients), zones.size(), zones[0].empty() ? "" : " in zones", to_string(protocol), ranges,
        load.commands_per_s, fmt::join(load.weights, ":"), load.crossing, load.workers);
  }
};

class SteadyLife {
 public:
  SteadyLife(uint64_t seed, const LifeOptions& options)
      : plan_(seed, options.aim), cluster_(seed, plan_.options(), plan_.zones, options.verbose) {
    report_.seed = seed;
  }

  LifeReport run() {
    try {
      open();
      begin_on_one_node();
      come_to_rest();
    } catch (const Violation& violation) {
      report_.violations = {violation.what(), plan_.text()};
    }
    ++report_.faults[fmt::format("({})", name_of_clients(plan_.clients))];
    if (has_split_ && plan_.load.workers != 0) ++report_.faults["(split beside blocked workers)"];
    report_.acknowledged = report_.operations;
    report_.trace_hash = cluster_.world().hash();
    report_.simulated = cluster_.world().now();
    report_.events = cluster_.world().events();
    return std::move(report_);
  }

 private:
  using Place = std::function<bool(const SimMachine&)>;
  SimMachine& machine(size_t node) { return *cluster_.machines()[node]; }
  Place node_place(size_t node) {
    return [wanted = &machine(node)](const SimMachine& leader) { return &leader == wanted; };
  }
  Place zone_place(size_t node) {
    return [zone = plan_.zones[node]](const SimMachine& leader) { return leader.options().zone == zone; };
  }

  void open() {
    cluster_.settle();
    if (plan_.protocol == consensus::Protocol::kRaft && plan_.clients != Clients::kNamedZones) return;
    server::KeyspaceRecord record{.strategy = {}, .name = "steady", .number = number_ = kSteadyKeyspaceNumber};
    record.ranges = plan_.ranges;
    record.replication.protocol = plan_.protocol;
    record.ranges_min = 1;
    if (plan_.clients == Clients::kNamedZones) record.leader_zones = {plan_.zones[plan_.first]};
    cluster_.have_granted({.kind = server::Request::Kind::kCreateKeyspace, .text = record.encode()});
    keyspace_ = *cluster_.directory().keyspace_named(record.name);
  }

  size_t count_leaders(const Place& place) {
    return static_cast<size_t>(std::ranges::count_if(spans(), [&](const auto& span) {
      const SimMachine* leader = cluster_.leader_of(span.range);
      return leader != nullptr && place(*leader);
    }));
  }
  std::span<const sharding::RangeMap::Span> spans() { return cluster_.directory().range_map().spans(keyspace_); }
  void require_leaders(const Place& place, std::string_view where) {
    if (const size_t count = count_leaders(place); count != spans().size())
      throw Violation(fmt::format("only {} of {} leaders are {}", count, spans().size(), where));
  }

  // The simulator has no profile of its loops, so the life reports one in the place of the daemon.
  void pass_second(PacedClients& clients) {
    const size_t before = spans().size();
    clients.run_for(kSecond);
    has_split_ = has_split_ || spans().size() > before;
    has_undone_split_ = has_undone_split_ || (has_split_ && spans().size() < before);
    if (has_undone_split_ && spans().size() > before) throw Violation("ranges split, merge, and split again");
    if (plan_.clients != Clients::kFullLoop) return;
    server::NodeFacts facts;
    facts.load = {.uptime_ms = cluster_.world().now() / kMillisecond, .busy_us = cluster_.world().now() / kMicrosecond};
    machine(plan_.later).run_on_loop([node = machine(plan_.later).node(), facts] {
      node->admin().set_reported_node_facts(facts);
    });
  }

  void begin_on_one_node() {
    LoadShape shape{std::vector<uint64_t>(plan_.zones.size()), 100};
    shape.weights[plan_.first] = 1;
    PacedClients clients(cluster_, number_, shape);
    const Place place = node_place(plan_.first);
    for (const Instant end = cluster_.world().now() + 5 * kSteadyFollowTime;
         cluster_.world().now() < end && count_leaders(place) != spans().size();)
      pass_second(clients);
    require_leaders(place, "at the first node of the clients");
    report_.operations += clients.finish();
  }

  const sharding::Decision& newest_decision() {
    static const sharding::Decision kNone;
    return cluster_.directory().decisions().empty() ? kNone : cluster_.directory().decisions().back().decision;
  }
  // Passes the time, and returns false as soon as the planner gives an order.
  bool rests_for(PacedClients& clients, Duration time) {
    const sharding::Decision before = newest_decision();
    for (const Instant end = cluster_.world().now() + time; cluster_.world().now() < end;) {
      pass_second(clients);
      if (newest_decision() != before) return false;
    }
    return true;
  }

  std::map<RangeId, server::ClientPlace> client_places() {
    std::map<RangeId, server::ClientPlace> places;
    for (const auto& span : spans()) {
      const server::RangeFacts* facts = machine(0).node()->admin().range_facts(span.range);
      if (facts != nullptr) places[span.range] = facts->clients;
    }
    return places;
  }

  // Returns whether the planner has given no order for kSteadyJudged. A load near the limit of a merge or of the
  // balance may pass it late by chance, which is one step on the way to rest. The place of the clients must not change
  // so.
  bool stays_settled(PacedClients& clients) {
    const auto before = client_places();
    const bool rests = rests_for(clients, kSteadyJudged);
    for (const auto& [range, place] : client_places()) {
      if (before.contains(range) && before.at(range) != place)
        throw Violation(fmt::format("the settled range {} finds its clients elsewhere", range.value));
    }
    if (!rests) ++report_.faults["(a late order)"];
    return rests;
  }

  void come_to_rest() {
    PacedClients clients(cluster_, number_, plan_.load);
    const Instant end = cluster_.world().now() + kSteadyPatience;
    while (!rests_for(clients, kSteadyQuiet) || !stays_settled(clients)) {
      if (cluster_.world().now() > end) throw Violation("the planner does not settle: " + newest_decision().text);
    }
    judge_leaders();
    judge_gathering();
    report_.operations += clients.finish();
    for (const auto& [range, decision] : cluster_.directory().decisions()) {
      for (const char* words : {"gives", "merge", "moves", "is full", "through node", "from zone"}) {
        if (decision.text.contains(words)) ++report_.faults[fmt::format("(decisions with \"{}\")", words)];
      }
    }
  }

  // Frequent commands across ranges keep all leaders on one node, and rare ones never decide where they are.
  void judge_gathering() {
    const std::map<KeyspaceId, NodeId>& gathered = cluster_.directory().cluster()->gathered;
    const auto found = gathered.find(keyspace_);
    if (plan_.load.crossing < 0.05 && plan_.load.workers == 0 && found != gathered.end())
      throw Violation("the leaders gather, although few commands span ranges");
    if (plan_.load.crossing < 0.2 || spans().size() == 1 || plan_.clients == Clients::kFullLoop) return;
    if (found == gathered.end()) throw Violation("the leaders do not gather, although many commands span ranges");
    const SimMachine* wanted = cluster_.machine_of(found->second);
    require_leaders([wanted](const SimMachine& leader) { return &leader == wanted; }, "together");
    ++report_.faults["(leaders together)"];
  }

  void judge_leaders() {
    switch (plan_.clients) {
      case Clients::kOneNode: return require_leaders(node_place(plan_.later), "at the node of the clients");
      case Clients::kOneZone: return require_leaders(zone_place(plan_.later), "in the zone of the clients");
      case Clients::kNamedZones: return require_leaders(zone_place(plan_.first), "in the zone of the keyspace");
      case Clients::kFullLoop: return require_leaders(std::not_fn(node_place(plan_.later)), "away from the full loop");
      case Clients::kTwoNodes: return;
      case Clients::kClusterClients: break;
    }
    for (const auto& [range, place] : client_places()) {
      if (place != server::ClientPlace())
        throw Violation(fmt::format("cluster clients hold the leader of range {}", range.value));
    }
  }

  const SteadyPlan plan_;
  Cluster cluster_;
  KeyspaceId keyspace_;
  uint32_t number_ = 0;
  bool has_split_ = false, has_undone_split_ = false;
  LifeReport report_;
};
}  // namespace

LifeReport run_life(uint64_t seed, const LifeOptions& options) { return SteadyLife(seed, options).run(); }

}  // namespace cairn::sim::steady
