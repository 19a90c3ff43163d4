// cairn-sim and cairn-sim-zoo: lives of clusters under seeds.
#include <sys/resource.h>
#include <sys/wait.h>
#include <unistd.h>

#include <algorithm>
#include <chrono>
#include <cstdio>
#include <cstdlib>
#include <cstring>
#include <optional>
#include <ranges>
#include <string>

#include "base/plant.h"
#include "test/sim/backups/life.h"
#include "test/sim/crossing/crossing.h"
#include "test/sim/directed/directed.h"
#include "test/sim/life.h"
#include "test/sim/links/life.h"
#include "test/sim/modes.h"
#include "test/sim/plants.h"
#include "test/sim/sizes/sizes.h"
#include "test/sim/stays/life.h"
#include "test/sim/steady/life.h"
#include "test/sim/traces/traces.h"
#include "test/sim/zones/life.h"

using namespace cairn;

namespace {

struct Arguments {
  uint64_t first = 1, last = 1;
  unsigned jobs = 1;
  double budget_s = 0;  // 0 = none
  bool trace_hash = false;
  bool each_pair = false;
  std::string plant;
  std::vector<std::string> expected;  // These counters of the summary must not be zero.
  sim::LifeOptions life;
  sim::sizes::Options sizes;
};

int usage(const char* name) {
  std::string modes;
  for (const std::string_view mode : sim::mode_names()) modes.append(modes.empty() ? "" : "|").append(mode);
  std::fprintf(stderr,
               "%s --seeds A..B [--jobs N] [--budget 10m] [--mode %s] "
               "[--only DIMENSION=VALUE]... [--expect COUNTER]... [--fault list|NAME[,NAME]] [--resting] [--pairs] "
               "[--scenario list|NAME] [--trace-hash] [--verbose]%s\n"
               "%s --sizes NODES,... [--ranges-per-node N] [--all-to-all] [--seeds A] [--verbose]\n",
               name, modes.c_str(), sim::kHasPlants ? " [--plant list|NAME]" : "", name);
  return 2;
}

bool parse(int argc, char** argv, Arguments& a) {
  for (int i = 1; i < argc; ++i) {
    const std::string arg = argv[i];
    const char* value = i + 1 < argc ? argv[i + 1] : nullptr;
    if (arg == "--trace-hash") {
      a.trace_hash = true;
    } else if (arg == "--pairs") {
      a.each_pair = true;
    } else if (arg == "--verbose") {
      a.life.verbose = true;
    } else if (arg == "--resting") {
      a.life.resting = true;
    } else if (arg == "--all-to-all") {
      a.sizes.all_to_all = true;
    } else if (value == nullptr) {
      return false;
    } else if (arg == "--sizes") {
      a.sizes.nodes = sim::sizes::parse_sizes(value);
      if (a.sizes.nodes.empty()) return false;
      ++i;
    } else if (arg == "--ranges-per-node") {
      a.sizes.ranges_per_node = static_cast<uint32_t>(std::max(1, std::atoi(value)));
      ++i;
    } else if (arg == "--seeds") {
      const char* dots = std::strstr(value, "..");
      a.first = std::strtoull(value, nullptr, 10);
      a.last = dots != nullptr ? std::strtoull(dots + 2, nullptr, 10) : a.first;
      ++i;
    } else if (arg == "--jobs") {
      a.jobs = static_cast<unsigned>(std::max(1, std::atoi(value)));
      ++i;
    } else if (arg == "--budget") {
      char* end = nullptr;
      a.budget_s = std::strtod(value, &end) * (*end == 'm' ? 60 : *end == 'h' ? 3600 : 1);
      ++i;
    } else if (arg == "--mode") {
      a.life.mode = value;
      ++i;
    } else if (arg == "--fault") {
      a.life.fault = value;
      ++i;
    } else if (arg == "--scenario") {
      a.life.scenario = value;
      ++i;
    } else if (arg == "--only") {
      a.life.aim.add(value);
      ++i;
    } else if (arg == "--expect") {
      a.expected.push_back(sim::as_argument(value));
      ++i;
    } else if (arg == "--plant" && sim::kHasPlants) {
      a.plant = value;
      ++i;
    } else {
      return false;
    }
  }
  const std::string& mode = a.life.mode;
  if (std::ranges::count(sim::mode_names(), mode) == 0) return false;
  if ((a.life.resting || !a.life.fault.empty()) && !sim::has_nemesis(mode) && mode != "stays") return false;
  if (!a.life.scenario.empty() && a.life.scenario != "list" && mode != "directed") return false;
  if (!a.sizes.nodes.empty() && !(a.life.aim.empty() && a.expected.empty())) return false;
  return a.sizes.nodes.empty() ? a.first <= a.last && !a.sizes.all_to_all : a.first == a.last;
}

double now_s() { return std::chrono::duration<double>(std::chrono::steady_clock::now().time_since_epoch()).count(); }

struct Totals {
  uint64_t seeds = 0, violations = 0, operations = 0, acknowledged = 0, events = 0;
  double simulated_s = 0;
  std::map<std::string, uint64_t> faults;
};

void print_violation(const char* name, const sim::LifeReport& report, const Arguments& a, FILE* out,
                     const char* verdict = "violation") {
  std::fprintf(out, "%s seed=%llu\n", verdict, static_cast<unsigned long long>(report.seed));
  for (const std::string& text : report.violations) std::fprintf(out, "  %s\n", text.c_str());
  std::fprintf(out, "  replay: %s --seeds %llu..%llu --mode %s%s%s%s%s%s%s --verbose%s%s\n", name,
               static_cast<unsigned long long>(report.seed), static_cast<unsigned long long>(report.seed),
               a.life.mode.c_str(), a.life.fault.empty() ? "" : " --fault ", a.life.fault.c_str(),
               a.life.scenario.empty() ? "" : " --scenario ", a.life.scenario.c_str(), a.life.aim.flags().c_str(),
               a.life.resting ? " --resting" : "", a.plant.empty() ? "" : " --plant ", a.plant.c_str());
  std::fflush(out);
}

// The seed alone decides which faults a run attempts, so no change of the node can take a kind away. Each kind is part
// of about a third of these runs.
constexpr uint64_t kRunsForAllFaults = 100;
// Of a life that has reported its violations. Sanitizers end a process with 1 or 66.
constexpr int kViolationExit = 10;
// Ends a loop that spins without a look at its clock.
constexpr rlimit kSecondsOfLife{120, 120};

// One worker process: its share of the seeds, results as lines on `out`.
void work(const char* name, const Arguments& a, unsigned worker, double deadline, FILE* out,
          sim::crossing::Coverage* crossing) {
  sim::crossing::Schedule schedule(sim::crossing::space(), a.life.aim);
  for (uint64_t seed = a.first + worker; seed <= a.last; seed += a.jobs) {
    if (deadline > 0 && now_s() > deadline) break;
    const auto plan = crossing != nullptr ? std::optional(schedule.plan(seed)) : std::nullopt;
    // A process of its own: an assertion that fails costs this seed only, and the memory of a life goes with it.
    const pid_t child = fork();
    if (child != 0) {
      int status = 0;
      waitpid(child, &status, 0);
      const bool has_violation = WIFEXITED(status) && WEXITSTATUS(status) == kViolationExit;
      if (status != 0 && !has_violation) {
        sim::LifeReport report;
        report.seed = seed;
        report.violations.push_back("an assertion or a sanitizer ended it (wait status " + std::to_string(status) +
                                    ")");
        // A crash does not show that a check can see the injected bug, so the search continues.
        print_violation(name, report, a, out, a.plant.empty() ? "violation" : "crash");
        std::fprintf(out, "end %llu 0 0 0 0 1\n", static_cast<unsigned long long>(seed));
        std::fflush(out);
      }
      if (!a.plant.empty() && has_violation) break;
      continue;
    }
    setrlimit(RLIMIT_CPU, &kSecondsOfLife);
    const sim::LifeReport report = plan ? sim::crossing::run_life(*plan, a.life.verbose, *crossing)
                                   : a.life.mode == "directed" ? sim::directed::run_life(seed, a.life)
                                   : a.life.mode == "traces"   ? sim::traces::run_life(seed, a.life.verbose)
                                   : a.life.mode == "backups"  ? sim::backups::run_life(seed, a.life.verbose)
                                   : a.life.mode == "links"    ? sim::links::run_life(seed, a.life)
                                   : a.life.mode == "zones"    ? sim::zones::run_life(seed, a.life)
                                   : a.life.mode == "steady"   ? sim::steady::run_life(seed, a.life)
                                   : a.life.mode == "stays"    ? sim::stays::run_life(seed, a.life)
                                                               : sim::run_life(seed, a.life);
    if (!report.violations.empty()) print_violation(name, report, a, out);
    if (a.trace_hash) {
      std::fprintf(out, "hash seed=%llu hash=%016llx\n", static_cast<unsigned long long>(seed),
                   static_cast<unsigned long long>(report.trace_hash));
    }
    std::fprintf(out, "end %llu %llu %llu %llu %.3f %d\n", static_cast<unsigned long long>(seed),
                 static_cast<unsigned long long>(report.operations),
                 static_cast<unsigned long long>(report.acknowledged), static_cast<unsigned long long>(report.events),
                 static_cast<double>(report.simulated) * 1e-9, report.violations.empty() ? 0 : 1);
    for (const auto& [kind, count] : report.faults) {
      std::fprintf(out, "fault %llu %s\n", static_cast<unsigned long long>(count), kind.c_str());
    }
    std::fflush(out);
    std::fflush(stdout);
    _exit(report.violations.empty() ? 0 : kViolationExit);
  }
}

// Runs the seeds of `a` in worker processes, and adds their results to `totals`.
void run_seeds(const char* name, const Arguments& a, double deadline, sim::crossing::Coverage* coverage,
               Totals& totals) {
  // All workers write to one pipe, a whole line at a time. With a pipe each, those that are read later would stand
  // still.
  int ends[2];
  if (pipe(ends) != 0) std::abort();
  std::vector<pid_t> workers;
  for (unsigned w = 0; w < a.jobs; ++w) {
    std::fflush(stdout);
    const pid_t pid = fork();
    if (pid == 0) {
      close(ends[0]);
      FILE* out = fdopen(ends[1], "w");
      std::setvbuf(out, nullptr, _IOLBF, 0);
      work(name, a, w, deadline, out, coverage);
      std::fclose(out);
      _exit(0);
    }
    workers.push_back(pid);
  }
  close(ends[1]);
  FILE* in = fdopen(ends[0], "r");
  char line[4096];
  while (std::fgets(line, sizeof line, in) != nullptr) {
    unsigned long long seed = 0, ops = 0, acked = 0, events = 0, count = 0;
    double simulated = 0;
    int bad = 0, at = 0;
    if (std::sscanf(line, "end %llu %llu %llu %llu %lf %d", &seed, &ops, &acked, &events, &simulated, &bad) == 6) {
      ++totals.seeds;
      totals.operations += ops;
      totals.acknowledged += acked;
      totals.events += events;
      totals.simulated_s += simulated;
      totals.violations += static_cast<uint64_t>(bad);
    } else if (std::sscanf(line, "fault %llu %n", &count, &at) == 1 && at > 0) {
      std::string kind = line + at;
      if (!kind.empty() && kind.back() == '\n') kind.pop_back();
      totals.faults[kind] += count;
    } else if (std::strncmp(line, "hash ", 5) == 0) {
      std::fputs(line + 5, stdout);
    } else {
      std::fputs(line, stdout);
    }
  }
  std::fclose(in);
  for (const pid_t pid : workers) {
    int status = 0;
    waitpid(pid, &status, 0);
    if (status != 0) ++totals.violations;
  }
}

// Whether a trial gives a verdict depends on the timing of the nodes, so any change of the node may leave a few planned
// pairs without one. Each of those gets runs in which all trials have the pair.
void aim_at_missing_pairs(const char* name, Arguments a, sim::crossing::Coverage& coverage, Totals& totals) {
  constexpr size_t kMissingPairsMax = 60;  // More of them mean that the schedule does not plan them.
  constexpr uint64_t kRunsForPair = 3;
  for (uint64_t seed = 1; seed <= kRunsForPair; ++seed) {
    const std::vector<sim::Aim> aims = coverage.missing_pairs();
    if (aims.size() > kMissingPairsMax) return;
    for (const sim::Aim& aim : aims) {
      if (std::ranges::count(coverage.missing_pairs(), aim.flags(), &sim::Aim::flags) == 0) continue;
      if (!sim::crossing::Schedule(sim::crossing::space(), aim).is_possible()) continue;
      std::printf("a pair has no verdict yet; running seed %llu with%s\n", static_cast<unsigned long long>(seed),
                  aim.flags().c_str());
      a.first = a.last = seed;
      a.life.aim = aim;
      run_seeds(name, a, 0, &coverage, totals);
    }
  }
}

// Returns the names that --fault takes in this mode, one a line, or nothing if the given ones are among them.
std::string check_faults(const sim::LifeOptions& life) {
  if (life.mode == "stays") return sim::stays::is_fault_name(life.fault) ? "" : sim::stays::fault_names() + "\n";
  std::string names;
  for (const std::string& kind : sim::fault_kinds()) names += sim::fault_argument(kind) + "\n";
  for (const auto fault : std::views::split(life.fault, ',')) {
    if (!("\n" + names).contains("\n" + std::string(fault.begin(), fault.end()) + "\n")) return names;
  }
  return {};
}

std::string check_aim(const sim::LifeOptions& life) {
  std::string error = life.aim.check(sim::dimensions_of(life.mode));
  if (error.empty() && life.mode == "crossing" &&
      !sim::crossing::Schedule(sim::crossing::space(), life.aim).is_possible())
    return "these values exclude each other; --pairs prints the reason for each excluded pair";
  return error;
}

}  // namespace

