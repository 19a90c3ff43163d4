#include "test/sim/stays/life.h"

#include <fmt/format.h>

#include <algorithm>
#include <optional>

#include "server/cluster/state/key_move.h"
#include "server/cluster/wire/requests.h"
#include "test/sim/checker_adapter.h"
#include "test/sim/modes.h"
#include "test/sim/stays/conditions.h"
#include "test/sim/stays/demands.h"
#include "test/sim/stays/refusals.h"

namespace cairn::sim::stays {
namespace {
using consensus::Protocol;

constexpr std::string_view kNoFault = "none";
constexpr Protocol kProtocols[] = {Protocol::kRaft, Protocol::kMultiPaxos, Protocol::kZab, Protocol::kQuorum,
                                   Protocol::kSites};
constexpr Duration kSettling = 10 * kSecond, kSettlingWhileResting = 15 * kSecond;
// The queues of a narrow node fill one after the other, as the load moves to its other links.
constexpr Duration kQueuesFill = 5 * kSecond;
constexpr Duration kJudged = 10 * kSecond;
constexpr Duration kMeasured = 3 * kSecond;  // The clients run so long to show their usual speed, or in an idle life.
constexpr Duration kGathers = 8 * kSecond, kConverts = 60 * kSecond;
constexpr Duration kFallsIdle = 5 * kSecond;
constexpr Duration kClientTimeout = 3 * kSecond;

// What a life has drawn before it begins.
struct Plan {
  Shape shape;
  Faults faults;
  const SharedCondition* condition = nullptr;  // With it, there are no faults.
  const LastingRefusal* refusal = nullptr;     // With it, there are no faults either.
  bool idle = false;
  bool converts = false;  // At the end, the keyspace is converted into one with the same settings, and gets a prefix.
  Duration distance = 0;
  uint64_t slowness = 1;  // All disks and processors take so many times as long.

  Plan(uint64_t seed, World& world, const LifeOptions& options) {
    Random& random = world.setup;
    const Aim& aim = options.aim;
    shape.nodes = aim.choose(dimensions::kOddNodes, random.chance(0.3) ? 1 : 0) == 1 ? 5 : 3;
    if (options.fault.contains(',')) shape.nodes = 5;  // Only five nodes can bear two faults.
    shape.ranges = static_cast<uint32_t>(random.between(shape.nodes, shape.nodes + 1));
    shape.protocol = kProtocols[aim.choose(dimensions::kAnyProtocol, random.below(std::size(kProtocols)))];
    shape.resting = options.resting;
    shape.has_feed = seed % 4 == 0 && !is_convergent(shape.protocol);
    refusal = find_lasting_refusal(options.fault);
    if (options.fault.empty() && seed % 11 == 7)
      refusal = &all_lasting_refusals()[random.below(all_lasting_refusals().size())];
    if (refusal != nullptr) {
      if (refusal->needs_leader && is_convergent(shape.protocol)) shape.protocol = Protocol::kRaft;
      shape.has_feed = false;
      return;
    }
    condition = find_shared_condition(options.fault);
    if (options.fault.empty() && seed % 11 == 0)
      condition = &all_shared_conditions()[random.below(all_shared_conditions().size())];
    if (condition != nullptr) {
      distance = condition->distance;
      if (condition->bulk_load && !is_convergent(shape.protocol)) want_leaders(random, true);
      return;
    }
    if (options.fault.empty() ? !random.chance(0.125) : options.fault != kNoFault) {
      faults = Faults(world.faults, shape.nodes, options.fault, aim);
    } else if (const uint64_t dice = random.below(3); dice == 0) {
      distance = random.between(1, 100) * kMillisecond;
    } else if (dice == 1) {
      slowness = random.between(5, 50);
    }
    // A narrow link is tried again after each probation. This one outlasts the judged time, as the default does after
    // three relapses.
    shape.long_probation = faults.any(FaultKind::kNeedsBytes);
    idle = aim.choose("idle", random.chance(0.2)) && !faults.any(FaultKind::kNeedsLoad);
    if (!is_convergent(shape.protocol) && random.chance(0.25)) want_leaders(random, idle || random.chance(0.5));
    const bool is_busy = !idle && distance == 0 && slowness == 1;
    shape.gathers = aim.choose("gathers", seed % 3 == 0) && is_busy && !is_convergent(shape.protocol) &&
                    shape.wanted_leaders.empty();
    converts = aim.choose("converts", seed % 4 == 1) && !is_convergent(shape.protocol) && !shape.has_feed &&
               !faults.any(FaultKind::kMild);
  }

