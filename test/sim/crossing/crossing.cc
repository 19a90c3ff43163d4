#include "test/sim/crossing/crossing.h"

#include <fmt/format.h>

#include <algorithm>

#include "test/sim/crossing/revocation.h"
#include "test/sim/crossing/trial.h"

namespace cairn::sim::crossing {
namespace {

void shuffle(Trial::Specs& specs, Random& random) {
  for (size_t i = specs.size(); i > 1; --i) std::swap(specs[i - 1], specs[random.below(i)]);
}

// Deals every command of the table once. Commands of a family stay together, so that they meet on the same keys.
class Deck {
 public:
  explicit Deck(Random& random) : random_(random) {
    for (const server::CommandSpec& spec : server::command_table())
      (Command({std::string(spec.name)}).of_node() ? of_node_ : on_keys_).push_back(&spec);
    shuffle(of_node_, random);
    shuffle(on_keys_, random);
    const uint64_t salt = random.next();
    std::ranges::stable_sort(on_keys_, {}, [&](const server::CommandSpec* spec) { return hash64(spec->group, salt); });
    guests_ = on_keys_;
  }

  bool empty() const { return on_keys_.empty() && of_node_.empty(); }
  const server::CommandSpec* deal_of_node() {
    if (of_node_.empty()) return nullptr;
    const server::CommandSpec* spec = of_node_.back();
    of_node_.pop_back();
    return spec;
  }
  Trial::Specs deal(bool databases) {
    Trial::Specs hand;
    for (uint64_t left = random_.between(3, 7); left > 0 && !on_keys_.empty(); --left) {
      hand.push_back(on_keys_.back());
      on_keys_.pop_back();
    }
    add(hand, guests_[random_.below(guests_.size())]);
    if (databases && random_.chance(0.25)) add(hand, server::find_command(random_.chance(0.5) ? "FLUSHDB" : "SWAPDB"));
    if (random_.chance(0.1)) add(hand, server::find_command("PUBLISH"));
    return hand;
  }

 private:
  void add(Trial::Specs& hand, const server::CommandSpec* spec) {
    hand.insert(hand.begin() + static_cast<ptrdiff_t>(random_.below(hand.size() + 1)), spec);
  }

  Random& random_;
  Trial::Specs on_keys_, of_node_, guests_;
};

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

LifeReport run_life(uint64_t seed, bool verbose, Coverage& coverage) {
  LifeReport report;
  report.seed = seed;
  SeededRandom random(seed);
  Choices choices(space());
  choices.draw(kPlace, kMeanwhile, random);
  Stage stage(random.next(), choices, verbose);
  try {
    stage.open();
    for (Deck deck(random); !deck.empty();) {
      choices.draw(kMeanwhile, kCommand, random);
      if (verbose) fmt::print("trial: {}\n", choices.text());
      Trial trial(stage, choices, deck.deal(stage.has_databases()), deck.deal_of_node(), coverage);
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
