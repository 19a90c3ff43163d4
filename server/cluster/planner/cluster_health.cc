#include "server/cluster/planner/cluster_health.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <cstdlib>
#include <iterator>
#include <ranges>
#include <set>

#include "base/plant.h"  // quorum.h has a planted bug
#include "consensus/quorum.h"
#include "server/cluster/planner/network_messages.h"

namespace cairn::server {
namespace {
// How many replicas a range needs for a read, a write and an election, at the default consistency level.
struct Needed {
  size_t to_answer, to_write, to_elect;
};
Needed quorum_sizes_of(const Replication& chosen, size_t replica_count) {
  const auto quorum = [&](size_t size) {
    return size == 0 ? consensus::majority(replica_count) : std::min(size, replica_count);
  };
  if (chosen.protocol == consensus::Protocol::kSites) return {1, 1, 0};
  if (chosen.protocol == consensus::Protocol::kQuorum) {
    return {quorum(chosen.read_quorum), std::max(quorum(chosen.read_quorum), quorum(chosen.write_quorum)), 0};
  }
  const size_t accepting = consensus::QuorumRule{chosen.write_quorum, false}.of(replica_count);
  const bool all = chosen.gate && chosen.gate->mode == Durability::kAll;
  return {accepting, all ? replica_count : accepting,
          consensus::QuorumRule{chosen.write_quorum, true}.of(replica_count)};
}

using ViewedNode = HealthView::Node;
using ReportedReplica = HealthReport::Replica;

// A leader's report that it reaches a node is trusted if it came this long after this node lost contact.
constexpr Duration kHeardElsewhere = 2 * kSecond;
constexpr size_t kNamesMax = 3;
constexpr size_t kSystemVotersWanted = 3;

// Whether the process of an unreachable node is known to be running and not stalled.
bool is_process_running(const ViewedNode& node) {
  return node.contact != PeerReport::Contact::kSilent && !node.stands_still;
}

struct Claim {
  const HealthReport::Group* group = nullptr;
  const ViewedNode* leader = nullptr;
};

class Summary {
 public:
  explicit Summary(const HealthView& view) : view_(view), claims_(view.ranges.size()) {
    for (const ViewedNode& node : view.nodes) {
      if (has_valid_report(node)) take_claims(node);
    }
    for (size_t i = 0; i < view.ranges.size(); ++i) judge(view.ranges[i], claims_[i]);
  }

  HealthSummary take() {
    out_.ranges = view_.ranges.size();
    report_ranges();
    std::ranges::move(network_health_messages(view_), std::back_inserter(out_.messages));
    report_nodes();
    std::ranges::move(command_failure_and_stall_messages(view_), std::back_inserter(out_.messages));
    report_next_failure();
    report_clocks();
    report_feeds();
    out_.notes = node_probation_messages(view_);
    if (is_small_by_choice_ && view_.nodes.size() > 1) {
      out_.notes.push_back({"copies_missing", false,
                            fmt::format("with {} nodes, ranges have fewer replicas than the default of {}",
                                        view_.nodes.size(), view_.copies),
                            "Add a node. Until then, the loss of one node stops these ranges."});
    }
    return std::move(out_);
  }

 private:
  // Whether the node's latest health report is still valid.
  bool has_valid_report(const ViewedNode& node) const {
    return node.report != nullptr && view_.now <= std::max(node.reported_at, node.unchanged_at) + kReportGood;
  }
  const ViewedNode* find(NodeId id) const { return view_.find_node(id); }
  bool reachable(NodeId id) const {
    const ViewedNode* node = find(id);
    return node != nullptr && (id == view_.self || node->reachable);
  }

  void take_claims(const ViewedNode& node) {
    for (const HealthReport::Group& group : node.report->led) {
      for (const RangeId range : group.ranges) {
        const auto at = std::ranges::lower_bound(view_.ranges, range, {}, &HealthView::Range::id);
        if (at == view_.ranges.end() || at->id != range) continue;
        Claim& claim = claims_[static_cast<size_t>(at - view_.ranges.begin())];
        if (claim.leader == nullptr || claim.leader->reported_at < node.reported_at) claim = {&group, &node};
      }
    }
  }

