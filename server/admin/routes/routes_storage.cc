// What this node's tablets look like on disk, what that costs, and writing them out or compacting them on request.
#include <fmt/format.h>

#include <algorithm>
#include <map>

#include "base/text.h"
#include "server/admin/admin_api.h"
#include "server/admin/data_routes.h"
#include "server/admin/local_jobs.h"
#include "server/admin/replica_calls.h"
#include "server/call/internal_commands.h"
#include "server/node/data_plane/data_plane_facts.h"
#include "server/node/node_admin.h"
#include "server/replica/range_status.h"
#include "storage/compaction/options.h"

namespace cairn::server {
namespace {

using nlohmann::json;

constexpr Duration kWaitLimit = 8 * kSecond;  // below what the API gives a request
constexpr Duration kFlushLook = 10 * kMillisecond;
constexpr size_t kTablesShown = 10'000;  // of one answer

// Keys are the users'; those of rows are shown as hex, shortened.
std::string shown_key(std::string_view key) {
  constexpr size_t kBytes = 32;
  return to_hex(key.substr(0, kBytes)) + (key.size() > kBytes ? "..." : "");
}

json run_json(std::span<const storage::SstableInfo> tables, bool with_keys) {
  uint64_t bytes = 0, entries = 0, tombstones = 0, dead_from_ms = 0;
  uint32_t level = tables.front().level;
  std::string_view smallest = tables.front().smallest, largest = tables.front().largest;
  for (const storage::SstableInfo& table : tables) {
    bytes += table.bytes;
    entries += table.entries;
    tombstones += table.tombstones;
    level = std::min(level, table.level);
    dead_from_ms = std::max(dead_from_ms, table.dead_from_ms);
    smallest = std::min<std::string_view>(smallest, table.smallest);
    largest = std::max<std::string_view>(largest, table.largest);
  }
  return {{"run", tables.front().run},
          {"family", storage::is_block_run(tables.front().run) ? "blocks" : "plain"},
          {"dead_from_ms", dead_from_ms != ~uint64_t{0} ? json(dead_from_ms) : json(nullptr)},
          {"level", level},
          {"files", tables.size()},
          {"bytes", bytes},
          {"entries", entries},
          {"tombstones", tombstones},
          {"smallest", with_keys ? shown_key(smallest) : ""},
          {"largest", with_keys ? shown_key(largest) : ""}};
}

json next_json(const std::optional<storage::CompactionPlan>& plan, const std::vector<storage::SstableInfo>& tables) {
  if (!plan) return nullptr;
  uint64_t bytes = 0;
  for (const storage::SstableInfo& table : tables) {
    if (std::ranges::find(plan->inputs, table.id) != plan->inputs.end()) bytes += table.bytes;
  }
  constexpr std::string_view kKinds[] = {"merge", "move", "drop"};
  return {{"kind", kKinds[static_cast<size_t>(plan->kind)]},
          {"files", plan->inputs.size()},
          {"bytes", bytes},
          {"output_level", plan->output_level},
          {"cause", storage::to_string(plan->cause)},
          {"reason", plan->reason}};
}

json health_json(const storage::TabletHealth& health) {
  return {{"condition", storage::to_string(health.condition)},
          {"reason", health.reason},
          {"since_ms", health.since_ms},
          {"failures", health.failures}};
}

json levels_json(const NodeAdmin& node, RangeId range, bool with_keys) {
  const auto [stats, shape, tables, next] = node.tablet(range);
  json runs = json::array();
  std::map<uint32_t, std::pair<uint64_t, uint64_t>> levels;  // files, bytes
  for (auto begin = tables.begin(); begin != tables.end();) {
    const auto end = std::find_if(begin, tables.end(), [&](const auto& table) { return table.run != begin->run; });
    runs.push_back(run_json({begin, end}, with_keys));
    begin = end;
  }
  for (const storage::SstableInfo& table : tables) {
    ++levels[table.level].first;
    levels[table.level].second += table.bytes;
  }
  json by_level = json::array();
  for (const auto& [level, sums] : levels) {
    by_level.push_back({{"level", level}, {"files", sums.first}, {"bytes", sums.second}});
  }
  return {{"range", range.value},
          {"strategy", storage::to_string(stats.strategy)},
          {"memtable_bytes", stats.memtable_bytes},
          {"flushed", stats.flushed.index.value},
          {"applied", stats.applied.index.value},
          {"damage", stats.corruption},
          {"health", health_json(stats.health)},
          {"compacting", stats.compacting},
          {"full_compaction_at", stats.full_compaction_at},
          {"tier0_files", shape.tier0_tables},
          {"overlap_depth", shape.overlap_depth},
          {"pending_bytes", shape.pending_bytes},
          {"reshape_pending_bytes", shape.reshape_bytes},
          {"droppable_tombstones", shape.droppable_tombstones},
          {"expired_blocked", shape.expired_blocked},
          {"levels", std::move(by_level)},
          {"runs", std::move(runs)},
          {"next", next_json(next, tables)}};
}

void levels(const AdminSources& s, const RouteCall& call, const std::vector<RangeId>& replicas, const AdminDone& done) {
  uint64_t tables = 0;
  for (const RangeId range : replicas) tables += s.node->replica(range)->tablet.sstables;
  if (replicas.size() > 1 && tables > kTablesShown) {
    return done(Problem{.status = 400,
                        .detail = fmt::format("this node has {} tables: too many for one answer", tables),
                        .hint = "Ask range by range.",
                        .field = "range"}
                    .reply());
  }
  json list = json::array();
  for (const RangeId range : replicas) list.push_back(levels_json(*s.node, range, may_read_all_keys(s, call)));
  done(json_reply(list));
}

json amplification_json(const storage::Amplification& a) {
  return {{"write", a.write()},
          {"read", a.read()},
          {"space", a.space()},
          {"user_bytes", a.user_bytes},
          {"flushed_bytes", a.flushed_bytes},
          {"compacted_in_bytes", a.compacted_in_bytes},
          {"compacted_out_bytes", a.compacted_out_bytes},
          {"dropped_bytes", a.dropped_bytes},
          {"expired_read_bytes", a.expired_read_bytes},
          {"reads", a.reads},
          {"runs_probed", a.runs_probed},
          {"total_bytes", a.total_bytes},
          {"live_bytes", a.live_bytes},
          {"obsolete_bytes", a.total_bytes > a.live_bytes ? a.total_bytes - a.live_bytes : 0}};
}

// Of the range or the keyspace that is asked for, or else of `default`. Requires: they exist.
storage::StrategyKind asked_strategy(const NodeAdmin& node, const RouteCall& call) {
  if (const auto range = call.number("range")) return node.replica(RangeId{*range})->tablet.strategy;
  const std::string* name = call.text("keyspace");
  if (name == nullptr) return node.keyspace().strategy;
  return (*name == "system" ? node.system_keyspace() : node.keyspace(*node.directory().keyspace_named(*name))).strategy;
}

void amplification(const AdminSources& s, const RouteCall& call, const std::vector<RangeId>& replicas,
                   const AdminDone& done) {
  storage::Amplification all;
  json ranges = json::array();
  for (const RangeId range : replicas) {
    const storage::TabletStats stats = s.node->replica(range)->tablet;
    all.add(stats.amplification);
    ranges.push_back({{"range", range.value},
                      {"strategy", storage::to_string(stats.strategy)},
                      {"amplification", amplification_json(stats.amplification)}});
  }
  const storage::StoreGauges gauges = s.node->data_plane_facts().gauges;
  done(json_reply({{"strategy", storage::to_string(asked_strategy(*s.node, call))},
                   {"recent_write", gauges.recent_write_amplification},
                   {"temp_bytes", gauges.temp_bytes},
                   {"compaction_bytes_per_second", gauges.compaction_bytes_per_second},
                   {"together", amplification_json(all)},
                   {"ranges", std::move(ranges)}}));
}

std::string begin_storage_job(const AdminSources& s, Job::Kind kind, size_t ranges) {
  return s.jobs->begin({.id = {},
                        .kind = kind,
                        .text = fmt::format("a {} of {} ranges", to_string(kind), ranges),
                        .node = s.node->identity().node,
                        .total = ranges});
}

// Answers once everything that was applied when it was asked for lies in SSTables. If that takes longer than the
// caller waits, the answer names a job, which gets the result.
class Flush : public std::enable_shared_from_this<Flush> {
 public:
  Flush(const AdminSources& s, AdminDone done) : s_(s), done_(std::move(done)) {}