int main(int argc, char** argv) {
  Arguments a;
  if (!parse(argc, argv, a)) return usage(argv[0]);
  if (a.plant == "list") {
    for (std::string_view name : sim::plants()) std::printf("%.*s\n", static_cast<int>(name.size()), name.data());
    return 0;
  }
  if (!a.plant.empty() && !sim::set_plant(a.plant)) {
    std::fprintf(stderr, "no planted bug of that name; see --plant list\n");
    return 2;
  }
  if (const std::string names = a.life.fault.empty() ? "" : check_faults(a.life); !names.empty()) {
    if (a.life.fault != "list") std::fprintf(stderr, "--fault %s: this mode has these faults:\n", a.life.fault.c_str());
    std::fputs(names.c_str(), stdout);
    return a.life.fault == "list" ? 0 : 2;
  }
  if (const std::string error = check_aim(a.life); !error.empty()) {
    std::fprintf(stderr, "--only: %s\n", error.c_str());
    return 2;
  }
  if (a.life.scenario == "list") {
    for (std::string_view name : sim::directed::scenario_names()) std::puts(std::string(name).c_str());
    return 0;
  }
  if (!a.life.scenario.empty() && std::ranges::count(sim::directed::scenario_names(), a.life.scenario) == 0) {
    std::fprintf(stderr, "there is no scenario named '%s'; see --scenario list\n", a.life.scenario.c_str());
    return 2;
  }
  if (!a.sizes.nodes.empty()) return sim::sizes::run(a.first, a.sizes, a.life.verbose);
  std::optional<sim::crossing::Coverage> coverage;
  if (a.life.mode == "crossing") coverage.emplace(sim::crossing::space());
  const double started = now_s();
  const double deadline = a.budget_s > 0 ? started + a.budget_s : 0;
  Totals totals;
  run_seeds(argv[0], a, deadline, coverage ? &*coverage : nullptr, totals);
  const bool is_unaimed = a.plant.empty() && a.life.aim.empty() && a.life.fault.empty();
  const bool covers = is_unaimed && sim::crossing::must_cover_all(a.first, totals.seeds);
  if (coverage && covers) aim_at_missing_pairs(argv[0], a, *coverage, totals);
  std::printf("simulated %.0f s, %llu events, %llu operations (%llu answered)\n", totals.simulated_s,
              static_cast<unsigned long long>(totals.events), static_cast<unsigned long long>(totals.operations),
              static_cast<unsigned long long>(totals.acknowledged));
  for (const auto& [kind, count] : totals.faults) {
    std::printf("fault %-28s %llu\n", kind.c_str(), static_cast<unsigned long long>(count));
  }
  if (a.life.mode == "mix" && is_unaimed && totals.seeds >= kRunsForAllFaults) {
    for (const std::string& kind : sim::fault_kinds()) {
      if (totals.faults[kind] == 0) {
        ++totals.violations;
        std::printf("violation: fault kind '%s' never fired\n", kind.c_str());
      }
    }
  }
  for (const std::string& expected : a.expected) {
    const auto is_met = [&](const auto& counter) {
      return sim::as_argument(counter.first) == expected && counter.second != 0;
    };
    if (std::ranges::any_of(totals.faults, is_met)) continue;
    ++totals.violations;
    std::printf("violation: no run has reached the situation %s\n", expected.c_str());
  }
  for (const auto& [kind, count] : totals.faults) {
    if (!coverage || !covers || count != 0) continue;
    ++totals.violations;
    std::printf("violation: the event %s has never taken place\n", kind.c_str());
  }
  if (coverage) coverage->print_give_ups(stdout);
  if (coverage && (covers || a.each_pair) && coverage->print_pairs(stdout, a.each_pair) != 0 && covers) {
    ++totals.violations;
    std::printf("violation: some pairs of values have no verdict\n");
  }
  const double minutes = (now_s() - started) / 60;
  std::printf("seeds=%llu violations=%llu seeds_per_min=%.0f\n", static_cast<unsigned long long>(totals.seeds),
              static_cast<unsigned long long>(totals.violations), static_cast<double>(totals.seeds) / minutes);
  return totals.violations == 0 ? 0 : 1;
}
