#include "test/sim/crossing/crossing.h"

#include <fmt/format.h>

#include "test/sim/crossing/revocation.h"
#include "test/sim/crossing/trial.h"

namespace cairn::sim::crossing {
namespace {

// Commands that are under way when their own keyspace is deleted are answered all the same.
void delete_under_commands(Stage& stage) {
  const auto client = stage.connect(stage.number());
  std::vector<Words> commands;
  for (const Command& command : stage.commands().fill("hash", stage.commands().key("hash1"), true))
    commands.insert(commands.end(), 10, command.words());
  commands.push_back({"BLPOP", stage.commands().key("never"), "0"});
  const server::KeyspaceRecord record = stage.subject().directory().keyspace(stage.keyspace());
  stage.subject().ask({.kind = server::Request::Kind::kDeleteKeyspace, .text = record.encode()});
  if (const Reply last = client->ask_all(commands).back(); !last.error())
    throw Violation("BLPOP in a deleted keyspace answers " + to_text(last));
  stage.subject().settle();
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
    for (const TrialPlan& planned : plan.trials) {
      choices = planned.choices;
      if (verbose) fmt::print("trial: {}\n", choices.text());
      Trial trial(stage, planned, coverage);
      trial.run();
      report.operations += trial.commands();
      ++report.faults[fmt::format("({})", trial.choices().name(kMeanwhile))];
    }
    stage.subject().run_for(200 * kMillisecond);  // leaders delete the rows that commands have left unfinished
    stage.subject().settle();
    stage.subject().audit_rows();
    if (stage.restricted()) revoke_under_faults(stage);
    if (!is_default(stage.keyspace())) delete_under_commands(stage);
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
