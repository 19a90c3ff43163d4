#include "server/cli/lab/bench/fault_bench.h"

#include <fmt/format.h>

#include <algorithm>
#include <deque>

#include "server/cli/lab/bench/bench_cluster.h"
#include "server/cli/lab/bench/fault_probes.h"
#include "server/cli/lab/rules/figure_table.h"

namespace cairn::server {
namespace {

enum class BenchFault : uint8_t { kKill, kCut };

// The phases before and during a fault each have a minimum duration and a minimum number of writes. So on a slow
// machine they take longer, and still collect enough writes.
constexpr Duration kBeforeFault = 600 * kMillisecond;  // a node votes for nobody in its first 400 ms
// This is long enough for the connections over a cut link to be closed.
constexpr Duration kFaultLasts = 1500 * kMillisecond;
constexpr uint64_t kWritesBeforeFault = 3, kWritesDuringFault = 10;

// Runs one fault, from the first write before it to the check for lost writes after it.
class FaultRound {
 public:
  FaultRound(BenchCluster& cluster, const BenchPlan& plan, BenchFault fault, unsigned number)
      : cluster_(cluster), rig_(cluster.rig()), plan_(plan), fault_(fault), number_(number) {}

  Result<void> run() {
    CAIRN_TRY_VOID(connect());
    const Instant began = rig_.now();
    for (FaultProbes& clients : witnesses_) clients.start_probe_writers();
    CAIRN_TRY_VOID(run_cluster_for(kBeforeFault));
    CAIRN_TRY_VOID(wait_for_writes(FaultSide::kStruck, began, kWritesBeforeFault, "before the fault"));
    CAIRN_TRY_VOID(wait_for_writes(FaultSide::kSpared, began, kWritesBeforeFault, "before the fault"));
    CAIRN_TRY_VOID(inject_fault());
    for (FaultProbes& clients : witnesses_) clients.add_writer();
    CAIRN_TRY_VOID(run_cluster_for(kFaultLasts));
    CAIRN_TRY_VOID(wait_for_writes(FaultSide::kSpared, struck_at_, kWritesDuringFault, "after the fault"));
    for (FaultProbes& clients : witnesses_) clients.stop();
    ended_at_ = rig_.now();
    if (fault_ == BenchFault::kKill) CAIRN_TRY_VOID(rig_.apply_node_process_action(NodeSwitch::kStart, node(0).number));
    CAIRN_TRY_VOID(cluster_.heal_links_and_wait());
    CAIRN_TRY_VOID(wait_for_replies("the last replies"));
    for (FaultProbes& clients : witnesses_) clients.verify_acknowledged_writes();
    return wait_for_replies("a read of all replicas");
  }

  // `keyspace` is an index into the plan's keyspaces.
  HistoryCounts counts(size_t keyspace) const {
    return witnesses_[keyspace].history().count_operations_and_anomalies();
  }
  TakenWrites acknowledged_between(size_t keyspace, FaultSide side) const {
    return witnesses_[keyspace].history().count_writes_acked_between(side, struck_at_, ended_at_);
  }

 private:
  // Each kill hits the next node. A network partition always isolates the first site, which has two nodes.
  const RigNode& node(unsigned distance) const {
    return rig_.nodes()[((fault_ == BenchFault::kKill ? number_ : 0) + distance) % rig_.nodes().size()];
  }

  Result<void> connect() {
    for (const BenchKeyspace& keyspace : plan_.keyspaces) {
      CAIRN_TRY(const BenchRange range, cluster_.find_multi_site_range_owned_by(keyspace.name, node(0)));
      witnesses_.emplace_back(
          rig_, FaultProbes::Places{.struck = &node(0),
                                    .spared = &node(1),
                                    .keyspace = cluster_.database_number_of(keyspace.name),
                                    .prefix = fmt::format("{}{}:", find_hash_tag_in_range(range), number_)});
    }
    return wait_for([this] { return std::ranges::none_of(witnesses_, &FaultProbes::is_any_probe_connecting); },
                    "connections");
  }

