#include "server/cli/lab/bench/bench_arguments.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <functional>
#include <ranges>
#include <span>

#include "base/text.h"

namespace cairn::server {
namespace {

// A lease lasts at most 400 ms, and must outlast two trips.
constexpr uint32_t kBenchDelayMsMax = 100;

template <class Number>
Result<Number> parse_bench_number_option(const CliInput& input, std::string_view option, Number default_value,
                                         Number low, Number high) {
  if (!input.has(option)) return default_value;
  const std::string text = input.text(option);
  Number number{};
  if (parse_whole_text(text, number) && number >= low && number <= high) return number;
  return Error{ErrorCode::kInvalidArgument,
               fmt::format("{} takes a number from {} to {}, not '{}'", option, low, high, text)};
}

// Returns the items of `all` that the option lists, in the order of `all`. Without the option it returns every item.
template <class Item, class NameOf>
Result<std::vector<Item>> parse_bench_list_option(const CliInput& input, std::string_view option,
                                                  std::span<const Item> all, NameOf name_of) {
  std::vector<Item> chosen(all.begin(), all.end());
  const auto given = input.given.find(option);
  if (given == input.given.end()) return chosen;
  std::vector<std::string_view> known, words;
  for (const Item& item : all) known.push_back(std::invoke(name_of, item));
  for (const std::string& list : given->second) {
    if (list.empty()) words.emplace_back();
    for (const auto word : std::views::split(list, ',')) words.emplace_back(word);
  }
  for (const std::string_view word : words) {
    if (std::ranges::count(known, word) > 0) continue;
    return Error{ErrorCode::kInvalidArgument,
                 fmt::format("{} takes some of {}, not '{}'", option, fmt::join(known, ","), word)};
  }
  std::erase_if(chosen, [&](const Item& item) { return std::ranges::count(words, std::invoke(name_of, item)) == 0; });
  return chosen;
}

std::vector<CliArgument> with_output_options(std::vector<CliArgument> arguments) {
  arguments.push_back({"--json", "", "print JSON, not tables"});
  arguments.push_back({"--out", "FILE", "also write the JSON there, for the page /protocols of the console"});
  return arguments;
}

}  // namespace

std::vector<CliArgument> protocol_bench_arguments() {
  return with_output_options(
      {{"--delay", "MS", "of the links between sites, each way (0)"},
       {"--only", "PART,...", "of speed, neighbours, kills and cuts (all)", false, true},
       {"--keyspaces", "NAME,...", "such as raft,raft-memory,quorum-r1-w1 (all eleven)", false, true},
       {"--seconds", "S", "of the load on one keyspace in one round (0.5)"},
       {"--rounds", "N", "speeds are medians of this many rounds (5)"},
       {"--faults", "N", "number of kills, and of network partitions (3)"}});
}

Result<BenchPlan> parse_protocol_bench_plan(const CliInput& input) {
  BenchPlan plan;
  CAIRN_TRY(plan.parts, parse_bench_list_option<std::string_view>(input, "--only", kBenchParts, std::identity()));
  CAIRN_TRY(plan.keyspaces,
            parse_bench_list_option<BenchKeyspace>(input, "--keyspaces", kBenchKeyspaces, &BenchKeyspace::name));
  CAIRN_TRY(plan.delay_ms, parse_bench_number_option<uint32_t>(input, "--delay", 0, 0, kBenchDelayMsMax));
  CAIRN_TRY(const double seconds, parse_bench_number_option<double>(input, "--seconds", 0.5, 0.05, 60));
  plan.round = static_cast<Duration>(seconds * kSecond);
  CAIRN_TRY(plan.rounds, parse_bench_number_option<unsigned>(input, "--rounds", 5, 1, 1000));
  CAIRN_TRY(plan.faults, parse_bench_number_option<unsigned>(input, "--faults", 3, 1, 1000));
  return plan;
}

std::vector<CliArgument> compaction_bench_arguments() {
  return with_output_options(
      {{"--workloads", "NAME,...", "of uniform, zipf, insert, delete and ttl (all)", false, true},
       {"--strategies", "NAME,...", "of stcs, lcs, twcs and ics (all)", false, true},
       {"--memtables", "N", "the keys would fill this many (512)"}});
}

Result<CompactionBenchPlan> parse_compaction_bench_plan(const CliInput& input) {
  const auto name_of = [](auto kind) { return storage::to_string(kind); };
  CompactionBenchPlan plan;
  CAIRN_TRY(plan.workloads,
            parse_bench_list_option<storage::Workload>(input, "--workloads", storage::kWorkloads, name_of));
  CAIRN_TRY(plan.strategies,
            parse_bench_list_option<storage::StrategyKind>(input, "--strategies", storage::kStrategyKinds, name_of));
  CAIRN_TRY(plan.memtables, parse_bench_number_option<uint64_t>(input, "--memtables", 512, 4, 4096));
  return plan;
}

}  // namespace cairn::server
