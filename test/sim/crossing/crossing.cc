#include "test/sim/crossing/crossing.h"

#include <fmt/format.h>

#include "test/sim/crossing/deleted_keyspace.h"
#include "test/sim/crossing/followed_clients.h"
#include "test/sim/crossing/planned_reshapes.h"
#include "test/sim/crossing/revocation.h"
#include "test/sim/crossing/rival_clients.h"
#include "test/sim/crossing/tiny_limit.h"
#include "test/sim/crossing/trial.h"

namespace cairn::sim::crossing {

LifeReport run_life(const LifePlan& plan, bool verbose, Coverage& coverage) {
  LifeReport report;
  report.seed = plan.seed;
  coverage.begin_life(plan.seed);
  Choices choices = plan.choices;
  Stage stage(plan.stage_seed, choices, verbose);
  try {
    stage.open();
    for (const TrialPlan& planned : plan.trials) {
      choices = planned.choices;
      if (verbose) fmt::print("trial: {}\n", choices.text());
      stage.begin_trial();
      stage.keep_sole_range();
      Trial trial(stage, planned, coverage);
      trial.run(plan.seed % 2 == 1);
      if (trial.had_feed()) ++report.faults["(trials with a feed)"];
      report.operations += trial.commands();
      ++report.faults[fmt::format("({})", trial.choices().name(kMeanwhile))];
    }
    if (!stage.convergent()) meet_rival_clients(stage);
    if (choices.is(kProtocol, "raft") && choices.is(kSharding, "hash")) {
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
