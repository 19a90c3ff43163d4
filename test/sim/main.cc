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
#include <string>

#include "base/plant.h"
#include "test/sim/backups/life.h"
#include "test/sim/crossing/crossing.h"
#include "test/sim/directed/directed.h"
#include "test/sim/life.h"
#include "test/sim/plants.h"
#include "test/sim/sizes/sizes.h"
#include "test/sim/stays/life.h"
#include "test/sim/steady/life.h"
#include "test/sim/traces/traces.h"

using namespace cairn;

namespace {

struct Arguments {
  uint64_t first = 1, last = 1;
  unsigned jobs = 1;
  double budget_s = 0;  // 0 = none
  bool trace_hash = false;
  bool each_pair = false;
  std::string plant;
  sim::LifeOptions life;
  sim::sizes::Options sizes;
};

int usage(const char* name) {
  std::fprintf(stderr,
               "%s --seeds A..B [--jobs N] [--budget 10m] [--mode mix|network|process|clock|disk|power|keyspaces|"
               "multipaxos|zab|durability|quorum|sites|series|transactions|one-slot|indexes|cuts|feed|crossing"
               "|addresses|directed|traces|backups|stays|steady] [--fault list|NAME[,NAME]] [--resting] [--pairs] "
               "[--scenario list|NAME] [--trace-hash] [--verbose]%s\n"
               "%s --sizes NODES,... [--ranges-per-node N] [--all-to-all] [--seeds A] [--verbose]\n",
               name, sim::kHasPlants ? " [--plant list|NAME]" : "", name);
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
    } else if (arg == "--plant" && sim::kHasPlants) {
      a.plant = value;
      ++i;
    } else {
      return false;
    }
  }
  const std::string& mode = a.life.mode;
  const bool has_own_cluster =
      mode == "crossing" || mode == "directed" || mode == "traces" || mode == "backups" || mode == "steady";
  if (a.life.resting && has_own_cluster) return false;
  if (!a.life.fault.empty() && mode != "stays") return false;
  if (!a.life.scenario.empty() && a.life.scenario != "list" && mode != "directed") return false;
  return a.sizes.nodes.empty() ? a.first <= a.last && !a.sizes.all_to_all : a.first == a.last;
}

double now_s() { return std::chrono::duration<double>(std::chrono::steady_clock::now().time_since_epoch()).count(); }

struct Totals {
  uint64_t seeds = 0, violations = 0, operations = 0, acknowledged = 0, events = 0;
  double simulated_s = 0;
  std::map<std::string, uint64_t> faults;
};

void print_violation(const char* name, const sim::LifeReport& report, const Arguments& a, FILE* out) {
  std::fprintf(out, "violation seed=%llu\n", static_cast<unsigned long long>(report.seed));
  for (const std::string& text : report.violations) std::fprintf(out, "  %s\n", text.c_str());
  std::fprintf(out, "  replay: %s --seeds %llu..%llu --mode %s%s%s%s%s%s --verbose%s%s\n", name,
               static_cast<unsigned long long>(report.seed), static_cast<unsigned long long>(report.seed),
               a.life.mode.c_str(), a.life.fault.empty() ? "" : " --fault ", a.life.fault.c_str(),
               a.life.scenario.empty() ? "" : " --scenario ", a.life.scenario.c_str(),
               a.life.resting ? " --resting" : "", a.plant.empty() ? "" : " --plant ", a.plant.c_str());
  std::fflush(out);
}

// Of a life that has reported its violations. Sanitizers end a process with 1 or 66.
constexpr int kViolationExit = 10;
// Ends a loop that spins without a look at its clock.
constexpr rlimit kSecondsOfLife{120, 120};

// One worker process: its share of the seeds, results as lines on `out`.
void work(const char* name, const Arguments& a, unsigned worker, double deadline, FILE* out,
          sim::crossing::Coverage* crossing) {
  sim::crossing::Schedule schedule(sim::crossing::space());
  for (uint64_t seed = a.first + worker; seed <= a.last; seed += a.jobs) {
    if (deadline > 0 && now_s() > deadline) break;
    const auto plan = crossing != nullptr ? std::optional(schedule.plan(seed)) : std::nullopt;
    // A process of its own: an assertion that fails costs this seed only, and the memory of a life goes with it.
    const pid_t child = fork();
    if (child != 0) {
      int status = 0;
      waitpid(child, &status, 0);
      if (status != 0 && !(WIFEXITED(status) && WEXITSTATUS(status) == kViolationExit)) {
        sim::LifeReport report;
        report.seed = seed;
        report.violations.push_back("an assertion or a sanitizer ended it (wait status " + std::to_string(status) +
                                    ")");
        print_violation(name, report, a, out);
        std::fprintf(out, "end %llu 0 0 0 0 1\n", static_cast<unsigned long long>(seed));
        std::fflush(out);
      }
      if (!a.plant.empty() && status != 0) break;
      continue;
    }
    setrlimit(RLIMIT_CPU, &kSecondsOfLife);
    const sim::LifeReport report = plan ? sim::crossing::run_life(*plan, a.life.verbose, *crossing)
                                   : a.life.mode == "directed" ? sim::directed::run_life(seed, a.life)
                                   : a.life.mode == "traces"   ? sim::traces::run_life(seed, a.life.verbose)
                                   : a.life.mode == "backups"  ? sim::backups::run_life(seed, a.life.verbose)
                                   : a.life.mode == "steady"   ? sim::steady::run_life(seed, a.life.verbose)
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
  if (!a.life.fault.empty() && !sim::stays::is_fault_name(a.life.fault)) {
    std::puts(sim::stays::fault_names().c_str());
    return a.life.fault == "list" ? 0 : 2;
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
  // All workers write to one pipe, a whole line at a time. With a pipe each, those that are read later would stand
  // still.
  int ends[2];
  if (pipe(ends) != 0) return 2;
  std::vector<pid_t> workers;
  for (unsigned w = 0; w < a.jobs; ++w) {
    std::fflush(stdout);
    const pid_t pid = fork();
    if (pid == 0) {
      close(ends[0]);
      FILE* out = fdopen(ends[1], "w");
      std::setvbuf(out, nullptr, _IOLBF, 0);
      work(argv[0], a, w, deadline, out, coverage ? &*coverage : nullptr);
      std::fclose(out);
      _exit(0);
    }
    workers.push_back(pid);
  }
  close(ends[1]);
  FILE* in = fdopen(ends[0], "r");
  Totals totals;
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
  std::printf("simulated %.0f s, %llu events, %llu operations (%llu answered)\n", totals.simulated_s,
              static_cast<unsigned long long>(totals.events), static_cast<unsigned long long>(totals.operations),
              static_cast<unsigned long long>(totals.acknowledged));
  for (const auto& [kind, count] : totals.faults) {
    std::printf("fault %-28s %llu\n", kind.c_str(), static_cast<unsigned long long>(count));
  }
  if (a.last - a.first + 1 >= 200 && a.life.mode == "mix" && a.plant.empty() && totals.seeds >= 200) {
    for (const std::string& kind : sim::fault_kinds()) {
      if (totals.faults[kind] == 0) {
        ++totals.violations;
        std::printf("violation: fault kind '%s' never fired\n", kind.c_str());
      }
    }
  }
  const bool covers = a.plant.empty() && sim::crossing::must_cover_all(a.first, totals.seeds);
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
