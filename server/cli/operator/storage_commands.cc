// cairnd storage ... and cairnd scrub ...
#include <fmt/format.h>

#include <algorithm>

#include "base/units.h"
#include "server/cli/operator/operator_commands.h"
#include "server/cli/operator/waiting.h"
#include "server/cli/parts/terminal_text.h"

namespace cairn::server {
namespace {

using nlohmann::json;

constexpr const char* kScrubPath = "/v1/storage/scrub";

std::string with_range_and_keyspace_query(const OperatorCall& call, const char* path) {
  return call.with_query(path, {"--range", "--keyspace"});
}

Result<void> list_lsm_levels(const OperatorCall& call) {
  const auto count = [](const json& runs) { return std::to_string(runs.size()); };
  const auto bytes = [](const json& runs) {
    uint64_t sum = 0;
    for (const json& run : runs) sum += run.at("bytes").get<uint64_t>();
    return size_text(sum);
  };
  const auto health = [](const json& tablet) {
    const json& why = tablet.at("damage") != "" ? tablet.at("damage") : tablet.at("health").at("reason");
    return value_cell(tablet.at("health").at("condition")) + (why == "" ? "" : ": " + value_cell(why));
  };
  return call.ask_nodes("GET", with_range_and_keyspace_query(call, "/v1/storage/levels"),
                        table_view({{"RANGE", "/range"},
                                    {"STRATEGY", "/strategy"},
                                    {"MEMTABLE", "/memtable_bytes", size_cell},
                                    {"RUNS", "/runs", count},
                                    {"SSTABLES", "/runs", bytes},
                                    {"PENDING", "/pending_bytes", size_cell},
                                    {"COMPACTING", "/compacting"},
                                    {"HEALTH", "", health},
                                    {"NEXT", "/next/reason"}}));
}

Result<void> list_amplification(const OperatorCall& call) {
  const auto factor = [](const json& value) { return fmt::format("{:.2f}", value.get<double>()); };
  const JsonView ranges = table_view({{"RANGE", "/range"},
                                      {"STRATEGY", "/strategy"},
                                      {"WRITE", "/amplification/write", factor},
                                      {"READ", "/amplification/read", factor},
                                      {"SPACE", "/amplification/space", factor},
                                      {"LIVE", "/amplification/live_bytes", size_cell},
                                      {"ON DISK", "/amplification/total_bytes", size_cell}});
  return call.ask_nodes("GET", with_range_and_keyspace_query(call, "/v1/storage/amplification"),
                        [&](const json& answer) {
                          json rows = answer.at("ranges");
                          rows.push_back({{"range", "all"}, {"amplification", answer.at("together")}});
                          return ranges(rows);
                        });
}

Result<void> flush_replicas(const OperatorCall& call) {
  const auto flush = [&](const AdminClient& node) -> Result<json> {
    CAIRN_TRY(json answer, node.call("POST", with_range_and_keyspace_query(call, "/v1/storage/flush")));
    if (answer.at("ranges_damaged") == 0) return answer;
    return Error{ErrorCode::kCorruption, "corrupt replicas were not flushed. `cairnd storage levels` names them"};
  };
  return call.on_nodes(flush, [](const json& answer) {
    return fmt::format("{} of {} {}\n", size_cell(answer.at("memtable_bytes")),
                       count_text(answer.at("ranges"), "range"),
                       answer.at("complete").get<bool>() ? "flushed" : "are being flushed");
  });
}

// Compacts one range at a time, so that progress can be shown and the other ranges can still compact.
Result<json> compact_node(const OperatorCall& call, const AdminClient& node) {
  CAIRN_TRY(const json tablets, node.get(with_range_and_keyspace_query(call, "/v1/storage/levels")));
  uint64_t bytes = 0;
  for (const json& tablet : tablets) {
    for (const json& run : tablet.at("runs")) bytes += run.at("bytes").get<uint64_t>();
  }
  json result = {{"dry_run", call.input.has("--dry-run")}, {"ranges", tablets.size()}, {"sstable_bytes", bytes}};
  if (call.input.has("--dry-run")) return result;
  ProgressLine line("the compaction");
  for (size_t i = 0; i < tablets.size(); ++i) {
    const WorkLeft left{i, tablets.size(), "ranges"};
    line.show(left);
    const std::string query = "?range=" + tablets.at(i).at("range").dump();
    const Result<json> answer = node.call("POST", "/v1/storage/compact" + query);
    if (!answer && answer.error().code == ErrorCode::kNotFound) continue;  // The range has moved off this node.
    if (!answer) return answer;
    if (answer->at("ranges_failed") != 0) return Error{ErrorCode::kIoError, answer->at("error").get<std::string>()};
    if (answer->at("complete").get<bool>()) continue;
    CAIRN_TRY_VOID(wait_for_work(call, "the compaction", [&]() -> Result<std::optional<WorkLeft>> {
      CAIRN_TRY(const json now, node.get("/v1/storage/levels" + query));
      const json& health = now.at(0).at("health");
      if (health.at("condition") != "ok") return Error{ErrorCode::kIoError, value_cell(health.at("reason"))};
      return now.at(0).at("full_compaction_at") == 0 ? std::nullopt : std::optional(left);
    }));
  }
  return result;
}

Result<void> compact_replicas(const OperatorCall& call) {
  return call.on_nodes([&](const AdminClient& node) { return compact_node(call, node); },
                       [](const json& result) {
                         return fmt::format(
                             "{}{} with {} compacted\n", result.at("dry_run").get<bool>() ? "dry run: " : "",
                             count_text(result.at("ranges"), "range"), size_cell(result.at("sstable_bytes")));
                       });
}

std::string scrub_view(const json& scrub) {
  std::string text = fmt::format("{}: {}, {}", value_cell(scrub.at("state")),
                                 progress_text(scrub.at("files_done"), scrub.at("files"), "files", false),
                                 count_text(scrub.at("errors"), "error"));
  if (!scrub.at("started_at").is_null()) text += ", begun at " + seconds_cell(scrub.at("started_at"));
  text = terminal_text(text) + "\n";
  const json& findings = scrub.at("findings");
  return findings.empty() ? text : text + table_view({{"RANGE", "/range"}, {"DAMAGE", "/damage"}})(findings);
}

Result<void> scrub_replicas(const OperatorCall& call) {
  bool whole = true;
  const auto scrub = [&](const AdminClient& node) -> Result<json> {
    CAIRN_TRY(json state, node.call("POST", with_range_and_keyspace_query(call, kScrubPath)));
    CAIRN_TRY_VOID(wait_for_work(call, "the scrub", [&]() -> Result<std::optional<WorkLeft>> {
      CAIRN_TRY(state, node.get(kScrubPath));
      if (state.at("state") != "running") return std::optional<WorkLeft>();
      return std::optional(WorkLeft{state.at("bytes_done"), state.at("bytes"), "bytes"});
    }));
    whole = whole && state.at("errors") == 0 && (state.at("state") == "done" || state.at("state") == "running");
    return state;
  };
  CAIRN_TRY_VOID(call.on_nodes(scrub, scrub_view));
  return whole ? Result<void>() : Error{ErrorCode::kCorruption, "the scrub found corruption, or did not finish"};
}

}  // namespace

void add_storage_commands(CliTable& table) {
  const auto replicas = [](std::vector<CliArgument> own = {}) {
    own.insert(own.begin(), {{"--range", "RANGE", "only this range"},
                             {"--keyspace", "NAME", "only the ranges of this keyspace"},
                             kNodesOption});
    return own;
  };
  const auto scrub = [](const char* method) {
    return [method](const OperatorCall& call) { return call.ask_nodes(method, kScrubPath, scrub_view); };
  };
  table.insert(
      table.end(),
      {{.name = "storage", .summary = "inspect the files of a node, and flush and compact them"},
       operator_command("storage levels", "list the sorted runs and the health of a node's replicas", replicas(),
                        list_lsm_levels),
       operator_command("storage amplification", "show the write, read and space amplification of the sorted runs",
                        replicas(), list_amplification),
       operator_command("storage flush", "flush a node's memtables to disk", replicas(), flush_replicas),
       operator_command("storage compact", "fully compact each replica on a node", replicas({kDryRunOption}),
                        compact_replicas),
       {.name = "scrub", .summary = "check the files of a node while it serves"},
       operator_command("scrub start", "read and check every SSTable; exit code 1 if one is corrupt",
                        replicas({kNoWaitOption, kTimeoutOption}), scrub_replicas),
       operator_command("scrub show", "show the progress and findings of the latest scrub", {kNodesOption},
                        scrub("GET")),
       operator_command("scrub cancel", "cancel the running scrub", {kNodesOption}, scrub("DELETE"))});
}

}  // namespace cairn::server