  void start(const std::vector<RangeId>& replicas, Duration wait) {
    end_ = s_.node->now() + wait;
    for (const RangeId range : replicas) {
      const storage::TabletStats stats = s_.node->replica(range)->tablet;
      bytes_ += stats.memtable_bytes;
      targets_[range] = stats.applied.index;
      s_.node->flush(range);
    }
    asked_ = targets_.size();
    look();
  }

 private:
  void look() {
    // A damaged tablet writes nothing; one that is gone has nothing to write.
    std::erase_if(targets_, [&](const auto& target) {
      const auto replica = s_.node->replica(target.first);
      if (!replica) return true;
      const storage::TabletStats& stats = replica->tablet;
      damaged_ += stats.corrupt ? 1 : 0;
      return stats.corrupt || stats.flushed.index >= target.second;
    });
    if (job_.empty() && (targets_.empty() || s_.node->now() >= end_)) answer();
    if (Job* job = s_.jobs->running(job_)) job->done = asked_ - targets_.size();
    if (!targets_.empty()) {
      const Duration pause = job_.empty() ? kFlushLook : 10 * kFlushLook;
      s_.range_executor->run_after(pause, [self = shared_from_this()] { self->look(); });
    } else if (damaged_ != 0) {
      s_.jobs->end(job_, Job::State::kFailed, fmt::format("{} corrupt replicas were not flushed", damaged_));
    } else {
      s_.jobs->end(job_, Job::State::kDone);
    }
  }
  void answer() {
    const json body = {{"complete", targets_.empty() && damaged_ == 0},
                       {"ranges", asked_},
                       {"ranges_left", targets_.size()},
                       {"ranges_damaged", damaged_},
                       {"memtable_bytes", bytes_}};
    if (targets_.empty()) return done_(json_reply(body));
    job_ = begin_storage_job(s_, Job::Kind::kFlush, asked_);
    done_(accepted_reply(body, job_));
  }