  // Returns a node that can reach node `id` although this node cannot, or null.
  const ViewedNode* witness_of(NodeId id) const {
    const ViewedNode* silent = find(id);
    if (silent == nullptr || reachable(id) || silent->stands_still) return nullptr;
    const auto heard = [&](const ReportedReplica& copy) {
      return copy.node == id && copy.state != ReplicaCondition::kUnreachable;
    };
    for (const ViewedNode& node : view_.nodes) {
      if (node.id == view_.self || !node.reachable || !has_valid_report(node)) continue;
      if (node.reported_at < silent->changed_at + kHeardElsewhere) continue;
      for (const HealthReport::Group& group : node.report->led) {
        if (std::ranges::any_of(group.copies, heard)) return &node;
      }
    }
    return nullptr;
  }

  bool is_halted(RangeId range, const ViewedNode& node) const {
    return has_valid_report(node) &&
           std::ranges::any_of(node.report->unhealthy, [&](const HealthReport::UnhealthyReplicas& part) {
             return part.state == ReplicaCondition::kHalted && std::ranges::binary_search(part.ranges, range);
           });
  }

  bool is_led(const HealthView::Range& range, const Claim& claim) const {
    const bool has_one_leader = !consensus::is_convergent(range.replication.protocol);
    if (has_one_leader && claim.leader != nullptr && is_halted(range.id, *claim.leader)) return false;
    if (claim.leader != nullptr || view_.now < view_.settled_at) return true;
    if (range.leader.value != 0 && reachable(range.leader)) return true;
    // The leader may be behind a broken link. The nodes that still reach it relay commands to it.
    if (std::ranges::any_of(range.members, [&](NodeId member) { return witness_of(member) != nullptr; })) return true;
    if (range.leader.value != 0) return false;
    const ViewedNode* hint = find(range.hint);
    // The report of the likely leader has not arrived yet.
    return hint != nullptr && reachable(hint->id) && !has_valid_report(*hint);
  }

  // The usefulness of a replica. kAway is unreachable, kLost votes but stores no writes, kWeak stores them but is
  // unreliable, and kWhole is healthy.
  enum class Fitness : uint8_t { kAway, kLost, kWeak, kWhole };
  static Fitness fitness(ReplicaCondition state) {
    switch (state) {
      case ReplicaCondition::kWhole: return Fitness::kWhole;
      case ReplicaCondition::kUnreachable: return Fitness::kAway;
      case ReplicaCondition::kLagging:
      case ReplicaCondition::kDamaged:
      case ReplicaCondition::kReadOnly: return Fitness::kWeak;
      default: return Fitness::kLost;
    }
  }

  Fitness fitness(RangeId range, const ReportedReplica& copy, const Claim& claim) const {
    const ViewedNode* node = find(copy.node);
    if (node == nullptr) return Fitness::kAway;
    if (!reachable(copy.node)) {
      // This node cannot reach the replica, but the range's leader may.
      const ViewedNode* leader = claim.leader;
      if (leader == nullptr || leader == node || leader->id == view_.self || !leader->reachable) return Fitness::kAway;
      if (leader->reported_at < node->changed_at + kHeardElsewhere) return Fitness::kAway;
    }
    Fitness fit = fitness(copy.state);
    // The leader's report is older than the node's return: nobody has looked at this replica since.
    const bool unseen = claim.leader != nullptr && claim.leader != node && claim.leader->reported_at < node->changed_at;
    if (unseen) fit = std::min(fit, Fitness::kWeak);
    if (!has_valid_report(*node)) return fit;
    if (!node->report->has_room) fit = std::min(fit, Fitness::kLost);
    for (const HealthReport::UnhealthyReplicas& part : node->report->unhealthy) {
      if (std::ranges::binary_search(part.ranges, range)) fit = std::min(fit, fitness(part.state));
    }
    return fit;
  }