  // In half of these lives a fault hits the node on which the leaders are wanted first.
  void want_leaders(Random& random, bool by_zones) {
    const bool aims = !faults.all().empty() && random.chance(0.5);
    const size_t first = aims ? faults.all().front().node : random.below(shape.nodes);
    shape.wanted_leaders = {first};
    shape.names_zones = by_zones;
    if (by_zones) shape.wanted_leaders.push_back((first + random.between(1, shape.nodes - 1)) % shape.nodes);
  }

  bool has_heavy_load() const {
    return condition != nullptr ? condition->bulk_load : faults.any(FaultKind::kNeedsBytes);
  }

  // A transaction across ranges takes many round trips.
  Duration client_timeout() const { return kClientTimeout + 50 * distance; }

  std::string text() const {
    std::string text = fmt::format("{}; {} nodes, {}", faults.text(), shape.nodes, to_string(shape.protocol));
    if (condition != nullptr) text += fmt::format(", {}", condition->name);
    if (refusal != nullptr) text += fmt::format(", {}", refusal->name);
    if (idle) text += ", idle";
    if (!shape.wanted_leaders.empty())
      text += fmt::format(", {} n{}", shape.names_zones ? "leaders in the zone of" : "most clients at",
                          shape.wanted_leaders.front() + 1);
    if (shape.gathers) text += ", leaders together";
    if (converts) text += ", with a conversion";
    if (shape.has_feed) text += ", with a feed";
    if (distance != 0) text += ", distance " + seconds_text(distance);
    if (slowness != 1) text += fmt::format(", all {} times slower", slowness);
    return text;
  }
};

class Life {
 public:
  Life(uint64_t seed, const LifeOptions& options) : world_(seed), plan_(seed, world_, options) {
    world_.verbose = options.verbose;
    report_.seed = seed;
  }

  LifeReport run() {
    try {
      live();
    } catch (const Breakdown& breakdown) {
      demands_.miss("safety", breakdown.what());
    }
    if (demands_.names_causes_of_refusals()) ++report_.faults["(lasting refusals)"];
    check_safety();
    write_report();
    return std::move(report_);
  }

 private:
  Window pass(Duration time) {
    const Instant from = world_.now();
    cluster_.run_for(time);
    return {from, world_.now()};
  }

  void live() {
    cluster_.network().distance = plan_.distance;
    cluster_.form();
    watch_.start();
    for (const auto& machine : cluster_.machines()) {
      machine->set_slowness(plan_.slowness);
      machine->set_disk_slowness(plan_.slowness);
    }
    if (!plan_.idle) load_.start();
    await_wanted_leaders();
    const Window before = pass((plan_.idle ? kFallsIdle : kMeasured) + world_.faults.below(kSecond));
    demands_.always_ok(before);
    began_ = world_.now();
    if (plan_.condition != nullptr) return endure(*plan_.condition);
    if (plan_.refusal != nullptr) return endure(*plan_.refusal);
    plan_.faults.begin(cluster_);
    pass(plan_.shape.resting ? kSettlingWhileResting : kSettling);
    if (plan_.faults.any(FaultKind::kNeedsBytes)) pass(kQueuesFill);
    if (plan_.shape.follows_clients()) pass(3 * kFollowTime);  // A fault changes the shares of the nodes' clients.
    Window judged = pass(kJudged);
    // Nobody can know that a link is narrow before it has had a load, so the time to settle counts from then.
    if (const Instant settled = cluster_.wires().first_backlog() + kSettling; settled > judged.from) {
      if (settled > world_.now()) pass(settled - world_.now());
      judged = pass(kJudged);
    }
    if (plan_.idle) load_.start();
    const Window served = plan_.idle ? pass(kMeasured) : judged;
    await_replies(served);
    count_situations(judged);
    judge(before, judged, served);
    using enum server::Request::Kind;
    if (plan_.converts && run_key_move(kBeginKeyMove, "(keyspace converted)"))
      run_key_move(kMovePrefixes, "(prefix moved in)");
  }