  Result<void> inject_fault() {
    CAIRN_TRY_VOID(fault_ == BenchFault::kKill
                       ? rig_.apply_node_process_action(NodeSwitch::kKill, node(0).number)
                       : rig_.apply_link_fault_change({.kind = LinkChange::Kind::kPart, .a = node(0).place.site}));
    struck_at_ = rig_.now();
    return {};
  }

  Result<void> run_cluster_for(Duration time) {
    if (rig_.run_for(time)) return {};
    return Error{ErrorCode::kUnavailable, "interrupted"};
  }

  Result<void> wait_for(const std::function<bool()>& condition, std::string_view what) {
    std::string failure;
    const auto is_over = [&] {
      for (const FaultProbes& clients : witnesses_) {
        if (failure.empty()) failure = clients.spared_node_connection_error();
      }
      return !failure.empty() || condition();
    };
    CAIRN_TRY_VOID(cluster_.wait_for(is_over, what));
    if (failure.empty()) return {};
    return Error{ErrorCode::kUnavailable, fmt::format("a client of node {}: {}", node(1).number, failure)};
  }

  Result<void> wait_for_writes(FaultSide side, Instant since, uint64_t count, std::string_view when) {
    for (size_t i = 0; i < witnesses_.size(); ++i) {
      if (plan_.keyspaces[i].needs_all && struck_at_ != kNever) continue;
      CAIRN_TRY_VOID(wait_for(
          [&] { return witnesses_[i].history().count_writes_acked_between(side, since, kNever).count >= count; },
          fmt::format("writes to {} {}", plan_.keyspaces[i].name, when)));
    }
    return {};
  }

  Result<void> wait_for_replies(std::string_view what) {
    return wait_for([this] { return std::ranges::none_of(witnesses_, &FaultProbes::busy); }, what);
  }

  BenchCluster& cluster_;
  LabCluster& rig_;
  const BenchPlan& plan_;
  BenchFault fault_;
  unsigned number_;
  std::deque<FaultProbes> witnesses_;  // in the order of the plan
  Instant struck_at_ = kNever, ended_at_ = kNever;
};

Result<void> measure_faults(const BenchPlan& plan, BenchFault fault, BenchScores& scores) {
  const bool cuts = fault == BenchFault::kCut;
  const std::string prefix = cuts ? "cut_" : "";
  std::map<std::string_view, std::vector<double>> first_writes;
  for (unsigned number = 0; number < plan.faults; ++number) {
    // Each fault gets a new cluster, because a cluster remembers faults. A node that was cut off twice leads no range
    // for a time that doubles with each further cut, and a restarted node takes its ranges back during the next round.
    BenchCluster cluster;
    CAIRN_TRY_VOID(
        cluster.start({.nodes = cuts ? 4U : 3U, .cuts = cuts, .delay_ms = plan.delay_ms, .keyspaces = plan.keyspaces}));
    FaultRound round(cluster, plan, fault, number);
    CAIRN_TRY_VOID(round.run());
    for (size_t i = 0; i < plan.keyspaces.size(); ++i) {
      const std::string_view name = plan.keyspaces[i].name;
      const auto add = [&](const char* field, uint64_t count) {
        scores[name][prefix + field] += static_cast<double>(count);
      };
      const HistoryCounts counts = round.counts(i);
      add("writes", counts.writes);
      add("lost", counts.lost);
      add("reads", counts.reads);
      add("stale", counts.stale);
      if (cuts) add("off_writes", round.acknowledged_between(i, FaultSide::kStruck).count);
      if (const auto first = round.acknowledged_between(i, FaultSide::kSpared).first_after)
        first_writes[name].push_back(in_ms(*first));
    }
  }
  for (const auto& [name, times] : first_writes) scores[name][prefix + "first_write_ms"] = quantile_of(times, 0.5);
  return {};
}

}  // namespace

Result<void> measure_impact_of_node_kills(const BenchPlan& plan, BenchScores& scores) {
  return measure_faults(plan, BenchFault::kKill, scores);
}

Result<void> measure_network_partitions(const BenchPlan& plan, BenchScores& scores) {
  return measure_faults(plan, BenchFault::kCut, scores);
}

}  // namespace cairn::server