  const AdminSources& s_;
  const AdminDone done_;
  std::map<RangeId, LogIndex> targets_;  // still to be reached
  size_t asked_ = 0, damaged_ = 0;
  uint64_t bytes_ = 0;
  Instant end_ = 0;
  std::string job_;  // Empty unless the answer was 202.
};

// Answers once what was there when it was asked for lies in as few runs as the strategy allows. If that takes longer
// than the caller waits, the answer names a job, which gets the result.
class FullCompaction : public std::enable_shared_from_this<FullCompaction> {
 public:
  FullCompaction(const AdminSources& s, AdminDone done) : s_(s), done_(std::move(done)) {}

  void start(const std::vector<RangeId>& replicas, Duration wait) {
    asked_ = left_ = replicas.size();
    for (const RangeId range : replicas) {
      bytes_ += s_.node->replica(range)->tablet.sstable_bytes;
      s_.node->compact(range, [self = shared_from_this()](Result<void> result) { self->ended(result); });
    }
    if (left_ == 0 || wait == 0) return answer();
    s_.range_executor->run_after(wait, [self = shared_from_this()] { self->answer(); });
  }

 private:
  void ended(const Result<void>& result) {
    --left_;
    if (!result) {
      ++failed_;
      error_ = to_string(result.error());
    }
    if (Job* job = s_.jobs->running(job_)) job->done = asked_ - left_;
    if (left_ != 0) return;
    answer();
    s_.jobs->end(job_, failed_ == 0 ? Job::State::kDone : Job::State::kFailed, error_);
  }
  void answer() {
    if (std::exchange(answered_, true)) return;
    const json body = {{"complete", left_ + failed_ == 0}, {"ranges", asked_}, {"ranges_left", left_},
                       {"ranges_failed", failed_},         {"error", error_},  {"sstable_bytes", bytes_}};
    if (left_ == 0) return done_(json_reply(body));
    job_ = begin_storage_job(s_, Job::Kind::kCompaction, asked_);
    s_.jobs->running(job_)->done = asked_ - left_;
    done_(accepted_reply(body, job_));
  }