  // The fault lasts, and the clients of healthy nodes must not notice the job.
  bool run_key_move(server::Request::Kind kind, const std::string& situation) {
    size_t healthy = 0;
    while (!plan_.faults.is_healthy(healthy)) ++healthy;
    SimMachine& machine = cluster_.machine(healthy);
    const server::Directory& directory = machine.node()->directory();
    const KeyspaceId id = machine.node()->data_plane().router().hub().keyspaces.by_number.at(kKeyspaceNumber);
    const auto& moves = [&directory]() -> const server::KeyMoves& { return directory.key_moves(); };
    const bool converts = kind == server::Request::Kind::kBeginKeyMove;
    server::KeyspaceRecord wanted = directory.keyspace(id);
    if (!converts) wanted.rules = {{"arriving:"}};
    const uint64_t serial = moves().last_serial + 1;
    const server::Request request{
        .kind = kind, .serial = serial, .text = server::KeyMoveOrder{converts, wanted.encode()}.encode()};
    const Instant began = world_.now();
    machine.run_on_loop([&machine, request] {
      machine.node()->admin().submit_operator_request(request, false, [](const std::string& /*reply*/) {});
    });
    cluster_.run_until([&] { return moves().ended.size() == serial; }, kConverts);
    const Window window{began, pass(kSecond).to};
    await_replies(window);
    if (moves().switches != serial) {
      demands_.miss(converts ? "conversion" : "move of a prefix",
                    moves().running                 ? "it waits: " + moves().running->progress.waits_for
                    : moves().ended.size() < serial ? "it has not begun"
                                                    : moves().ended.back().reason);
      return false;
    }
    ++report_.faults[situation];
    demands_.no_errors(window);
    return !moves().running;
  }

  void endure(const SharedCondition& condition) {
    condition.begin(cluster_);
    const Window judged = pass(3 * kJudged);
    count_situations(judged);
    ++report_.faults[std::string(condition.name)];
    demands_.blames_nobody(judged);
    demands_.true_readiness(judged);
    demands_.rest(judged);
    if (!condition.bulk_load) demands_.no_errors(judged);
  }

  void endure(const LastingRefusal& refusal) {
    refusal.begin(cluster_);
    pass(kSettling);
    ++report_.faults[std::string(refusal.name)];
    demands_.says(refusal.message, pass(kMeasured));
  }

  // An aimed test names these counters with --expect, so that it cannot pass without having reached its situation.
  void count_situations(Window judged) {
    if (cluster_.wires().first_backlog() != 0) ++report_.faults["(backlog on a narrow link)"];
    for (const Fault& fault : plan_.faults.all()) {
      const auto is_of_fault = [&](const Sample& sample) { return sample.node == fault.node && judged.has(sample.at); };
      if (!fault.other_end && std::ranges::any_of(watch_.samples(), is_of_fault))
        ++report_.faults[fmt::format("(own status under {})", fault.kind->name)];
    }
  }

  void await_wanted_leaders() {
    if (plan_.shape.gathers) {
      if (!cluster_.run_until([&] { return cluster_.has_leaders_together(); }, kGathers))
        throw Breakdown("the leaders have not come together before any fault");
      pass(kSecond);
    }
    if (plan_.shape.wanted_leaders.empty()) return;
    const auto have_come = [&] { return cluster_.leads_keyspace({plan_.shape.wanted_leaders.front()}); };
    // Far or slow nodes let the clients of the wanted one send too little.
    const bool must = plan_.shape.names_zones || (plan_.distance == 0 && plan_.slowness == 1);
    has_wanted_leaders_ = cluster_.run_until(have_come, 5 * kFollowTime);
    if (!has_wanted_leaders_ && must) throw Breakdown("the leaders have not come before any fault");
    pass(kSecond);
  }

  // The leaders are on the first wanted node that no fault touches, or on an earlier one.
  void judge_leaders() {
    if (plan_.shape.gathers && !cluster_.has_leaders_together())
      demands_.miss("leaders", "they are no longer together");
    if (!has_wanted_leaders_) return;
    std::vector<size_t> allowed;
    for (const size_t node : plan_.shape.wanted_leaders) {
      allowed.push_back(node);
      if (plan_.faults.touches(node)) continue;
      if (!cluster_.leads_keyspace(allowed))
        demands_.miss("leaders", fmt::format("{} is well, and a less wanted node leads", cluster_.name_of(node)));
      return;
    }
  }

  void await_replies(Window window) {
    const auto is_open = [&](const Exchange& exchange) {
      return exchange.ended == 0 && window.has(exchange.sent) && plan_.faults.is_healthy(exchange.node);
    };
    cluster_.run_until([&] { return std::ranges::none_of(load_.exchanges(), is_open); }, 2 * plan_.client_timeout());
  }

  void judge(Window before, Window judged, Window served) {
    const bool has_fault = !plan_.faults.all().empty();
    if (!has_fault) demands_.always_ok({before.to, served.to});
    demands_.no_errors({has_fault ? served.from : before.from, served.to});
    demands_.true_status({judged.from, served.to});
    demands_.true_readiness(judged);
    if (plan_.shape.has_feed) judge_feed();
    if (plan_.faults.any(FaultKind::kMild)) return;
    demands_.rest(judged);
    judge_leaders();
    if (plan_.idle) return demands_.logs_keep_their_length(judged);
    if (has_fault) judge_speed(before, judged);
  }

