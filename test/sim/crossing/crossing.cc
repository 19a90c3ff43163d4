#include "test/sim/crossing/crossing.h"

#include <fmt/format.h>

#include "server/cluster/wire/frame_sender.h"
#include "test/sim/crossing/cluster_pause.h"
#include "test/sim/crossing/deleted_keyspace.h"
#include "test/sim/crossing/followed_clients.h"
#include "test/sim/crossing/planned_reshapes.h"
#include "test/sim/crossing/revocation.h"
#include "test/sim/crossing/rival_clients.h"
#include "test/sim/crossing/tiny_limit.h"
#include "test/sim/crossing/trial.h"

namespace cairn::sim::crossing {
namespace {
bool has_local_flush(std::string_view frame) {
  const auto kind = static_cast<server::FrameKind>(server::frame_kind(frame));
  if (kind == server::FrameKind::kCommandBundle) {
    bool found = false;
    server::for_each_bundled(frame, [&](std::string_view one) { found = found || has_local_flush(one); });
    return found;
  }
  const auto forward = kind == server::FrameKind::kForward ? server::ForwardFrame::decode(frame) : std::nullopt;
  return forward && forward->consistency == server::Consistency::kLocal && frame.contains("FLUSH");
}

// Right after a move, a flush at the level LOCAL may reach a node of another site, which has to hand it back. An aimed
// test expects this counter, so that it cannot pass without that situation.
void count_flushes_across_sites(Cluster& cluster, LifeReport& report) {
  cluster.network().on_data = [&cluster, &report](NodeId from, NodeId to, std::string_view frame) {
    if (!frame.contains("FLUSH") || !has_local_flush(frame)) return;
    const SimMachine *sender = cluster.machine_of(from), *receiver = cluster.machine_of(to);
    if (sender != nullptr && receiver != nullptr && sender->options().zone != receiver->options().zone)
      ++report.faults["(local flush in another site)"];
  };
}
}  // namespace

LifeReport run_life(const LifePlan& plan, bool verbose, Coverage& coverage) {
  LifeReport report;
  report.seed = plan.seed;
  coverage.begin_life(plan.seed);
  Choices choices = plan.choices;
  Stage stage(plan.stage_seed, choices, verbose);
  try {
    stage.open();
    if (choices.is(kProtocol, "sites")) count_flushes_across_sites(stage.subject(), report);
    for (const TrialPlan& planned : plan.trials) {
      choices = planned.choices;
      if (verbose) fmt::print("trial: {}\n", choices.text());
      stage.begin_trial();
      stage.arrange_ranges();
      Trial trial(stage, planned, coverage);
      trial.run(plan.seed % 2 == 1);
      if (trial.had_feed()) ++report.faults["(trials with a feed)"];
      report.operations += trial.commands();
      ++report.faults[fmt::format("({})", trial.choices().name(kMeanwhile))];
    }
    if (!stage.convergent()) meet_rival_clients(stage);
    if (!stage.convergent() && choices.is(kSharding, "hash")) {
      const PlannedReshapes done = let_the_planner_reshape(stage);
      report.faults["(the planner's split)"] += done.splits;
      report.faults["(the planner's merge)"] += done.merges;
    }
    // Such a life takes many simulated seconds, so only some have it.
    if (!stage.convergent() && plan.seed % 4 == 0 && let_leaders_follow(stage)) ++report.faults["(a leader follows)"];
    stage.subject().run_for(200 * kMillisecond);  // leaders delete the rows that commands have left unfinished
    stage.subject().settle();
    stage.subject().audit_rows();
    if (stage.restricted()) revoke_under_faults(stage);
    if (stage.restricted()) pause_while_a_node_is_down(stage);
    if (!stage.convergent() && !stage.has_retention()) live_under_tiny_limit(stage, plan.choices);
    if (!is_default(stage.keyspace())) delete_and_make_again(stage);
  } catch (const Violation& violation) {
    report.violations = {violation.what(), choices.text()};
  }
  const World& world = stage.subject().world();
  report.acknowledged = report.operations;
  report.trace_hash = world.hash();
  report.simulated = world.now();
  report.events = world.events();
  return report;
}

}  // namespace cairn::sim::crossing