  // Whether the leader has stayed in office long after replicas became unreachable. A leader without a majority steps
  // down quickly, so a recovery must have declared those replicas lost, perhaps only on the leader's node.
  bool leads_without_lost_replicas(const std::vector<ReportedReplica>& copies, const Claim& claim) const {
    if (claim.leader == nullptr || !reachable(claim.leader->id)) return false;
    return std::ranges::all_of(copies, [&](const ReportedReplica& copy) {
      const ViewedNode* node = find(copy.node);
      if (node == nullptr || reachable(copy.node)) return copy.state != ReplicaCondition::kUnreachable;
      return node->given_up || claim.leader->reported_at >= node->changed_at + kReportGood;
    });
  }

  // Returns the configured number of replicas, even if the cluster has too few nodes for them. The exception is a
  // cluster that has never been larger, and either has one node or has kept the default factor: it is small by choice.
  size_t wanted_copies(const HealthView::Range& range) {
    const size_t configured = range.copies != 0 ? range.copies : view_.copies, nodes = view_.nodes.size();
    // The system range has no factor of its own. The planner gives it three or five voters, depending on the zones.
    if (range.id.value == 0) return std::min({configured, nodes, kSystemVotersWanted});
    if (configured <= nodes) return configured;
    const bool is_by_choice = !view_.has_lost_nodes && (nodes == 1 || range.has_default_copies);
    (is_by_choice ? is_small_by_choice_ : lacks_nodes_) = true;
    return is_by_choice ? nodes : configured;
  }

  void judge(const HealthView::Range& range, const Claim& claim) {
    std::vector<ReportedReplica> copies;
    if (claim.group != nullptr) {
      copies = claim.group->copies;
    } else {
      for (const NodeId member : range.members) copies.push_back({member, ReplicaCondition::kWhole});
    }
    std::vector<NodeId> whole;
    size_t weak = 0, heard = 0;
    for (const ReportedReplica& copy : copies) {
      const Fitness fit = fitness(range.id, copy, claim);
      if (fit == Fitness::kWhole) whole.push_back(copy.node);
      weak += fit == Fitness::kWeak ? 1 : 0;
      heard += fit != Fitness::kAway ? 1 : 0;
      if (const ViewedNode* node = find(copy.node); node != nullptr && is_halted(range.id, *node)) ++halted_[copy.node];
    }
    Needed needed = quorum_sizes_of(range.replication, copies.size());
    const size_t wanted = wanted_copies(range);
    if (whole.size() < std::max(copies.size(), wanted)) {
      ++out_.short_of_copies;
      out_.led_short_of_copies += claim.leader != nullptr && claim.leader->id == view_.self ? 1 : 0;
    }
    never_made_ += copies.size() < wanted && view_.now >= view_.settled_at ? 1 : 0;
    if (copies.size() < wanted) most_wanted_ = std::max(most_wanted_, wanted);
    size_t to_change = needed.to_elect == 0 ? consensus::majority(copies.size()) : needed.to_elect;
    if (range.replication.protocol == consensus::Protocol::kSites)
      to_change = site_replicas_needed_for_move(copies.size());
    stranded_ += heard < to_change || (needed.to_elect != 0 && heard < needed.to_answer) ? 1 : 0;
    if (range.id.value != 0) most_copies_ = std::max(most_copies_, std::min(copies.size(), wanted));
    if (heard < needed.to_answer && needed.to_elect != 0 && leads_without_lost_replicas(copies, claim))
      needed = quorum_sizes_of(range.replication, heard);
    const bool is_short = heard < needed.to_answer;
    if (is_short && whole.size() + weak > 0 && has_stand_ins(range, needed) && is_led(range, claim)) {
      ++served_by_stand_ins_;
      ++out_.at_risk;
    } else if (is_short || !is_led(range, claim)) {
      ++out_.leaderless;
      out_.without_writes.push_back(range.id);
      lacks_quorum_ = lacks_quorum_ || needed.to_elect == 0;
      system_leaderless_ = system_leaderless_ || range.id.value == 0;
    } else if (whole.size() + weak < needed.to_write) {
      ++out_.refusing;
      out_.without_writes.push_back(range.id);
    } else {
      count_critical_nodes(whole, std::max(needed.to_write, needed.to_elect));
      are_reads_at_risk_ = are_reads_at_risk_ || whole.size() <= needed.to_answer;
    }
  }