  void judge_feed() {
    ++report_.faults["(feed)"];
    for (size_t node = 0; node < cluster_.size(); ++node) {
      if (!plan_.faults.is_healthy(node) || !cluster_.machine(node).running()) continue;
      for (const server::HealthMessage& message : status_of(*cluster_.machine(node).node())) {
        if (message.name.starts_with("feed_")) demands_.miss("feed lags", message.text);
      }
    }
  }

  // Whoever is about as fast as before the fault has passed. The others are compared with the ill nodes dead.
  void judge_speed(Window before, Window judged) {
    std::string evidence = demands_.slowness(judged, before);
    if (evidence.empty()) return;
    if (std::ranges::any_of(plan_.faults.all(), [](const Fault& fault) { return !fault.other_end; })) {
      plan_.faults.kill_ill_nodes(cluster_);
      pass(kClientTimeout + kSecond);
      evidence = demands_.slowness(judged, pass(kMeasured));
    }
    if (!evidence.empty()) demands_.miss("slow", evidence);
  }

  void check_safety() {
    for (size_t node = 0; node < cluster_.size(); ++node) {
      const SimMachine& machine = cluster_.machine(node);
      if (plan_.faults.is_healthy(node) && machine.died())
        demands_.miss("safety", fmt::format("{} has ended itself: {}", machine.name(), to_string(machine.error())));
    }
    if (is_convergent(plan_.shape.protocol)) return;
    bool undecided = false;
    for (std::string& problem : check_history(load_.history(), &undecided)) demands_.miss("safety", std::move(problem));
    if (undecided) ++report_.faults["(history undecided)"];
  }

  void write_report() {
    for (const auto& [demand, evidence] : demands_.missed()) {
      report_.violations.push_back(
          fmt::format("{}: {} [from {} on: {}]", demand, evidence, seconds_text(began_), plan_.text()));
      ++report_.faults[fmt::format("(missed: {})", demand)];
    }
    for (const Fault& fault : plan_.faults.all()) ++report_.faults[std::string(fault.kind->name)];
    if (plan_.faults.all().empty()) ++report_.faults[std::string(kNoFault)];
    if (plan_.idle) ++report_.faults["(idle)"];
    if (plan_.shape.gathers) ++report_.faults["(leaders together)"];
    if (has_wanted_leaders_) ++report_.faults[plan_.shape.names_zones ? "(leader zones)" : "(leaders at clients)"];
    for (const Exchange& exchange : load_.exchanges()) {
      ++report_.operations;
      report_.acknowledged += exchange.ended != 0 && !exchange.failed() && !exchange.cut_off ? 1 : 0;
    }
    report_.trace_hash = world_.hash();
    report_.simulated = world_.now();
    report_.events = world_.events();
  }

  World world_;
  Plan plan_;
  Cluster cluster_{world_, plan_.shape};
  Watch watch_{cluster_};
  Load load_{cluster_, plan_.client_timeout(), plan_.has_heavy_load()};
  Demands demands_{cluster_, plan_.faults, load_, watch_};
  Instant began_ = 0;
  bool has_wanted_leaders_ = false;  // They were in their place before the fault.
  LifeReport report_;
};

}  // namespace

LifeReport run_life(uint64_t seed, const LifeOptions& options) { return Life(seed, options).run(); }

bool is_fault_name(std::string_view name) {
  const auto is_kind = [](std::string_view kind) {
    return std::ranges::count(all_fault_kinds(), kind, &FaultKind::name) != 0;
  };
  const size_t comma = name.find(',');
  if (comma == std::string_view::npos)
    return name == kNoFault || is_kind(name) || find_shared_condition(name) != nullptr ||
           find_lasting_refusal(name) != nullptr;
  return is_kind(name.substr(0, comma)) && is_kind(name.substr(comma + 1));
}

std::string fault_names() {
  std::string names(kNoFault);
  for (const FaultKind& kind : all_fault_kinds()) names += fmt::format("\n{}", kind.name);
  for (const SharedCondition& condition : all_shared_conditions()) names += fmt::format("\n{}", condition.name);
  for (const LastingRefusal& refusal : all_lasting_refusals()) names += fmt::format("\n{}", refusal.name);
  return names;
}

}  // namespace cairn::sim::stays
