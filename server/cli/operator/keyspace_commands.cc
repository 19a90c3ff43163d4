// cairnd keyspace ...
#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <ranges>
#include <set>

#include "base/text.h"
#include "base/units.h"
#include "server/cli/operator/operator_call.h"
#include "server/cli/operator/operator_commands.h"
#include "server/cli/operator/waiting.h"
#include "server/cli/parts/terminal_text.h"
#include "server/commands/rows/size_limit.h"

namespace cairn::server {
namespace {

using nlohmann::json;

// An option, and the position of its value in the request body. The value `default` resets the setting.
struct KeyspaceOption {
  CliArgument argument;
  const char* pointer;
};

std::vector<KeyspaceOption> keyspace_options(bool for_creation) {
  const auto choice = [](std::string_view name, std::string_view help, std::vector<std::string_view> choices) {
    return CliArgument{name, "KIND", help, false, false, std::move(choices)};
  };
  std::vector<KeyspaceOption> options{
      {{"--replication-factor", "N", "replicas of each range"}, "/replication_factor"},
      {choice("--rebalancing", "how its ranges split and move", {"fixed", "dynamic", "proportional"}), "/rebalancing"},
      {{"--ranges-min", "N", "minimum number of ranges with dynamic rebalancing"}, "/ranges_min"},
      {{"--leader-zones", "ZONE,...|default", "where its leaders belong, in the order of preference"}, "/leader_zones"},
      {choice("--durability", "what a write waits for", {"always", "quorum", "all", "semi-sync", "own-disk", "memory"}),
       "/durability"},
      {{"--durability-followers", "N", "followers that semi-sync waits for"}, "/durability_followers"},
      {{"--durability-limit-ms", "N|default", "longest wait for the durability"}, "/durability_limit_ms"},
      {{"--read-quorum", "N|default", "R of quorum and sites"}, "/read_quorum"},
      {{"--write-quorum", "N|default", "W of quorum and sites; the acceptors of multipaxos"}, "/write_quorum"},
      {choice("--compaction", "its strategy", {"stcs", "lcs", "twcs", "ics", "default"}), "/compaction/strategy"},
      {{"--window", "TIME|default", "time window of twcs, such as 1h"}, "/compaction/window"},
      {choice("--compression", "of its SSTables", {"none", "lz4", "zstd", "default"}), "/compression"},
      {{"--retention", "TIME", "how long its data is retained, such as 30d"}, "/retention"},
      {{"--max-bytes", "SIZE|default", "its size limit, such as 10GiB or 512mb"}, "/max_bytes"},
      {choice("--eviction", "which keys are evicted above the limit",
              {kEvictionPolicyNames.begin(), kEvictionPolicyNames.end()}),
       "/eviction"},
      {{"--prefix", "PREFIX", "keys with this prefix belong to it; may be repeated", false, true}, "/prefixes"}};
  if (!for_creation) {
    options.insert(
        options.end(),
        {{{"--feed", "KEY|off", "the stream that gets its changes, and is trimmed"}, "/feed/stream"},
         {{"--feed-events", "CLASSES|default", "event classes of the feed, such as g$hx (A: all)"}, "/feed/events"},
         {{"--feed-prefix", "PREFIX", "the feed has only keys with this prefix"}, "/feed/prefix"},
         {{"--feed-keep", "TIME|default", "how long entries stay in the stream (1d)"}, "/feed/keep"}});
    return options;
  }
  options.insert(
      options.begin(),
      {{choice("--consensus", "how it replicates", {"raft", "multipaxos", "zab", "quorum", "sites"}), "/consensus"},
       {choice("--sharding", "how its keys are distributed", {"hash", "whole", "range", "compound"}), "/sharding"},
       {{"--ranges", "N", "initial and minimum number of ranges"}, "/ranges"},
       {{"--number", "N", "for SELECT"}, "/number"},
       {{"--sloppy-quorum", "", "other nodes stand in for unreachable ones"}, "/sloppy_quorum"},
       {{"--siblings", "", "keep concurrent values side by side"}, "/siblings"}});
  return options;
}

// Listings write a blank behind each comma, so blanks may be there. An empty name stays, and the node refuses it.
json zone_list_to_json(std::string_view text) {
  json zones = json::array();
  for (const auto zone : std::views::split(text, ',')) zones.push_back(trimmed(std::string_view(zone)));
  return zones.empty() ? json::array({""}) : zones;
}

// A value that is not a number is sent as text, so that the node reports the error.
json keyspace_option_to_json(const CliArgument& argument, const CliInput& input) {
  if (argument.many) return input.given.find(argument.name)->second;
  if (argument.value.empty()) return true;
  const std::string text = input.text(argument.name);
  if (text == "default") return nullptr;
  if (argument.value.starts_with("ZONE")) return zone_list_to_json(text);
  uint64_t number = 0;
  // The configuration writes 1GiB for what Redis calls 1gb.
  const std::string size = text.ends_with("iB") ? text.substr(0, text.size() - 2) + 'b' : text;
  if (argument.value.starts_with("SIZE") && parse_memory(size, number)) return number;
  return argument.value.starts_with('N') && parse_whole_text(text, number) ? json(number) : json(text);
}

json keyspace_request_from_options(const CliInput& input, bool for_creation) {
  json body = json::object();
  for (const auto& [argument, pointer] : keyspace_options(for_creation)) {
    if (input.has(argument.name)) body[json::json_pointer(pointer)] = keyspace_option_to_json(argument, input);
  }
  if (input.has("--feed-prefix"))
    body["feed"]["prefix"] = input.text("--feed-prefix");  // It may be the word `default`.
  if (input.has("--window") && !input.has("--compaction")) body["compaction"]["strategy"] = "twcs";
  return body;
}

// The word resets other settings. Taken as a prefix, it would divert keys that nobody has meant.
Result<void> check_no_prefix_is_default(const json& body) {
  if (std::ranges::count(body.value("prefixes", json::array()), "default") == 0) return {};
  return Error{ErrorCode::kInvalidArgument,
               "--prefix only adds a rule, and `cairnd keyspace move-prefix` removes one. For keys that start with "
               "the word `default`, name a longer prefix, such as default:"};
}

std::string keyspace_api_path(const OperatorCall& call, std::string_view suffix = {}) {
  return "/v1/keyspaces/" + url_text(call.input.text("name")) + std::string(suffix);
}

std::string size_limit_cell(const json& keyspace) {
  const json& limit = keyspace.at("max_bytes");
  if (limit.is_null()) return value_cell(limit);
  const json& used = keyspace.at("used_bytes");
  return fmt::format("{}/{},{}", human_bytes(used.is_null() ? 0 : used.get<uint64_t>()),
                     human_bytes(limit.get<uint64_t>()), value_cell(keyspace.at("eviction")));
}

// A line follows the table for each feed.
std::string feeds_view(const json& keyspaces) {
  std::string lines;
  for (const json& keyspace : keyspaces) {
    const json feed = keyspace.value("feed", json());
    if (feed.is_null()) continue;
    lines +=
        terminal_text(fmt::format("the feed of {} goes to {}, with a lag of {} ms", value_cell(keyspace.at("name")),
                                  value_cell(feed.at("stream")), feed.at("lag_ms").get<uint64_t>())) +
        "\n";
  }
  return lines;
}

// Until a keyspace chooses its durability, the API calls it `always`. The manual and --durability call that `quorum`.
json with_manual_names(json keyspace) {
  if (keyspace.value("durability", "") == "always") keyspace["durability"] = "quorum";
  return keyspace;
}

std::string write_blocks_view(const json& keyspaces) {
  std::set<std::string> lines;
  for (const json& keyspace : keyspaces) {
    if (const json block = keyspace.value("writes_blocked", json()); !block.is_null())
      lines.insert(terminal_text(value_cell(block.at("text")) + ". " + value_cell(block.at("remedy"))) + "\n");
  }
  return fmt::format("{}", fmt::join(lines, ""));
}

std::string keyspaces_view(json keyspaces) {
  std::ranges::transform(keyspaces, keyspaces.begin(), with_manual_names);
  return table_view({{"KEYSPACE", "/name"},
                     {"NUMBER", "/number"},
                     {"CONSENSUS", "/consensus"},
                     {"SHARDING", "/sharding"},
                     {"RANGES", "/ranges"},
                     {"REPLICAS", "/replication_factor"},
                     {"REBALANCING", "/rebalancing"},
                     {"DURABILITY", "/durability"},
                     {"COMPACTION", "/compaction/strategy"},
                     {"COMPRESSION", "/compression/algorithm"},
                     {"RETENTION", "/retention"},
                     {"LIMIT", "", size_limit_cell},
                     {"LEADERS", "/leader_zones"},
                     {"PREFIXES", "/prefixes"}})(keyspaces) +
         feeds_view(keyspaces) + write_blocks_view(keyspaces);
}

Result<void> send_keyspace_request_and_print(const OperatorCall& call, const std::string& method,
                                             const std::string& path, const json& body) {
  CAIRN_TRY(const json answer, call.client.call(method, call.with_query(path, {"--dry-run"}), body));
  call.print_response(answer, [&](const json&) {
    if (!answer.contains("effect")) return keyspaces_view(json::array({answer}));
    const json loss = answer.value("loss", json());
    return terminal_text("dry run: " + value_cell(loss.is_null() ? answer.at("effect") : loss)) + "\n" +
           fields_view(body);
  });
  return {};
}

const CliArgument kMaxPauseOption{"--max-pause", "TIME", "give up a pause of commands after this, such as 500ms (2s)"};

Result<void> run_explained_change(const OperatorCall& call, std::string_view suffix, const json& body) {
  CAIRN_TRY(const json answer, explain_confirm_and_post(call, keyspace_api_path(call, suffix), body));
  if (answer.is_null()) return {};
  call.print_response(
      answer, [](const json& done) { return terminal_text("done: " + done.at("effect").get<std::string>()) + "\n"; });
  return {};
}

Result<void> renumber_a_keyspace(const OperatorCall& call) {
  return run_explained_change(call, "/renumber", keyspace_request_from_options(call.input, true));
}

Result<void> confirm_prefixes_of_a_keyspace(const OperatorCall& call) {
  return run_explained_change(call, "/confirm-prefixes", json());
}

// Shows what the job will change, asks for confirmation, begins the job, and waits for its end.
Result<void> run_key_move(const OperatorCall& call, const std::string& path, json body) {
  if (call.input.has("--max-pause")) {
    const Result<uint64_t> ms = parse_duration_ms(call.input.text("--max-pause"));
    if (!ms)
      return Error{ErrorCode::kInvalidArgument, "--max-pause takes a whole number and a unit, such as 500ms or 5s"};
    body["max_pause_ms"] = *ms;
  }
  CAIRN_TRY(const json begun, explain_confirm_and_post(call, path, body));
  if (begun.is_null()) return {};
  const auto id = begun.at("job").get<std::string>();
  if (call.input.has("--no-wait")) {
    call.print_response(begun, [&](const json&) { return fmt::format("the job {} has begun\n", id); });
    return {};
  }
  CAIRN_TRY_VOID(wait_for_job_result(call, call.client, id));
  return call.list("/v1/jobs/" + id,
                   [](const json& job) { return terminal_text(job.at("text").get<std::string>()) + "\n"; });
}

Result<void> convert_a_keyspace(const OperatorCall& call) {
  json body = keyspace_request_from_options(call.input, true);
  if (body.empty()) return Error{ErrorCode::kInvalidArgument, "nothing is chosen. Name --sharding or --consensus"};
  return run_key_move(call, keyspace_api_path(call, "/convert"), std::move(body));
}

Result<void> move_prefixes_into_a_keyspace(const OperatorCall& call) {
  return run_key_move(call, "/v1/keyspaces/" + url_text(call.input.text("--to")) + "/move-prefixes",
                      keyspace_request_from_options(call.input, true));
}

std::vector<CliArgument> conversion_arguments(const CliArgument& name) {
  std::vector<CliArgument> arguments{name};
  for (const KeyspaceOption& option : keyspace_options(true)) {
    constexpr std::array kChoices{"--consensus", "--sharding", "--ranges", "--rebalancing", "--write-quorum"};
    if (std::ranges::count(kChoices, option.argument.name) != 0) arguments.push_back(option.argument);
  }
  arguments.insert(arguments.end(), {kMaxPauseOption, kDryRunOption, kYesOption, kNoWaitOption, kTimeoutOption});
  return arguments;
}

Result<void> create_a_keyspace(const OperatorCall& call) {
  json body = keyspace_request_from_options(call.input, true);
  CAIRN_TRY_VOID(check_no_prefix_is_default(body));
  body["name"] = call.input.text("name");
  if (call.input.has("--move-keys")) {
    body["move_keys"] = true;
    return run_key_move(call, "/v1/keyspaces", std::move(body));
  }
  if (call.input.has("--max-pause")) return Error{ErrorCode::kInvalidArgument, "--max-pause needs --move-keys"};
  return send_keyspace_request_and_print(call, "POST", "/v1/keyspaces", body);
}

// Asks the operator if the node says that the change loses something.
Result<void> confirm_if_change_loses_data(const OperatorCall& call, const json& change) {
  CAIRN_TRY(const json plan, call.client.call("PATCH", keyspace_api_path(call) + "?dry_run=true", change));
  const json loss = plan.value("loss", json("the version of this node does not say what the change loses"));
  return loss.is_null() ? Result<void>() : call.confirm(loss.get<std::string>());
}

Result<void> change_a_keyspace(const OperatorCall& call) {
  json body = keyspace_request_from_options(call.input, false);
  CAIRN_TRY_VOID(check_no_prefix_is_default(body));
  if (call.input.has("--feed") && call.input.text("--feed") == "off") {
    if (body.at("feed").size() > 1)
      return Error{ErrorCode::kInvalidArgument, "--feed off cannot be combined with other feed options"};
    body["feed"] = nullptr;
  }
  if (body.empty())
    return Error{ErrorCode::kInvalidArgument, "nothing is chosen. `cairnd keyspace set --help` lists the choices"};
  CAIRN_TRY(const json present, call.client.get(keyspace_api_path(call)));
  if (body.contains("prefixes")) {  // the API wants the present ones too
    for (const char* kind : {"prefixes", "pending_prefixes"}) {
      for (const json& prefix : present.at(kind)) {
        if (std::ranges::count(body.at("prefixes"), prefix) == 0) body.at("prefixes").push_back(prefix);
      }
    }
  }
  if (!call.input.has("--dry-run") && !call.input.has("--yes"))
    CAIRN_TRY_VOID(confirm_if_change_loses_data(call, body));
  return send_keyspace_request_and_print(call, "PATCH", keyspace_api_path(call), body);
}

// The API sends bytes that are not UTF-8 percent-encoded, in a field with another name.
JsonView make_binary_field_formatter(std::string name) {
  return [name = std::move(name)](const json& item) {
    const auto escaped = item.find(name + "_escaped");
    return escaped != item.end() ? percent_decoded_cell(*escaped) : value_cell(item.value(name, json()));
  };
}

Result<void> list_ordered_keys(const OperatorCall& call) {
  std::vector<ViewColumn> columns{{"KEY", "", make_binary_field_formatter("key")}};
  if (call.input.has("--values")) columns.push_back({"VALUE", "", make_binary_field_formatter("value")});
  return call.list(
      call.with_query(keyspace_api_path(call, "/keys"), {"--start", "--end", "--limit", "--reverse", "--values"}),
      table_view(std::move(columns)));
}

Result<void> list_time_series(const OperatorCall& call) {
  const auto labels = [](const json& list) {
    std::vector<std::string> pairs;
    for (const json& label : list)
      pairs.push_back(make_binary_field_formatter("name")(label) + "=" + make_binary_field_formatter("value")(label));
    return value_cell(pairs);
  };
  const JsonView series = table_view({{"KEY", "", make_binary_field_formatter("key")}, {"LABELS", "/labels", labels}});
  return call.list(call.with_query(keyspace_api_path(call, "/series"), {"filter", "--limit"}), [&](const json& found) {
    return series(found.at("series")) + fmt::format("{} in all\n", found.at("total").get<uint64_t>());
  });
}

Result<void> show_time_series_summary(const OperatorCall& call) {
  const JsonView columns = table_view({{"FROM", "/first_ms", unix_ms_to_utc_cell},
                                       {"SAMPLES", "/finite"},
                                       {"MIN", "/min"},
                                       {"AVERAGE", "/avg"},
                                       {"MAX", "/max"}});
  const std::string path = keyspace_api_path(call, fmt::format("/series/plot?width={}", call.number("--lines", 20)));
  return call.list(call.with_query(path + "&key=" + url_text(call.input.text("series")), {"--from", "--to"}),
                   [&](const json& plot) { return columns(plot.at("columns")); });
}

Result<void> list_keyspace_statistics(const OperatorCall& call) {
  return call.ask_nodes("GET", "/v1/node/keyspaces",
                        table_view({{"KEYSPACE", "/keyspace"},
                                    {"CONSENSUS", "/consensus"},
                                    {"COMMANDS", "/commands"},
                                    {"P50 US", "/latency_us/p50"},
                                    {"P99 US", "/latency_us/p99"},
                                    {"MESSAGES", "/messages"},
                                    {"SYNCS", "/syncs"},
                                    {"LAG", "/lag_entries"},
                                    {"REPAIRS", "/repairs"},
                                    {"UNAVAILABLE", "/unavailable"}}));
}

// The node deletes the keyspace after the backup that it may have to wait for, unless it stops meanwhile.
Result<void> delete_a_keyspace(const OperatorCall& call) {
  constexpr uint64_t kLimitSeconds = 30;
  CAIRN_TRY(const json answer, call.order("DELETE", keyspace_api_path(call), true));
  if (!answer.contains("job")) return {};
  const Result<void> saved = wait_for_backup_job(call, call.client, answer.at("job").get<std::string>());
  // The backup's result does not tell whether it has all of this keyspace. Only the deletion's own job does, unless the
  // node is older or has restarted.
  if (answer.contains("deletion_job")) {
    Result<void> deleted = wait_for_job_result(call, call.client, answer.at("deletion_job").get<std::string>());
    if (deleted || deleted.error().code != ErrorCode::kNotFound) return deleted;
  }
  CAIRN_TRY_VOID(saved);
  const auto look = [&]() -> Result<std::optional<WorkLeft>> {
    const Result<json> keyspace = call.client.get(keyspace_api_path(call));
    if (keyspace) return std::optional(WorkLeft{0, 1, "keyspaces"});
    if (keyspace.error().code == ErrorCode::kNotFound) return std::optional<WorkLeft>();
    return keyspace.error();
  };
  if (wait_for_work(call, "the deletion", look, kLimitSeconds)) return {};
  return Error{ErrorCode::kUnavailable,
               "the backup is complete, but the keyspace has not been deleted yet; repeat the command"};
}

}  // namespace

void add_keyspace_commands(CliTable& table) {
  const CliArgument name{"name", "NAME", "of the keyspace", true};
  const auto choices = [&](bool of_new) {
    std::vector<CliArgument> arguments{name};
    for (const KeyspaceOption& option : keyspace_options(of_new)) arguments.push_back(option.argument);
    if (of_new) {
      arguments.insert(arguments.end(),
                       {{"--move-keys", "", "move the existing keys with the prefixes, while they are in use"},
                        kMaxPauseOption,
                        kNoWaitOption,
                        kTimeoutOption});
    }
    arguments.insert(arguments.end(), {kDryRunOption, kYesOption});
    return arguments;
  };
  CliCommand set = operator_command("keyspace set", "change a keyspace's settings, persistently and on all nodes",
                                    choices(false), change_a_keyspace);
  set.fixed = {"--name"};
  for (const KeyspaceOption& option : keyspace_options(true)) {
    if (std::ranges::count(set.arguments, option.argument.name, &CliArgument::name) == 0)
      set.fixed.push_back(option.argument.name);
  }
  table.insert(
      table.end(),
      {{.name = "keyspace", .summary = "inspect keyspaces, and create, change, convert and delete them"},
       operator_command("keyspace list", "list the keyspaces and their settings", {},
                        [](const OperatorCall& call) { return call.list("/v1/keyspaces", keyspaces_view); }),
       operator_command("keyspace show", "show the details of one keyspace", {name},
                        [](const OperatorCall& call) {
                          return call.list(keyspace_api_path(call),
                                           [](const json& one) { return fields_view(with_manual_names(one)); });
                        }),
       operator_command("keyspace create", "create a keyspace", choices(true), create_a_keyspace),
       set,
       operator_command("keyspace convert", "change a keyspace's sharding or consensus while it is in use",
                        conversion_arguments(name), convert_a_keyspace),
       operator_command("keyspace renumber", "give a keyspace with a number from 1 to 15 one from 16 upward",
                        {name, {"--number", "N", "for SELECT (the next one)"}, kDryRunOption, kYesOption},
                        renumber_a_keyspace),
       operator_command("keyspace confirm-prefixes",
                        "let FLUSHDB and users of database 0 reach the keys of old prefix rules",
                        {name, kDryRunOption, kYesOption}, confirm_prefixes_of_a_keyspace),
       operator_command("keyspace move-prefix", "move keys back into default, or into another existing keyspace",
                        {{"--prefix", "PREFIX", "of the keys; may be repeated", true, true},
                         {"--to", "NAME", "the keyspace that gets them", true},
                         kMaxPauseOption,
                         kDryRunOption,
                         kYesOption,
                         kNoWaitOption,
                         kTimeoutOption},
                        move_prefixes_into_a_keyspace),
       operator_command("keyspace delete", "delete a keyspace with all its keys", {name, kDryRunOption, kYesOption},
                        delete_a_keyspace),
       operator_command("keyspace keys", "list keys of an ordered keyspace, or of one tag",
                        {name,
                         {"--start", "KEY", "the lowest one"},
                         {"--end", "KEY", "only those below it"},
                         {"--limit", "N", "maximum number to show (100)"},
                         {"--reverse", "", "the highest one first"},
                         {"--values", "", "with the values of strings"}},
                        list_ordered_keys),
       operator_command("keyspace series", "list time series by their labels",
                        {name,
                         {"filter", "FILTER", "as for TS.QUERYINDEX, in one word", true},
                         {"--limit", "N", "maximum number to show (100)"}},
                        list_time_series),
       operator_command("keyspace samples", "summarize one time series in a few lines",
                        {name,
                         {"series", "KEY", "of the series", true},
                         {"--from", "N", "the earliest time, in ms since 1970"},
                         {"--to", "N", "the latest time"},
                         {"--lines", "N", "maximum number to show (20)"}},
                        show_time_series_summary),
       operator_command("keyspace figures", "show what a node has done for each keyspace", {kNodesOption},
                        list_keyspace_statistics)});
}

}  // namespace cairn::server