  const AdminSources& s_;
  const AdminDone done_;
  size_t asked_ = 0, left_ = 0, failed_ = 0;
  std::string error_;  // of the last that failed
  uint64_t bytes_ = 0;
  bool answered_ = false;
  std::string job_;  // Empty unless the answer was 202.
};

// `Work` is Flush or FullCompaction.
template <class Work>
Handler storage_work_handler(const AdminSources& s) {
  return [&s](const CallPointer& call, const AdminDone& done) {
    const auto wait = requested_wait(*call, kWaitLimit, kWaitLimit);
    if (!wait) return done(wait.error().reply());
    if (const auto full = s.jobs->refusal()) return done(full->reply());
    about_replicas(s, [&wait](const AdminSources& sources, const auto& replicas, const auto& answer) {
      std::make_shared<Work>(sources, answer)->start(replicas, *wait);
    })(call, done);
  };
}

std::vector<Parameter> storage_work_parameters() {
  std::vector<Parameter> parameters = replica_parameters();
  parameters.push_back({.name = "wait",
                        .help = "how long to wait before the answer names a job; at most and by default 8s",
                        .example = "5s"});
  return parameters;
}

}  // namespace

void add_storage_routes(RouteTable& table, const AdminSources& s) {
  table.push_back(
      {.method = "GET",
       .path = "/v1/storage/levels",
       .id = "getStorageLevels",
       .summary = "The sorted runs of this node's replicas, and what their strategy would compact next",
       .access = Access::kViewer,
       .runs_on = RunsOn::kRangeLoop,
       .parameters = replica_parameters(),
       .body = {},
       .answers = {{200, kJson, R"({"type": "array", "items": {"$ref": "#/components/schemas/StorageLevels"}})",
                    "Range by range; runs with the newest first"},
                   {404, kProblemJson, "Problem", "No replica of that range is here, or no such keyspace"}},
       .run = [&s](const CallPointer& call, const AdminDone& done) {
         about_replicas(s, [&call](const AdminSources& sources, const auto& replicas, const auto& answer) {
           levels(sources, *call, replicas, answer);
         })(call, done);
       }});
  table.push_back({.method = "GET",
                   .path = "/v1/storage/amplification",
                   .id = "getStorageAmplification",
                   .summary = "Write, read and space amplification of this node's replicas since it started",
                   .access = Access::kViewer,
                   .runs_on = RunsOn::kRangeLoop,
                   .parameters = replica_parameters(),
                   .body = {},
                   .answers = {{200, kJson, "StorageAmplification", "Range by range, and together"},
                               {404, kProblemJson, "Problem", "No replica of that range is here, or no such keyspace"}},
                   .run = [&s](const CallPointer& call, const AdminDone& done) {
                     about_replicas(s, [&call](const AdminSources& sources, const auto& replicas, const auto& answer) {
                       amplification(sources, *call, replicas, answer);
                     })(call, done);
                   }});
  table.push_back({.method = "POST",
                   .path = "/v1/storage/flush",
                   .id = "flushStorage",
                   .summary = "Flushes the memtables of this node's replicas to disk",
                   .access = Access::kOperator,
                   .runs_on = RunsOn::kRangeLoop,
                   .parameters = storage_work_parameters(),
                   .body = {},
                   .answers = {{200, kJson, "StorageFlush", "All writes applied before the request are in SSTables"},
                               {202, kJson, "StorageFlush", "Not finished yet; it continues as a job"},
                               {404, kProblemJson, "Problem", "No replica of that range is here, or no such keyspace"}},
                   .run = storage_work_handler<Flush>(s)});
  table.push_back(
      {.method = "POST",
       .path = "/v1/storage/compact",
       .id = "compactStorage",
       .summary = "Merges everything that this node's replicas hold into one sorted run each, or one per time window",
       .access = Access::kOperator,
       .runs_on = RunsOn::kRangeLoop,
       .parameters = storage_work_parameters(),
       .body = {},
       .answers = {{200, kJson, "StorageCompaction", "It is done"},
                   {202, kJson, "StorageCompaction", "Not finished yet; it continues as a job"},
                   {404, kProblemJson, "Problem", "No replica of that range is here, or no such keyspace"}},
       .run = storage_work_handler<FullCompaction>(s)});
}

}  // namespace cairn::server
