#include "server/transfer/live/live_comparison.h"

#include <fmt/format.h>
#include <unistd.h>

#include <algorithm>
#include <ranges>

#include "server/transfer/live/scan_source.h"

namespace cairn::server::transfer {
namespace {
// A key is reported only if it differs in every recheck, and the source has not changed it during the last few.
constexpr int kFurtherLooks = 5, kQuietLooks = 3;

// Waits for running imports to catch up. The source lists an import as a replica without a port, whose offset is what
// the cluster has applied.
Result<void> wait_until_imports_catch_up(const LiveJob& job) {
  CAIRN_TRY(const std::vector<SourceShard> shards, discover_source_shards(job.source, job.source.address));
  const Instant deadline = job.clock.now() + job.source.patience_s * kSecond;
  for (const SourceShard& shard : shards) {
    CAIRN_TRY(SourceClient client, SourceClient::connect_and_log_in(job.source, shard.addresses[0]));
    CAIRN_TRY(std::string info, client.info("replication"));
    const auto is_behind = [wanted = parse_number_after_label(info, "master_repl_offset:")](const auto& part) {
      const std::string_view line(part);
      return line.contains(",port=0,state=online") && parse_number_after_label(line, "offset=") < wanted;
    };
    while (std::ranges::any_of(std::views::split(info, '\n'), is_behind)) {
      if (job.clock.now() >= deadline) return Error{ErrorCode::kUnavailable, "the import is too far behind to compare"};
      ::usleep(10'000);
      CAIRN_TRY(info, client.info("replication"));
    }
  }
  return {};
}

class LiveComparison {
 public:
  explicit LiveComparison(const LiveJob& job) : job_(job) {}

  Result<LiveVerdict> run() {
    CAIRN_TRY(Scanned scanned, scan_source_into_temp_file(job_.source, job_.spool, job_.clock));
    if (!scanned.exact_expiries)
      job_.tell("warning: expiries are not compared, for the source is older than Redis 7.0");
    CAIRN_TRY(const std::string warning, check_for_unreadable_functions(scanned, job_.choices));
    if (!warning.empty()) job_.tell("warning: " + warning);
    CAIRN_TRY_VOID(compare(scanned, nullptr));
    std::map<KeyName, int> quiet;
    for (int look = 0; !differing_.empty(); ++look) {
      std::vector<KeyName> names;
      for (const auto& [key, line] : differing_) names.emplace_back(of_source_.at(key.first), key.second);
      std::map<KeyName, uint64_t> before = std::move(scanned.prints);
      CAIRN_TRY(scanned, scan_source_into_temp_file(job_.source, job_.spool, job_.clock, &names));
      for (const KeyName& name : names) {
        const auto now = scanned.prints.find(name);
        const bool same = look > 0 && before[name] == (now != scanned.prints.end() ? now->second : 0);
        quiet[name] = same ? quiet[name] + 1 : 0;
      }
      if (look == kFurtherLooks) break;
      CAIRN_TRY_VOID(compare(scanned, &names));
    }
    for (const auto& [key, line] : differing_) {
      const bool certain = quiet[{of_source_.at(key.first), key.second}] >= kQuietLooks;
      certain ? verdict_.differences.push_back(line) : void(++verdict_.restless);
    }
    return verdict_;
  }

 private:
  // The cluster may have keys of a database that is empty in the source, as after a FLUSHDB that the import has missed.
  // A keyspace that an operator has named may belong to another application, so that gets only a warning.
  Result<void> add_empty_databases(const Scanned& scanned, Plan& plan) const {
    const bool is_source_empty = plan.databases.empty();
    for (const uint64_t own : scanned.databases) {
      const auto chosen = job_.choices.databases.find(own);
      const bool is_chosen = chosen != job_.choices.databases.end();
      const uint64_t number = is_chosen ? chosen->second : own;
      const auto keyspace = job_.facts.keyspaces.find(number);
      const auto is_target = [&](const auto& pair) { return pair.second == number; };
      if (plan.databases.contains(own) || keyspace == job_.facts.keyspaces.end() ||
          std::ranges::any_of(plan.databases, is_target) ||
          (!is_chosen && std::ranges::any_of(job_.choices.databases, is_target)))
        continue;
      if (is_chosen || (own == 0 && is_source_empty) || keyspace->second.name == fmt::format("db{}", number)) {
        plan.databases[own] = number;
        continue;
      }
      CAIRN_TRY(const std::string size, job_.target.send_and_await_reply(number, {"DBSIZE"}));
      if (size == ":0\r\n") continue;
      job_.tell(
          fmt::format("warning: database {0} of the source is empty, and the keyspace {1} is not. --db {0}={1} "
                      "compares them",
                      own, keyspace->second.name));
    }
    return {};
  }

  Result<void> compare(Scanned& scanned, const std::vector<KeyName>* only) {
    const auto pass = [&](Sink& sink) {
      return scanned.file.read_all_into_sink(job_.facts.max_piece_bytes(), sink, [](double) {});
    };
    CAIRN_TRY_VOID(wait_until_imports_catch_up(job_));
    ImportSurvey survey(job_.target, job_.facts, job_.choices, job_.clock);
    CAIRN_TRY_VOID(pass(survey));
    CAIRN_TRY(Plan plan, survey.validate_and_take_plan());
    plan.exact_expiries = scanned.exact_expiries;
    plan.may_be_replica = true;
    const Comparison::Differing before = std::exchange(differing_, {});
    Comparison comparison(job_.target, plan, job_.clock,
                          [&](const std::string& line) { verdict_.differences.push_back(line); });
    comparison.collect_in(differing_);
    CAIRN_TRY_VOID(pass(comparison));
    if (only == nullptr) {
      CAIRN_TRY_VOID(add_empty_databases(scanned, plan));
      for (const auto& [own, database] : plan.databases) of_source_[database] = own;
      for (const auto& [text, times] : plan.warnings) job_.tell("warning: " + text);
      verdict_.keys = plan.keys;
      verdict_.left_out = plan.left_out_keys;
      return comparison.compare_extra_keys_and_libraries();
    }
    CAIRN_TRY_VOID(comparison.expect_left_out_keys_absent());
    for (const auto& [key, line] : before) {
      if (!scanned.prints.contains({of_source_.at(key.first), key.second}))
        CAIRN_TRY_VOID(comparison.report_if_key_exists(key));
    }
    return job_.target.wait_for_all_replies();
  }

  const LiveJob& job_;
  LiveVerdict verdict_;
  Comparison::Differing differing_;
  std::map<uint64_t, uint64_t> of_source_;  // Maps each database of the cluster to that of the source.
};
}  // namespace

Result<LiveVerdict> compare_with_running_source(const LiveJob& job) { return LiveComparison(job).run(); }

}  // namespace cairn::server::transfer
