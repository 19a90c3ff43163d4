// What changes in a running node: its configuration, and the figures of its commands.
#include <fmt/format.h>

#include <algorithm>

#include "base/ascii.h"
#include "base/text.h"
#include "server/admin/admin_api.h"
#include "server/admin/config_json.h"
#include "server/admin/data_routes.h"
#include "server/admin/keyspace_figures.h"
#include "server/session/stats/command_stats.h"

namespace cairn::server {
namespace {

using nlohmann::json;

// A member of a PATCH as a file would have it.
std::string as_text(const json& value) {
  if (value.is_string()) return value.get<std::string>();
  return value.dump();
}

AdminReply config_conflict_reply() {
  return Problem{.status = 412,
                 .detail = "the configuration is another one by now",
                 .hint = "GET /v1/config again; its ETag is what If-Match needs.",
                 .field = "if-match"}
      .reply();
}

AdminReply config_refusal(const Error& error, const json& body) {
  if (error.message == kConfigChangedMeanwhile) return config_conflict_reply();
  if (error.code == ErrorCode::kOutcomeUnknown) return Problem{.status = 504, .detail = error.message}.reply();
  Problem problem{.status = 400,
                  .detail = error.message,
                  .hint = "Nothing was changed.",
                  .retryable = error.code == ErrorCode::kUnavailable};
  if (error.message.starts_with("CLUSTERDOWN")) {
    problem.status = 503;
    problem.hint += " With scope=node, or `cairnd config set --node`, a node changes without the cluster.";
  }
  // The error names the key that is wrong.
  for (const auto& member : body.items()) {
    if (problem.field.empty() && error.message.contains("`" + member.key() + "`")) problem.field = member.key();
  }
  return problem.reply();
}

void patch(const AdminSources& s, const CallPointer& call, const AdminDone& done) {
  const std::string* wanted = call->request.header("if-match");
  const std::string* scope = call->text("scope");
  ConfigRequest request{.values = {},
                        .only_this_node = scope != nullptr && *scope == "node",
                        .fails_after_other_change = wanted != nullptr && *wanted != "*"};
  if (request.fails_after_other_change && *wanted != config_tag(*s.config)) return done(config_conflict_reply());
  for (const auto& [name, value] : call->body.items()) {
    if (config::find_key(name) == nullptr) {
      return done(Problem{.status = 400,
                          .detail = fmt::format("there is no key `{}`", name),
                          .hint = "/v1/config lists them.",
                          .field = name}
                      .reply());
    }
    if (value.is_null()) {
      request.removed.push_back(name);
    } else {
      request.values.emplace_back(name, as_text(value));
    }
  }
  s.live.change_config(request, [&s, call, done](const Result<std::vector<ConfigChange>>& applied) {
    if (!applied) return done(config_refusal(applied.error(), call->body));
    json list = json::array();
    for (const ConfigChange& change : *applied) {
      audit(s, call->request, "config", change.key);
      list.push_back({{"key", change.key},
                      {"before", change.before},
                      {"after", change.after},
                      {"scope", change.is_stored ? "cluster" : "node"}});
    }
    AdminReply reply = json_reply(list);
    reply.headers.emplace_back("ETag", config_tag(*s.config));
    done(std::move(reply));
  });
}

void slow_commands(const AdminSources& s, const CallPointer& call, const AdminDone& done) {
  const uint64_t limit = call->number("limit").value_or(128);
  const bool with_arguments = acl_rules_allow(s, *call, KeyspaceId{}, {{"SLOWLOG", "GET"}});
  json list = json::array();
  for (const SlowLog::Entry& command : s.live.slow_log->entries()) {
    if (list.size() >= limit) break;
    json arguments = json::array();
    std::vector<std::string_view> words = unpack_arguments(command.arguments);
    if (!with_arguments && words.size() > 1) words = {words.front(), "(hidden)"};
    for (const std::string_view word : words) arguments.push_back(hex_escaped(word, "\\"));
    list.push_back({{"id", command.id},
                    {"at", command.second},
                    {"duration_us", command.us},
                    {"arguments", std::move(arguments)},
                    {"client", command.client},
                    {"client_name", hex_escaped(command.name, "\\")}});
  }
  done(json_reply(list));
}

json figures_json(const NodeAdmin& node) {
  json list = json::array();
  for (const KeyspaceFigures& one : keyspace_figures(node)) {
    const auto quantile_us = [&](double share) { return static_cast<uint64_t>(one.latency.quantile_s(share) * 1e6); };
    list.push_back({{"keyspace", one.name},
                    {"consensus", one.consensus},
                    {"replicas", one.replicas},
                    {"commands", one.latency.total()},
                    {"latency_us",
                     {{"count", one.latency.total()},
                      {"sum", one.latency.sum_ns / kMicrosecond},
                      {"p50", quantile_us(0.5)},
                      {"p99", quantile_us(0.99)}}},
                    {"messages", one.messages},
                    {"syncs", one.syncs},
                    {"lag_entries", one.lag_entries},
                    {"repairs", one.repairs},
                    {"unavailable", one.unavailable}});
  }
  return list;
}

json command_figures_json(const CommandStats& stats) {
  json list = json::array();
  const auto add = [&](const std::string& name, const CommandStats::Entry& entry) {
    if (entry.calls.get() == 0 && entry.rejected.get() == 0) return;
    const auto quantile = [&](double share) { return entry.times ? json(entry.times->quantile_us(share)) : json(); };
    list.push_back({{"command", name},
                    {"calls", entry.calls.get()},
                    {"failed", entry.failed.get()},
                    {"rejected", entry.rejected.get()},
                    {"total_us", entry.us.get()},
                    {"p50_us", quantile(0.5)},
                    {"p99_us", quantile(0.99)}});
  };
  for (const CommandSpec& spec : command_table()) add(ascii_lower(spec.name), stats.of(spec));
  size_t place = CommandStats::kCommandsMax;
  for (const SubcommandSpec& sub : subcommand_table())
    add(ascii_lower(sub.container) + "|" + ascii_lower(sub.name), stats.by_command.at(place++));
  return list;
}

}  // namespace

void add_live_routes(RouteTable& table, const AdminSources& s) {
  table.push_back(
      {.method = "GET",
       .path = "/v1/node/keyspaces",
       .id = "listKeyspaceFigures",
       .summary = "What this node has done for each keyspace since its start",
       .access = Access::kViewer,
       .runs_on = RunsOn::kRangeLoop,
       .parameters = {},
       .body = {},
       .answers = {{200, kJson, R"({"type": "array", "items": {"$ref": "#/components/schemas/KeyspaceFigures"}})",
                    "The oldest keyspace first"}},
       .run = [&s](const CallPointer&, const AdminDone& done) { done(json_reply(figures_json(*s.node))); }});
  table.push_back(
      {.method = "GET",
       .path = "/v1/node/commands",
       .id = "listCommandFigures",
       .summary = "Calls and latency by command, of this node's clients since its start or CONFIG RESETSTAT",
       .access = Access::kViewer,
       .runs_on = RunsOn::kRangeLoop,
       .parameters = {},
       .body = {},
       .answers = {{200, kJson, R"({"type": "array", "items": {"$ref": "#/components/schemas/CommandFigures"}})",
                    "The commands that clients have sent"}},
       .run = [&s](const CallPointer&, const AdminDone& done) { done(json_reply(command_figures_json(*s.stats))); }});
  if (s.live.change_config) {
    table.push_back(
        {.method = "PATCH",
         .path = "/v1/config",
         .id = "patchConfig",
         .summary = "Stores cluster settings, and changes node settings here; null removes a value; If-Match guards "
                    "against a change in between",
         .access = Access::kAdmin,
         .runs_on = RunsOn::kRangeLoop,
         .parameters = {{.name = "scope",
                         .kind = ParameterKind::kChoice,
                         .help = "node: changes only this node, until it restarts or reloads",
                         .example = "node",
                         .choices = "cluster|node"}},
         .body = "ConfigChanges",
         .answers = {{200, kJson, R"({"type": "array", "items": {"$ref": "#/components/schemas/ConfigChange"}})",
                      "The values that changed"},
                     {412, kProblemJson, "Problem", "If-Match names another state of the configuration"},
                     {504, kProblemJson, "Problem", "The change may have taken effect, or has on some nodes"}},
         .run = [&s](const CallPointer& call, const AdminDone& done) { patch(s, call, done); }});
  }
  if (s.live.slow_log != nullptr) {
    table.push_back(
        {.method = "GET",
         .path = "/v1/node/slow-commands",
         .id = "listSlowCommands",
         .summary = "Recent slow commands of this node's clients, as in SLOWLOG",
         .access = Access::kOperator,
         .runs_on = RunsOn::kRangeLoop,
         .parameters = {{.name = "limit",
                         .kind = ParameterKind::kNumber,
                         .help = "the most commands to list",
                         .example = "10",
                         .low = 1,
                         .high = 1000}},
         .body = {},
         .answers = {{200, kJson, R"({"type": "array", "items": {"$ref": "#/components/schemas/SlowCommand"}})",
                      "Newest first"}},
         .run = [&s](const CallPointer& call, const AdminDone& done) { slow_commands(s, call, done); }});
  }
}

}  // namespace cairn::server