  // With a sloppy quorum, a read takes the replicas that answer, and other nodes complete the quorum of a write. Such a
  // range serves its clients, so counting it as an outage would lead the operator to a recovery that loses data.
  bool has_stand_ins(const HealthView::Range& range, const Needed& needed) const {
    if (!range.replication.sloppy) return false;
    // Only nodes with a range of the same keyspace stand in.
    std::set<NodeId> able;
    for (const HealthView::Range& other : view_.ranges) {
      if (other.keyspace != range.keyspace) continue;
      able.insert_range(other.members | std::views::filter([this](NodeId node) { return reachable(node); }));
      if (able.size() >= needed.to_write) return true;
    }
    return false;
  }

  bool are_linked(NodeId a, NodeId b) const {
    const auto link = view_.faulty_links.find(NetworkDiagnosis::link(a, b));
    if (link != view_.faulty_links.end() && link->second == Ailment::kBroken) return false;
    return a == b || (find(a)->ailment != Ailment::kBroken && find(b)->ailment != Ailment::kBroken);
  }

  // Votes and log entries are not relayed. So a range survives a loss only if one of the remaining replicas has links
  // of its own to a quorum.
  void count_critical_nodes(const std::vector<NodeId>& whole, size_t quorum) {
    bool at_risk = whole.size() <= quorum;
    for (const NodeId lost : whole) {
      const auto could_lead = [&](NodeId leader) {
        const auto follows = [&](NodeId node) { return node != lost && (!has_cuts_ || are_linked(leader, node)); };
        return leader != lost && static_cast<size_t>(std::ranges::count_if(whole, follows)) >= quorum;
      };
      if (std::ranges::any_of(whole, could_lead)) continue;
      at_risk = true;
      ++out_.decisive[lost];
    }
    out_.at_risk += at_risk ? 1 : 0;
  }

  // ---- messages ----

  void add_health_message(const char* name, std::string text, std::string hint, bool error = false) {
    out_.messages.push_back({name, error, std::move(text), std::move(hint)});
  }
  void blame(std::vector<NodeId> nodes, const char* name, std::string text, std::string hint) {
    out_.messages.push_back({name, false, std::move(text), std::move(hint), std::move(nodes)});
  }
  static std::vector<NodeId> ids_of(const std::vector<const ViewedNode*>& nodes) {
    std::vector<NodeId> ids;
    std::ranges::transform(nodes, std::back_inserter(ids), &ViewedNode::id);
    return ids;
  }
  std::string name_of(const ViewedNode& node) const { return view_.describe_node(node.id); }
  std::string names_of(const std::vector<const ViewedNode*>& nodes) const {
    return view_.describe_nodes(ids_of(nodes));
  }
  template <class Predicate>
  std::vector<const ViewedNode*> nodes_that(Predicate predicate) const {
    std::vector<const ViewedNode*> found;
    for (const ViewedNode& node : view_.nodes) {
      if (predicate(node)) found.push_back(&node);
    }
    return found;
  }
  static std::string ranges_text(size_t count) { return fmt::format("{} range{}", count, count == 1 ? "" : "s"); }
  std::string of_ranges(size_t count) const {
    return fmt::format("{} of {} ranges {}", count, out_.ranges, count == 1 ? "has" : "have");
  }

  // Returns the hint on how to recover from a lost majority. Decommissioning would not work, because it needs that
  // majority.
  std::string recovery_hint() const {
    std::vector<uint64_t> lost;
    for (const ViewedNode& node : view_.nodes) {
      if (!reachable(node.id)) lost.push_back(node.id.value);
    }
    return fmt::format(
        "That loses nothing. Only if they are lost permanently, and not just cut off from this node: `cairnd recover "
        "--lost {}` shows what a recovery would lose, and asks.",
        fmt::join(lost, ","));
  }

