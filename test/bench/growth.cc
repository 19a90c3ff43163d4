// cairn-bench growth: every command at two sizes, beside the cost that its table declares. It counts steps, so each run
// prints the same. Each command runs in a forked copy of the node, and so finds the keys as they were made.
#include <fmt/format.h>
#include <fmt/ranges.h>
#include <sys/wait.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <charconv>
#include <map>
#include <set>
#include <stdexcept>

#include "server/commands/keys.h"
#include "test/bench/commands.h"
#include "test/bench/growth_keys.h"

namespace cairn::bench {
namespace {
using server::CommandSpec;
using server::Cost;

constexpr uint64_t kFactor = 10;
constexpr uint64_t kDrawsAForm = 12;
constexpr size_t kRunsOfRandomPicks = 15;
constexpr size_t kTextBytes = 110;
constexpr double kTolerance = 1.5;  // Trees get deeper.
// Less than this counts as this much: some pages of rows, a HyperLogLog, and a turn that spends its whole budget.
constexpr Spent kFloor{.rows = 2000, .written = 32768, .turn = 4096};
constexpr uint64_t kRowsOfDeletion = 4;  // An item has up to two rows, and each has a tombstone.
constexpr uint64_t kFetchRounds = 2;     // A command that waits for the disk looks at its rows again.
// With these a command reads the whole value.
constexpr std::array<std::string_view, 2> kDigestOptions{" IFDEQ ", " IFDNE "};
constexpr std::array<std::string_view, 3> kStates{"in memory", "on disk", "behind deletions"};
constexpr size_t kBehindDeletions = 2;
constexpr std::array<std::string_view, 4> kCostNames{"words", "change", "value", "keyspace"};

struct GrowthOptions {
  uint64_t items = 10'000;
  uint64_t forms = 4;
  std::string only;     // names of commands, with commas between
  bool all = false;     // prints every probe
  bool across = false;  // It runs the commands with several keys as transactions across ranges.
};

struct Probe {
  const CommandSpec* spec = nullptr;
  GrowthKeys::Form form;
  std::string text;  // at the smaller size
};

// Behind deletions the command runs again: at once, and if that is still dear, after the node has rested.
struct Runs {
  Spent first, again;
};

bool read_growth_options(std::span<char*> arguments, GrowthOptions& options) {
  return std::ranges::all_of(arguments, [&](std::string_view argument) {
    const std::string_view value = argument.substr(argument.find('=') + 1);
    const auto number = [&](uint64_t& target, uint64_t least) {
      return std::from_chars(value.begin(), value.end(), target).ptr == value.end() && target >= least;
    };
    if (argument.starts_with("--items=")) return number(options.items, 100) && options.items <= 500'000;
    if (argument.starts_with("--forms=")) return number(options.forms, 1);
    if (argument.starts_with("--only=")) return !(options.only = fmt::format(",{},", value)).empty();
    if (argument == "--across") return options.across = true;
    return options.all = argument == "--all";
  });
}

Spent run_once(GrowthNode& node, GrowthKeys& keys, const Probe& probe) {
  const Words words = keys.draw(*probe.spec, probe.form);
  const bool changes = probe.spec->cost == Cost::kChange && words.size() > 1;
  const uint64_t before = changes ? keys.length_of(words[1]) : 0;
  Spent spent = node.measure(words);
  const uint64_t after = changes ? keys.length_of(words[1]) : 0;
  if (probe.spec->group == "string") spent.change = 0;  // Its number is a length.
  spent.change = std::max(spent.change, std::max(before, after) - std::min(before, after));
  return spent;
}

Runs run_forked(GrowthNode& node, GrowthKeys& keys, const Probe& probe, bool twice, uint64_t luck = 0) {
  std::array<int, 2> ends{};
  if (pipe(ends.data()) != 0) throw std::runtime_error("no pipe");
  Runs runs;
  const pid_t child = fork();
  if (child == 0) {
    node.skip_random_numbers(luck);
    runs.first = run_once(node, keys, probe);
    if (twice) runs.again = run_once(node, keys, probe);
    if (runs.again.rows > kFloor.rows && !probe.form.many) {
      node.rest();
      runs.again = run_once(node, keys, probe);
    }
    _exit(write(ends[1], &runs, sizeof runs) == sizeof runs ? 0 : 1);
  }
  close(ends[1]);
  const bool ran = child > 0 && read(ends[0], &runs, sizeof runs) == sizeof runs;
  close(ends[0]);
  if (child > 0) waitpid(child, nullptr, 0);
  if (!ran) throw std::runtime_error("no result from " + probe.text);
  return runs;
}

// The cost of a command that picks at random is a matter of luck too, so its median run counts.
Runs typical_runs(GrowthNode& node, GrowthKeys& keys, const Probe& probe, bool twice) {
  std::vector<Runs> all(probe.spec->name.contains("RAND") ? kRunsOfRandomPicks : 1);
  for (size_t luck = 0; luck < all.size(); ++luck) all[luck] = run_forked(node, keys, probe, twice, luck);
  std::ranges::sort(all, {}, [](const Runs& runs) { return runs.first.rows; });
  return all[all.size() / 2];
}

// Drawn arguments often do not fit each other. A form that the node refuses counts only where it takes none.
void add_probes(GrowthNode& node, GrowthKeys& keys, const CommandSpec& spec, GrowthKeys::Form form, uint64_t wanted,
                std::vector<Probe>& probes) {
  std::set<Words> known;
  const size_t start = probes.size();
  Probe probe;
  for (form.seed = 1; form.seed <= wanted * kDrawsAForm && probes.size() < start + wanted; ++form.seed) {
    const auto [words, is_new] = known.insert(keys.draw(spec, form));
    if (!is_new) continue;
    probe = {&spec, form, sim::to_text(*words).substr(0, kTextBytes)};
    if (!run_forked(node, keys, probe, false).first.refused) probes.push_back(probe);
  }
  if (probes.size() == start && form.type.empty() && !form.many) probes.push_back(probe);
}

bool may_have_several_keys(const CommandSpec& spec) {
  return spec.first_key != spec.last_key || spec.movable_keys.kind != server::MovableKeys::Kind::kNone;
}

std::vector<Probe> draw_probes(GrowthNode& node, GrowthKeys& keys, const GrowthOptions& options) {
  std::vector<Probe> probes;
  for (const CommandSpec& spec : server::command_table()) {
    if (!options.only.empty() && !options.only.contains(fmt::format(",{},", spec.name))) continue;
    if (options.across && !may_have_several_keys(spec)) continue;
    const auto subcommands = static_cast<uint64_t>(
        std::ranges::count(server::subcommand_table(), spec.name, &server::SubcommandSpec::container));
    const bool has_keys = server::key_positions(spec).any();
    const bool of_node = spec.place == server::CommandPlace::kConnection;
    add_probes(node, keys, spec, {}, of_node ? 1 + 2 * subcommands : options.forms * (1 + subcommands), probes);
    const uint64_t some = (options.forms + 3) / 4;
    if (has_keys && spec.arguments.contains("...")) add_probes(node, keys, spec, {.many = true}, some, probes);
    for (const std::string_view type : GrowthKeys::types()) {
      if (has_keys && spec.group == "generic") add_probes(node, keys, spec, {.type = type}, some, probes);
    }
  }
  return probes;
}

// The first call draws the probes.
std::array<std::vector<Runs>, kStates.size()> run_size(uint64_t items, const GrowthOptions& options,
                                                       std::vector<Probe>& probes) {
  GrowthNode node(options.across);
  GrowthKeys keys(node, items);
  node.rest();
  if (probes.empty()) probes = draw_probes(node, keys, options);
  std::array<std::vector<Runs>, kStates.size()> all;
  for (size_t state = 0; state < kStates.size(); ++state) {
    if (state == 1) {
      node.move_to_disk();
      node.restart();
    }
    if (state == kBehindDeletions) keys.delete_most();
    for (const Probe& probe : probes)
      all.at(state).push_back(typical_runs(node, keys, probe, state == kBehindDeletions));
  }
  return all;
}

double ratio(uint64_t large, uint64_t small, uint64_t floor = 1) {
  return static_cast<double>(std::max(large, floor)) / static_cast<double>(std::max(small, floor));
}

// The leader notes each key of these in a table of the loop.
bool registers_keys(const Probe& probe) {
  return probe.form.many &&
         ((probe.spec->flags & server::kBlocking) != 0 || probe.spec->session == server::SessionCommand::kWatch);
}

struct Verdicts {
  bool prints_all = false;
  double worst = 0;
  std::set<std::string_view> failed = {}, answered = {};

