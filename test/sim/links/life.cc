#include "test/sim/links/life.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <array>
#include <bit>
#include <map>
#include <utility>

#include "base/assert.h"
#include "consensus/ballot_number.h"
#include "server/replica/replica.h"
#include "test/sim/harness/connection.h"

namespace cairn::sim::links {
namespace {
constexpr uint32_t kLinksKeyspaceNumber = 20, kDistantRanges = 60;
constexpr size_t kPatternsInLife = 8, kPlansInRound = 86;
constexpr Duration kProgressWithin = 5 * kSecond, kHalfRoundTrip = 50 * kMillisecond;
constexpr std::array kLeaderProtocols{consensus::Protocol::kRaft, consensus::Protocol::kMultiPaxos,
                                      consensus::Protocol::kZab};

// The pairs of nodes whose link is cut. Node 0 is the one that leads before.
using CutLinks = std::vector<std::pair<size_t, size_t>>;

// Returns a bit for each node that is part of a majority without a cut link.
uint32_t nodes_in_connected_majority(size_t nodes, const CutLinks& cuts) {
  uint32_t found = 0;
  for (uint32_t group = 0; group < 1U << nodes; ++group) {
    const auto is_inside = [group](const auto& cut) { return (group >> cut.first & group >> cut.second & 1U) != 0; };
    if (std::cmp_greater(2 * std::popcount(group), nodes) && std::ranges::none_of(cuts, is_inside)) found |= group;
  }
  return found;
}

struct LinksPlan {
  size_t nodes = 0;
  std::vector<CutLinks> patterns;  // Empty: the nodes are far apart, and one of them is cut off.
};

std::vector<LinksPlan> all_links_plans() {
  std::vector<LinksPlan> plans{{3, {}}, {5, {}}};
  for (const size_t nodes : {3, 4, 5}) {
    CutLinks links;
    for (size_t one = 0; one < nodes; ++one) {
      for (size_t other = one + 1; other < nodes; ++other) links.emplace_back(one, other);
    }
    plans.push_back({nodes, {}});
    for (uint32_t chosen = 1; chosen < 1U << links.size(); ++chosen) {
      CutLinks cuts;
      for (size_t link = 0; link < links.size(); ++link) {
        if ((chosen >> link & 1U) != 0) cuts.push_back(links[link]);
      }
      if (nodes_in_connected_majority(nodes, cuts) == 0) continue;
      if (plans.back().patterns.size() == kPatternsInLife) plans.push_back({nodes, {}});
      plans.back().patterns.push_back(std::move(cuts));
    }
  }
  CAIRN_ASSERT(plans.size() == kPlansInRound);
  return plans;
}

server::NodeOptions options_with_usual_links() {
  server::NodeOptions options = Cluster::quiet_options();
  options.ranges = 1;
  options.link = {};
  return options;
}

class LinksLife {
 public:
  LinksLife(uint64_t seed, const LifeOptions& options)
      : protocol_(kLeaderProtocols.at((seed - 1) % kLeaderProtocols.size())),
        plan_(all_links_plans().at((seed - 1) / kLeaderProtocols.size() % kPlansInRound)),
        cuts_one_way_((seed - 1) / (kLeaderProtocols.size() * kPlansInRound) % 2 == 1),
        cluster_(seed, options_with_usual_links(), std::vector<std::string>(plan_.nodes), options.verbose) {
    report_.seed = seed;
  }

  LifeReport run() {
    try {
      create_keyspace();
      if (plan_.patterns.empty()) fail_over_at_a_distance();
      for (const CutLinks& cuts : plan_.patterns) demand_progress(cuts);
    } catch (const Violation& violation) {
      report_.violations = {violation.what(),
                            fmt::format("{} with {} replicas; {}", to_string(protocol_), plan_.nodes, situation_)};
    }
    report_.trace_hash = cluster_.world().hash();
    report_.simulated = cluster_.world().now();
    report_.events = cluster_.world().events();
    return std::move(report_);
  }

 private:
  void create_keyspace() {
    cluster_.settle();
    server::KeyspaceRecord record{.strategy = {}, .name = "links", .number = kLinksKeyspaceNumber};
    record.ranges = plan_.patterns.empty() ? kDistantRanges : 1;
    record.replication_factor = static_cast<uint32_t>(plan_.nodes);
    record.replication.protocol = protocol_;
    cluster_.have_granted({.kind = server::Request::Kind::kCreateKeyspace, .text = record.encode()});
    for (const auto& [id, row] : cluster_.directory().ranges()) {
      if (row.keyspace == record.name) ranges_.push_back(id);
    }
  }