  std::string silence_hint(const std::vector<const ViewedNode*>& silent) const {
    std::vector<std::string_view> addresses;
    for (size_t i = 0; i < silent.size() && i < kNamesMax; ++i) addresses.emplace_back(silent[i]->peer_address);
    std::string hint = fmt::format("Start {} again, or check the network and peer.advertise: this node calls {}.",
                                   silent.size() == 1 ? "it" : "them", fmt::join(addresses, ", "));
    if (const ViewedNode* witness = silent.size() == 1 ? witness_of(silent.front()->id) : nullptr) {
      return fmt::format("It runs: {} hears it, and passes commands on. Check the network between this node and {}.",
                         name_of(*witness), addresses.front());
    }
    if (std::ranges::all_of(silent, [](const ViewedNode* node) { return is_process_running(*node); })) {
      return fmt::format("Heartbeats still come from there. Check the firewalls and the MTU on the way to {}.",
                         fmt::join(addresses, ", "));
    }
    const auto staying = std::ranges::find(silent, false, &ViewedNode::leaves);
    if (stranded_ > 0 || staying == silent.end()) return hint;
    const size_t left = nodes_that([&](const ViewedNode& node) { return !node.leaves && reachable(node.id); }).size();
    return hint + fmt::format(" If node {} is lost permanently, {}run `cairnd node decommission {}`.",
                              (*staying)->id.value, left < most_copies_ ? "add a node, and then " : "",
                              (*staying)->id.value);
  }

  void report_ranges() {
    const auto silent = nodes_that([&](const ViewedNode& node) { return !reachable(node.id) && !node.given_up; });
    const bool recovers = std::ranges::any_of(view_.nodes, &ViewedNode::given_up);
    const auto full =
        nodes_that([&](const ViewedNode& node) { return has_valid_report(node) && !node.report->has_room; });
    std::string hint;
    std::vector<const ViewedNode*> stopped = silent;
    const bool some_run = std::erase_if(stopped, [](const ViewedNode* node) { return is_process_running(*node); }) > 0;
    if (!stopped.empty()) hint = "Start " + names_of(stopped) + " again, or check the network.";
    if (some_run) {
      hint +=
          (hint.empty() ? "" : " ") + std::string("Some nodes run, but are not reached; the other messages say why.");
    } else if (!stopped.empty() && stranded_ > 0) {
      hint += " " + recovery_hint();
    }
    if (hint.empty() && !halted_.empty()) hint = "`replica_halted` names the nodes whose logs say why.";
    // This node has not loaded the cluster's metadata.
    if (view_.nodes.empty()) hint = "Start a majority of the nodes.";
    if (silent.empty() && stranded_ > 0 && recovers) hint = "`cairnd job list` shows how far the recovery is.";
    if (out_.leaderless > 0) {
      const bool only_system = system_leaderless_ && out_.leaderless == 1 && out_.ranges > 1;
      add_health_message(
          "no_leader",
          only_system           ? "range 0 has no leader: keys are served, but nothing in the cluster can be changed"
          : view_.nodes.empty() ? "this node does not know the ranges yet: commands fail"
                                : fmt::format("{} no leader{}: commands on their keys fail", of_ranges(out_.leaderless),
                                              lacks_quorum_ ? " or no quorum" : ""),
          hint.empty() ? "The logs of the nodes that hold them say why no leader is elected." : hint, true);
    }
    if (out_.refusing > 0) {
      if (!full.empty()) hint += (hint.empty() ? "" : " ") + ("Free up space on the disk of " + names_of(full) + ".");
      add_health_message("writes_refused",
                         fmt::format("{} too few replicas that can take a write: their keys can only be read",
                                     of_ranges(out_.refusing)),
                         hint.empty() ? "`cairnd range list` shows their replicas." : hint, true);
    }
    if (out_.leaderless == 0 && served_by_stand_ins_ > 0) {
      add_health_message("no_leader",
                         fmt::format("{} only a sloppy quorum: commands succeed, but reads may miss recent writes",
                                     of_ranges(served_by_stand_ins_)),
                         "Other nodes keep the writes for the absent replicas, and hand them over when those return.");
    }
  }

