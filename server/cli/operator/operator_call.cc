#include "server/cli/operator/operator_call.h"

#include <fmt/format.h>
#include <fmt/ranges.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cstdio>
#include <map>
#include <ranges>
#include <set>

#include "base/text.h"
#include "server/cli/parts/terminal_text.h"
#include "server/cluster/planner/keyspace_grants.h"
#include "server/daemon/daemon.h"

namespace cairn::server {
namespace {

using nlohmann::json;

constexpr uint64_t kArgumentMax = (uint64_t{1} << 53U) - 1;  // as in the API

std::optional<uint64_t> parse_bounded_cli_number(std::string_view text) {
  uint64_t number = 0;
  return parse_whole_text(text, number) && number <= kArgumentMax ? std::optional(number) : std::nullopt;
}

std::string format_operation_effect(const json& grant) {
  return terminal_text((grant.at("dry_run").get<bool>() ? "dry run: " : "") + grant.at("effect").get<std::string>()) +
         "\n";
}

std::string answer_of_node_text(const json& one, const JsonView& view, bool with_heading) {
  std::string text =
      one.contains("answer") ? view(one.at("answer")) : terminal_text(value_cell(one.at("error"))) + "\n";
  if (!with_heading) return text;
  const std::string name = one.at("name") == "" ? "" : " (" + terminal_text(value_cell(one.at("name"))) + ")";
  return fmt::format("node {}{}:{}{}", one.at("node").get<uint64_t>(), name,
                     std::ranges::count(text, '\n') > 1 ? '\n' : ' ', text);
}

// Replaces the names of nodes by their numbers. That happens once, so a question and the change behind it mean the same
// node even if a name goes to another one in between.
Result<CliInput> resolve_node_names_in_arguments(const std::vector<CliArgument>& arguments, CliInput input,
                                                 const AdminClient& client) {
  for (const CliArgument& argument : arguments) {
    const std::string text = input.text(argument.name);
    if (!argument.value.starts_with("NODE") || !input.has(argument.name)) continue;
    if (argument.value == "NODE|all" && text == "all") continue;
    std::vector<std::string> words;
    if (argument.value == "NODES") {
      for (const auto word : std::views::split(text, ',')) words.emplace_back(std::string_view(word));
    } else {
      words.push_back(text);
    }
    for (std::string& word : words) {
      const Result<uint64_t> number = resolve_node_id(client, word);
      if (number && *number <= kArgumentMax) {
        word = std::to_string(*number);
        continue;
      }
      if (!number && number.error().code != ErrorCode::kNotFound) return number.error();
      return Error{ErrorCode::kInvalidArgument,
                   fmt::format("{} takes a whole number or the name of a node, not '{}'. `cairnd node list` lists them",
                               argument.name, word)};
    }
    input.given[std::string(argument.name)] = {fmt::format("{}", fmt::join(words, ","))};
  }
  return input;
}

std::string consequences_view(const json& plan) {
  std::string text;
  for (const json& line : plan.at("consequences")) text += "  - " + terminal_text(line.get<std::string>()) + "\n";
  return text;
}

}  // namespace

uint64_t OperatorCall::number(std::string_view name, uint64_t default_value) const {
  return parse_bounded_cli_number(input.text(name)).value_or(default_value);
}

std::string OperatorCall::with_query(std::string path, std::initializer_list<std::string_view> options) const {
  for (const std::string_view option : options) {
    if (!input.has(option)) continue;
    std::string name(option.substr(option.find_first_not_of('-')));
    std::ranges::replace(name, '-', '_');
    path += fmt::format("{}{}={}", path.contains('?') ? '&' : '?', name, url_text(input.text(option)));
  }
  return path;
}

void OperatorCall::print_response(const json& answer, const JsonView& view) const {
  fmt::print("{}", input.has("--json") ? pretty_json_text(answer) : view(answer));
  std::fflush(stdout);
}

void OperatorCall::tell(std::string_view line) const {
  fmt::print(input.has("--json") ? stderr : stdout, "{}\n", terminal_text(line));
  std::fflush(stdout);
}

Result<void> OperatorCall::list(const std::string& path, const JsonView& view) const {
  CAIRN_TRY(const json answer, client.get(path));
  print_response(answer, view);
  return {};
}

Result<void> OperatorCall::confirm(std::string_view what) const {
  if (input.has("--yes")) return {};
  if (::isatty(STDIN_FILENO) == 0) {
    return Error{ErrorCode::kInvalidArgument,
                 fmt::format("nothing was changed: there is no terminal for confirmation. With --yes: {}", what)};
  }
  fmt::print(stderr, "{}.\nGo on? [y/N] ", terminal_text(what));
  std::array<char, 16> line{};
  const std::string_view reply = std::fgets(line.data(), line.size(), stdin) != nullptr ? line.data() : "";
  if (reply == "y\n" || reply == "Y\n" || reply == "yes\n") return {};
  return Error{ErrorCode::kUnavailable, "nothing was changed"};
}

Result<json> OperatorCall::order(const std::string& method, const std::string& path, bool needs_confirmation) const {
  if (input.has("--dry-run") || (needs_confirmation && !input.has("--yes"))) {
    CAIRN_TRY(const json plan, client.call(method, path + (path.contains('?') ? '&' : '?') + "dry_run=true"));
    if (input.has("--dry-run")) {
      print_response(plan, format_operation_effect);
      return json();
    }
    CAIRN_TRY_VOID(confirm(plan.at("effect").get<std::string>()));
  }
  CAIRN_TRY(json answer, client.call(method, path));
  print_response(answer, answer.contains("effect") ? format_operation_effect : fields_view);
  return answer;
}

Result<json> explain_confirm_and_post(const OperatorCall& call, const std::string& path, const json& body) {
  CAIRN_TRY(const json plan, call.client.call("POST", path + "?dry_run=true", body));
  const auto effect = plan.at("effect").get<std::string>();
  if (call.input.has("--dry-run")) {
    call.print_response(
        plan, [&](const json&) { return terminal_text("dry run: " + effect) + "\n" + consequences_view(plan); });
    return json();
  }
  fmt::print(stderr, "{}\n{}", terminal_text(effect), consequences_view(plan));
  CAIRN_TRY_VOID(call.confirm(effect));
  return call.client.call("POST", path, body);
}

Result<void> OperatorCall::on_nodes(const NodeWork& work, const JsonView& view, std::string_view default_nodes) const {
  const std::string chosen = input.text("--node", default_nodes);
  if (chosen.empty()) {
    CAIRN_TRY(const json answer, work(client));
    print_response(answer, view);
    return {};
  }
  if (chosen != "all" && number("--node") == 0)
    return Error{ErrorCode::kInvalidArgument,
                 fmt::format("--node takes the number or name of a node, or all, not '{}'", chosen)};
  CAIRN_TRY(std::vector<ClusterMember> members, fetch_cluster_members(client, number("--node")));
  // The contacted node forwards the requests, so it is changed last. A change of its TLS settings or its secret could
  // make the others unreachable.
  std::ranges::stable_partition(members, [](const ClusterMember& one) { return !one.client || one.client->node != 0; });
  std::map<uint64_t, json> by_node;
  std::set<uint64_t> failed;
  for (const ClusterMember& member : members) {
    const Result<json> answer = member.client ? work(*member.client) : member.client.error();
    const bool wrong = !answer && member.client && answer.error().code == ErrorCode::kInvalidArgument;
    if (!answer && (members.size() == 1 || (wrong && by_node.size() == failed.size()))) return answer.error();
    if (!answer) failed.insert(member.id);
    by_node[member.id] = {{"node", member.id},
                          {"name", member.name},
                          {answer ? "answer" : "error", answer ? *answer : json(answer.error().message)}};
  }
  json answers = json::array();
  for (auto& [id, one] : by_node) answers.push_back(std::move(one));
  print_response(answers, [&](const json&) {
    std::string all;
    for (const json& one : answers) all += answer_of_node_text(one, view, chosen == "all");
    return all;
  });
  if (failed.empty()) return {};
  return Error{ErrorCode::kUnavailable, fmt::format("it has failed on node {}", fmt::join(failed, ", "))};
}

Result<void> OperatorCall::ask_nodes(const std::string& method, const std::string& path, const JsonView& view) const {
  return on_nodes([&](const AdminClient& node) { return node.call(method, path); }, view);
}

std::vector<CliArgument> connection_options() {
  return {{"--address", "ADDRESS", "HOST:PORT or URL of any node's admin API"},
          {"--config", "FILE", "take address and token from this configuration (/etc/cairn/cairn.yaml)"},
          {"--token-file", "FILE", "file whose first line is the token of the admin API"},
          {"--user", "USER", "log in as this user; the password is in CAIRN_PASSWORD or --password-file"},
          {"--password-file", "FILE", "file whose first line is the password of --user"},
          {"--cacert", "FILE", "use HTTPS, and trust these CAs (the configured and system CAs)"},
          {"--cert", "FILE", "present this certificate to the node"},
          {"--key", "FILE", "the private key of --cert (that file, with the ending .key)"},
          {"--json", "", "print JSON, for programs"}};
}

Result<void> check_numeric_arguments(const std::vector<CliArgument>& arguments, const CliInput& input) {
  for (const CliArgument& argument : arguments) {
    const std::string_view kind = argument.value;
    const bool counts = kind == "N" || kind == "RANGE" || kind == "SECONDS";
    if (!counts || !input.has(argument.name) || parse_bounded_cli_number(input.text(argument.name))) continue;
    return Error{ErrorCode::kInvalidArgument,
                 fmt::format("{} takes a whole number, not '{}'", argument.name, input.text(argument.name))};
  }
  return {};
}

int print_error_and_get_exit_code(const Error& error) {
  fmt::print(stderr, "cairnd: {}\n", terminal_text(error.message));
  return error.code == ErrorCode::kInvalidArgument ? kExitConfiguration : kExitRunTime;
}

CliCommand operator_command(std::string_view name, std::string_view summary, std::vector<CliArgument> arguments,
                            OperatorRun run) {
  // If the command uses --key for a database key, the TLS private key is looked for next to the certificate.
  const bool has_own_key = std::ranges::count(arguments, "--key", &CliArgument::name) > 0;
  std::ranges::copy_if(connection_options(), std::back_inserter(arguments),
                       [&](const CliArgument& option) { return !has_own_key || option.name != "--key"; });
  auto attempt = [arguments, has_own_key, run = std::move(run)](const CliInput& input) -> Result<void> {
    CAIRN_TRY_VOID(check_numeric_arguments(arguments, input));
    for (const CliArgument& argument : arguments) {
      if (argument.value == "NAME" && input.has(argument.name))
        CAIRN_TRY_VOID(check_keyspace_name(input.text(argument.name)));
    }
    CliInput of_connection = input;
    if (has_own_key) of_connection.given.erase("--key");
    CAIRN_TRY(const AdminClient client, AdminClient::from_cli_options(input.text("--address"), of_connection));
    try {
      CAIRN_TRY(const CliInput resolved, resolve_node_names_in_arguments(arguments, input, client));
      return run({resolved, client});
    } catch (const json::exception&) {
      return Error{ErrorCode::kUnsupported, client.address + ": it does not answer as a node of this version does"};
    }
  };
  return {.name = name,
          .summary = summary,
          .arguments = std::move(arguments),
          .run = [attempt = std::move(attempt)](const CliInput& input) {
            const Result<void> done = attempt(input);
            return done ? kExitClean : print_error_and_get_exit_code(done.error());
          }};
}

}  // namespace cairn::server