  // `values_grew`: by kFactor. The smaller run may pass `deleted` items, but may not write more for that.
  void judge(const Probe& probe, std::string_view state, const Spent& small, const Spent& large, bool values_grew,
             uint64_t deleted) {
    const bool digests = std::ranges::any_of(kDigestOptions, [&](auto option) { return probe.text.contains(option); });
    const Cost cost = digests ? Cost::kValue : probe.spec->cost;
    double declared = std::max(1.0, ratio(large.words, small.words));
    if (cost >= Cost::kChange) declared = std::max(declared, ratio(large.change, small.change));
    if (probe.form.many || (cost >= Cost::kValue && values_grew)) declared = std::max<double>(declared, kFactor);
    const uint64_t floor = kFloor.rows * (state == kStates[1] ? kFetchRounds : 1);
    const double rows = ratio(large.rows, small.rows, std::max(floor, kRowsOfDeletion * deleted));
    const double excess =
        std::max({rows / (deleted > 0 ? std::max<double>(declared, kFactor) : declared),
                  ratio(large.written, small.written, kFloor.written) / declared,
                  ratio(large.turn, small.turn, kFloor.turn) / (registers_keys(probe) ? kFactor : 1)});
    if (!small.refused) answered.insert(probe.spec->name);
    worst = std::max(worst, excess);
    if (excess > kTolerance) failed.insert(probe.spec->name);
    if (excess <= kTolerance && !prints_all) return;
    fmt::print("{:.2f}\t{}\t{}\trows {} {}\twritten {} {}\tturn {} {}\tus {} {}\t{}{}\n", excess,
               kCostNames.at(static_cast<size_t>(cost)), state, small.rows, large.rows, small.written, large.written,
               small.turn, large.turn, small.micros, large.micros, small.refused ? "refused: " : "", probe.text);
  }
};

int compare_sizes(const GrowthOptions& options) {
  std::vector<Probe> probes;
  const auto small = run_size(options.items, options, probes);
  if (probes.empty()) throw std::runtime_error("--only names no command; write the names in upper case");
  const auto large = run_size(options.items * kFactor, options, probes);
  Verdicts verdicts{options.all};
  std::set<std::string_view> commands, only_refused;
  for (size_t i = 0; i < probes.size(); ++i) {
    commands.insert(probes[i].spec->name);
    for (size_t state = 0; state < kStates.size(); ++state) {
      const Runs &a = small.at(state)[i], &b = large.at(state)[i];
      const bool deleted = state == kBehindDeletions;
      verdicts.judge(probes[i], kStates.at(state), a.first, b.first, !deleted, deleted ? options.items : 0);
      if (deleted) verdicts.judge(probes[i], "once more", a.again, b.again, false, 0);
    }
  }
  std::ranges::set_difference(commands, verdicts.answered, std::inserter(only_refused, only_refused.end()));
  fmt::print("refused in every form: {}\nabove {} times their declared growth: {}\n", fmt::join(only_refused, " "),
             kTolerance, verdicts.failed.empty() ? "none" : fmt::to_string(fmt::join(verdicts.failed, " ")));
  fmt::print("{} commands in {} forms, at {} and {} items; the worst grows {:.2f} times as much as declared\n",
             commands.size(), probes.size(), options.items, options.items * kFactor, verdicts.worst);
  return verdicts.failed.empty() ? 0 : 1;
}
}  // namespace

int run_growth(int argc, char** argv) {
  GrowthOptions options;
  if (!read_growth_options({argv, static_cast<size_t>(argc)}, options)) return kUsage;
  try {
    return compare_sizes(options);
  } catch (const std::runtime_error& error) {
    fmt::print(stderr, "cairn-bench growth: {}\n", error.what());
    return 1;
  }
}

}  // namespace cairn::bench