  void report_nodes() {
    auto silent = nodes_that([&](const ViewedNode& node) {
      return !reachable(node.id) && !node.stands_still && !network_fault_explains_silence(view_, node);
    });
    if (!silent.empty()) {
      std::string text = fmt::format("{} {} not answer", names_of(silent), silent.size() == 1 ? "does" : "do");
      std::vector<NodeId> blamed = ids_of(silent);
      std::erase_if(silent, [](const ViewedNode* node) { return node->given_up; });
      blame(std::move(blamed), "node_unreachable", std::move(text),
            silent.empty()
                ? "A node that was abandoned or replaced stays off. It leaves when other nodes have its replicas."
                : silence_hint(silent));
    }
    for (const ViewedNode& node : view_.nodes) {
      if (!has_valid_report(node) || !reachable(node.id)) continue;
      if (!node.report->has_room) {
        blame({node.id}, "disk_full", name_of(node) + " has no disk space left: it takes no writes",
              "Delete keys, or free space on the file system of its data_dir; the node resumes automatically.");
      }
      if (const auto halted = halted_.find(node.id); halted != halted_.end()) {
        blame({node.id}, "replica_halted",
              fmt::format("{} is elected for {}, but has taken no commands there for seconds", name_of(node),
                          ranges_text(halted->second)),
              "A split or a merge may be stuck. `cairnd job list` and the log of that node say why.");
      }
      for (const auto& part : node.report->unhealthy) {
        if (part.state == ReplicaCondition::kHalted) continue;
        const bool damaged = part.state == ReplicaCondition::kDamaged;
        blame({node.id}, damaged ? "replica_damaged" : "replica_read_only",
              fmt::format("the replicas of {} on {} {}", ranges_text(part.ranges.size()), name_of(node),
                          damaged ? "are corrupt" : "cannot be written to its disk"),
              damaged
                  ? fmt::format(
                        "`cairnd storage levels --node {}` names them and the corruption. Their leaders repair them "
                        "automatically if other nodes have replicas; the log of that node says where there is none.",
                        node.id.value)
                  : fmt::format("`cairnd storage levels --node {}` says why. It is retried automatically.",
                                node.id.value));
      }
    }
    report_slow_nodes();
    report_compactions();
    report_lags();
    if (never_made_ > 0) {
      add_health_message(
          "copies_missing",
          fmt::format("{} fewer replicas than the {} configured", of_ranges(never_made_), most_wanted_),
          lacks_nodes_
              ? "Add nodes, or choose fewer replicas with `cairnd keyspace set NAME --replication-factor N`. `cairnd "
                "keyspace list` shows the factor of each keyspace."
              : "Until they are created, the loss of one node can stop these ranges, and the loss of its disk can lose "
                "their data.");
    }
  }

  void report_compactions() {
    const auto lagging = nodes_that([&](const ViewedNode& node) {
      return has_valid_report(node) && reachable(node.id) && node.report->facts && node.report->facts->compactions_lag;
    });
    if (lagging.empty()) return;
    blame(ids_of(lagging), "compactions_lag",
          fmt::format("compactions do not keep up on {}: the ranges that are led there take writes more slowly",
                      names_of(lagging)),
          fmt::format("This ends when the write load drops. If it persists, a faster disk, more CPUs or a larger "
                      "memory.budget help. `cairnd storage levels --node {}` shows the runs.",
                      lagging.front()->id.value));
  }