  void cut_link(const SimMachine& one, const SimMachine& other, bool may_be_one_way) {
    const uint64_t spared = may_be_one_way ? cluster_.world().faults.below(3) : 0;
    if (spared != 1) cluster_.network().cut(one.address(), other.address());
    if (spared != 2) cluster_.network().cut(other.address(), one.address());
    situation_ += fmt::format(" {}{}{}", one.address(), std::array{"-", "<", ">"}.at(spared), other.address());
  }

  void demand_progress(const CutLinks& cuts) {
    std::vector<SimMachine*> machines;
    for (const auto& machine : cluster_.machines()) machines.push_back(machine.get());
    std::ranges::rotate(machines, std::ranges::find(machines, cluster_.leader_of(ranges_.front())));
    situation_ = machines.front()->address() + " has led, and these links are cut:";
    std::vector<std::unique_ptr<Connection>> clients;
    for (SimMachine* machine : machines) {
      clients.push_back(std::make_unique<Connection>(cluster_, *machine));
      clients.back()->require({"SELECT", std::to_string(kLinksKeyspaceNumber)});
    }
    clients.front()->require({"SET", "before", "the cut"});
    for (const auto& [one, other] : cuts) cut_link(*machines[one], *machines[other], cuts_one_way_);
    // This write reaches only some replicas, so their logs differ.
    Connection straggler(cluster_, *machines.front());
    if (cluster_.world().faults.chance(0.5))
      straggler.send({{"SELECT", std::to_string(kLinksKeyspaceNumber)}, {"SET", "during", "the cut"}});
    cluster_.run_for(kSecond);

    const uint32_t connected = nodes_in_connected_majority(plan_.nodes, cuts);
    const Instant limit = cluster_.world().now() + kProgressWithin;
    for (size_t node = 0; node < machines.size(); ++node) {
      if ((connected >> node & 1U) != 0) write_by(*clients[node], limit);
    }
    ++report_.faults["(pattern of cut links)"];
    cluster_.network().heal_all();
    cluster_.settle();
  }

  void write_by(Connection& client, Instant limit) {
    for (;; cluster_.run_for(50 * kMillisecond)) {
      const Reply reply = client.ask({"SET", "after", client.machine().address()});
      ++report_.operations;
      if (!reply.error()) return void(++report_.acknowledged);
      if (cluster_.world().now() >= limit)
        throw Violation(
            fmt::format("{} is in a connected majority, and answers {}", client.machine().address(), to_text(reply)));
    }
  }

  uint64_t elections_so_far(SimMachine& machine, RangeId range) {
    const Term term = cluster_.replica(machine, range)->core().term();
    return protocol_ == consensus::Protocol::kMultiPaxos ? term.value >> consensus::kRoundShift : term.value;
  }

  void fail_over_at_a_distance() {
    cluster_.network().distance = kHalfRoundTrip;
    cluster_.run_for(10 * kSecond);
    SimMachine& victim = *cluster_.leader_of(ranges_.at(cluster_.world().faults.below(ranges_.size())));
    std::map<RangeId, uint64_t> orphans;
    for (const RangeId range : ranges_) {
      if (cluster_.leader_of(range) == &victim) orphans[range] = elections_so_far(victim, range);
    }
    situation_ = "round trips take 100 ms, and these links are cut:";
    for (const auto& other : cluster_.machines()) cut_link(victim, *other, false);

    std::vector<uint64_t> elections;
    const auto has_new_leader = [&](const auto& orphan) {
      for (const auto& machine : cluster_.machines()) {
        if (machine.get() == &victim || !cluster_.replica(*machine, orphan.first)->leads()) continue;
        elections.push_back(elections_so_far(*machine, orphan.first) - orphan.second);
        return true;
      }
      return false;
    };
    const auto all_are_led = [&] {
      std::erase_if(orphans, has_new_leader);
      return orphans.empty();
    };
    if (!cluster_.poll_until(all_are_led, kProgressWithin)) throw Violation("a range gets no leader");
    const auto at_once = static_cast<size_t>(std::ranges::count(elections, 1));
    report_.faults["(distant failover)"] += elections.size();
    report_.faults["(distant failover in one election)"] += at_once;
    if (10 * at_once < 9 * elections.size())
      throw Violation(fmt::format("the ranges need so many elections: {}", fmt::join(elections, " ")));
  }

  const consensus::Protocol protocol_;
  const LinksPlan plan_;
  const bool cuts_one_way_;  // In every second round of the plans, a link may be cut in only one direction.
  Cluster cluster_;
  std::vector<RangeId> ranges_;
  std::string situation_;
  LifeReport report_;
};
}  // namespace

LifeReport run_life(uint64_t seed, const LifeOptions& options) { return LinksLife(seed, options).run(); }

}  // namespace cairn::sim::links