  // A disk is reported as slow only if other nodes' disks are fast. If all are slow, the cause is the load.
  void report_slow_nodes() {
    const auto heard = nodes_that([&](const ViewedNode& node) { return has_valid_report(node) && reachable(node.id); });
    const auto fine = static_cast<size_t>(
        std::ranges::count(heard, DiskPace::kFine, [](const ViewedNode* node) { return node->report->disk; }));
    for (const ViewedNode& node : view_.nodes) {
      const bool is_there = reachable(node.id) || node.stands_still;
      const DiskPace pace = is_there && has_valid_report(node) ? node.report->disk : DiskPace::kFine;
      if (pace == DiskPace::kHung || (pace == DiskPace::kSlow && 2 * fine >= heard.size())) {
        blame({node.id}, "disk_slow",
              fmt::format("the disk of {} {}", name_of(node),
                          pace == DiskPace::kHung ? "hangs" : "is much slower than the others"),
              "Check that disk and what else uses it. Other nodes lead its ranges until it is healthy again.");
      } else if (node.stands_still) {
        blame(
            {node.id}, "node_stands_still",
            name_of(node) + " runs, but its disk or its range loop has been stalled for seconds",
            "Check the node's disk. If the disk is healthy, restart the node. Other nodes lead its ranges meanwhile.");
      }
    }
  }

  void report_lags() {
    std::map<NodeId, HealthReport::Lag> worst;
    for (const ViewedNode& node : view_.nodes) {
      // All followers seem slow to a leader whose own network is faulty.
      if (!has_valid_report(node) || node.ailment != Ailment::kNone) continue;
      for (const HealthReport::Lag& lag : node.report->lags) {
        if (view_.faulty_links.contains(NetworkDiagnosis::link(node.id, lag.node))) continue;
        HealthReport::Lag& known = worst[lag.node];
        known = {lag.node, std::max(known.entries, lag.entries), std::max(known.ms, lag.ms)};
      }
    }
    for (const auto& [id, lag] : worst) {
      const ViewedNode* node = find(id);
      if (node == nullptr || !reachable(id)) continue;
      blame({id}, "replica_lags",
            fmt::format("replicas on {} have lagged for {} s, by up to {} entries", name_of(*node), lag.ms / 1000,
                        lag.entries),
            fmt::format("Its disk or network is too slow, or it receives snapshots: `cairnd job list --node {}`.",
                        id.value));
    }
  }

  // Warns which further node failure would stop ranges. It does so only if a replica or a link has failed already, so
  // that a cluster that is small by choice gets no warning.
  void report_next_failure() {
    if ((out_.short_of_copies == 0 && !has_cuts_) || out_.decisive.empty()) return;
    const auto worst = std::ranges::max_element(out_.decisive, {}, [](const auto& entry) { return entry.second; });
    if (find(worst->first) == nullptr) return;
    const std::vector<NodeId> nodes(std::from_range, std::views::keys(out_.decisive));
    const bool is_even = std::ranges::min(std::views::values(out_.decisive)) == worst->second;
    add_health_message(
        "next_failure",
        fmt::format("if {}{} fails too, {}{} take{} no writes", nodes.size() == 1 ? "" : "one of ",
                    view_.describe_nodes(nodes), is_even ? "" : "up to ", ranges_text(worst->second),
                    worst->second == 1 ? "s" : ""),
        fmt::format("{}Do not stop {} until the other problems are fixed.",
                    are_reads_at_risk_ ? "Reads would fail too. " : "", nodes.size() == 1 ? "it" : "them"));
  }

  // Compares each clock with the median, so that all nodes blame the same wrong clock.
  void report_clocks() {
    std::vector<std::pair<int64_t, const ViewedNode*>> clocks;
    for (const ViewedNode& node : view_.nodes) {
      if (node.id == view_.self) clocks.emplace_back(0, &node);
      if (node.id != view_.self && node.clock_ms && node.reachable) clocks.emplace_back(*node.clock_ms, &node);
    }
    if (clocks.size() < 2) return;
    std::ranges::sort(clocks);
    const int64_t middle = clocks[(clocks.size() - 1) / 2].first;
    for (const auto& [ms, node] : clocks) {
      if (std::abs(ms - middle) <= kClockTolerance) continue;
      blame({node->id}, "clock_differs",
            fmt::format("the clock of {} is {:.1f} s {} {}", name_of(*node), std::abs(ms - middle) / 1000.0,
                        ms > middle ? "ahead of" : "behind",
                        clocks.size() == 2 ? "that of the other node" : "the others"),
            "Keep the clocks of all nodes synchronized (NTP). A node does not follow a clock that most others "
            "contradict.");
    }
  }

  void report_feeds() {
    for (const ViewedNode& node : view_.nodes) {
      if (!has_valid_report(node)) continue;
      for (const HealthReport::Feed& feed : node.report->feeds) feed.join(out_.feeds);
    }
    for (const HealthReport::Feed& feed : out_.feeds) {
      if (feed.lags) {
        add_health_message(
            "feed_lags",
            fmt::format("the feed of keyspace {} {}: changes have waited for {} s, and its largest queue has {}{}{}",
                        feed.keyspace, feed.trouble.empty() ? "lags" : "cannot write to its stream", feed.lag_ms / 1000,
                        human_bytes(feed.bytes), feed.trouble.empty() ? "" : "; the error is ", feed.trouble),
            feed.trouble.starts_with("WRONGTYPE")
                ? "The key of the stream holds something else. Delete or rename it, and the feed resumes automatically."
                : "Writes continue, and a queue above 64 MiB is dropped for a gap. Repair the range of the stream, or "
                  "narrow the feed with --feed-events and --feed-prefix.");
      }
      if (feed.has_dropped) {
        add_health_message(
            "feed_gap",
            fmt::format("the feed of keyspace {} has dropped changes, because a queue was full", feed.keyspace),
            "Its readers see the entry `gap`, and have to scan the keyspace again. This message stays for 5 minutes.");
      }
    }
  }

  const HealthView& view_;
  const bool has_cuts_ = std::ranges::count(view_.faulty_links | std::views::values, Ailment::kBroken) > 0 ||
                         std::ranges::count(view_.nodes, Ailment::kBroken, &ViewedNode::ailment) > 0;
  std::vector<Claim> claims_;       // What the leader has reported for each of view_.ranges, in the same order.
  size_t most_wanted_ = 0;          // The highest replication factor among the ranges in `never_made_`.
  size_t never_made_ = 0;           // ranges with fewer replicas than wanted
  size_t stranded_ = 0;             // The number of ranges with too few reachable replicas for a membership change.
  size_t served_by_stand_ins_ = 0;  // The number of ranges that serve only because their quorum is sloppy.
  bool are_reads_at_risk_ = false;  // One more failure can stop the reads of some range, and not only its writes.
  bool system_leaderless_ = false;
  // Some replication factor exceeds the number of nodes, either in a cluster that is small by choice or in another.
  bool is_small_by_choice_ = false, lacks_nodes_ = false;
  // Some range that counts as leaderless is eventually consistent, and really lacks a quorum.
  bool lacks_quorum_ = false;
  std::map<NodeId, size_t> halted_;  // the number of halted replicas on each node that has any
  size_t most_copies_ = 0;           // The highest number of replicas that a range with user data has and keeps.
  HealthSummary out_;
};

}  // namespace

const HealthView::Node* HealthView::find_node(NodeId id) const {
  const auto found = std::ranges::find(nodes, id, &Node::id);
  return found == nodes.end() ? nullptr : &*found;
}

std::string HealthView::describe_node(NodeId id) const {
  const Node* node = find_node(id);
  return node == nullptr ? fmt::format("node {}", id.value) : fmt::format("node {} ({})", id.value, node->address);
}

std::string HealthView::describe_nodes(const std::vector<NodeId>& ids) const {
  std::string text;
  for (size_t i = 0; i < ids.size() && i < kNamesMax; ++i) {
    const bool last = i + 1 == ids.size();
    text += (i == 0 ? "" : last ? " and " : ", ") + describe_node(ids[i]);
  }
  if (ids.size() > kNamesMax) text += fmt::format(" and {} more", ids.size() - kNamesMax);
  return text;
}

HealthSummary summarize_cluster_health(const HealthView& view) { return Summary(view).take(); }

}  // namespace cairn::server
