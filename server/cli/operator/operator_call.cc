#include "server/cli/operator/operator_call.h"

#include <fmt/format.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cstdio>

#include "base/text.h"
#include "server/cli/parts/terminal_text.h"
#include "server/cluster/planner/keyspace_grants.h"
#include "server/daemon/daemon.h"

namespace cairn::server {
namespace {

using nlohmann::json;

constexpr uint64_t kArgumentMax = (uint64_t{1} << 53U) - 1;  // as in the API

std::optional<uint64_t> whole_number(std::string_view text) {
  uint64_t number = 0;
  return parse_whole_text(text, number) && number <= kArgumentMax ? std::optional(number) : std::nullopt;
}

std::string effect_view(const json& grant) {
  return terminal_text((grant.at("dry_run").get<bool>() ? "dry run: " : "") + grant.at("effect").get<std::string>()) +
         "\n";
}

}  // namespace

uint64_t OperatorCall::number(std::string_view name, uint64_t otherwise) const {
  return whole_number(input.text(name)).value_or(otherwise);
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

void OperatorCall::show(const json& answer, const JsonView& view) const {
  fmt::print("{}", input.has("--json") ? json_text(answer) : view(answer));
  std::fflush(stdout);
}

void OperatorCall::tell(std::string_view line) const {
  fmt::print(input.has("--json") ? stderr : stdout, "{}\n", terminal_text(line));
  std::fflush(stdout);
}

Result<void> OperatorCall::list(const std::string& path, const JsonView& view) const {
  CAIRN_TRY(const json answer, client.get(path));
  show(answer, view);
  return {};
}

Result<void> OperatorCall::confirm(std::string_view what) const {
  if (input.has("--yes")) return {};
  if (::isatty(STDIN_FILENO) == 0) {
    return Error{ErrorCode::kInvalidArgument,
                 fmt::format("nothing was changed: there is no terminal to ask at. With --yes: {}", what)};
  }
  fmt::print(stderr, "{}.\nGo on? [y/N] ", terminal_text(what));
  std::array<char, 16> line{};
  const std::string_view reply = std::fgets(line.data(), line.size(), stdin) != nullptr ? line.data() : "";
  if (reply == "y\n" || reply == "Y\n" || reply == "yes\n") return {};
  return Error{ErrorCode::kUnavailable, "nothing was changed"};
}

Result<json> OperatorCall::order(const std::string& method, const std::string& path, bool destroys) const {
  if (input.has("--dry-run") || (destroys && !input.has("--yes"))) {
    CAIRN_TRY(const json plan, client.call(method, path + (path.contains('?') ? '&' : '?') + "dry_run=true"));
    if (input.has("--dry-run")) {
      show(plan, effect_view);
      return json();
    }
    CAIRN_TRY_VOID(confirm(plan.at("effect").get<std::string>()));
  }
  CAIRN_TRY(json answer, client.call(method, path));
  show(answer, answer.contains("effect") ? effect_view : fields_view);
  return answer;
}

Result<void> OperatorCall::on_nodes(const NodeWork& work, const JsonView& view, std::string_view otherwise) const {
  const std::string chosen = input.text("--node", otherwise);
  if (chosen.empty()) {
    CAIRN_TRY(const json answer, work(client));
    show(answer, view);
    return {};
  }
  if (chosen != "all" && number("--node") == 0)
    return Error{ErrorCode::kInvalidArgument, fmt::format("--node takes the id of a node or all, not '{}'", chosen)};
  CAIRN_TRY(const std::vector<ClusterMember> members, members_of(client, number("--node")));
  json answers = json::array();
  std::vector<uint64_t> failed;
  for (const ClusterMember& member : members) {
    const Result<json> answer = member.client ? work(*member.client) : member.client.error();
    const bool wrong = !answer && member.client && answer.error().code == ErrorCode::kInvalidArgument;
    if (!answer && (members.size() == 1 || (wrong && answers.size() == failed.size()))) return answer.error();
    if (!answer) failed.push_back(member.id);
    answers.push_back(
        {{"node", member.id}, {answer ? "answer" : "error", answer ? *answer : json(answer.error().message)}});
    if (input.has("--json")) continue;
    const std::string text = answer ? view(*answer) : terminal_text(answer.error().message) + "\n";
    if (chosen == "all") fmt::print("node {}:{}", member.id, std::ranges::count(text, '\n') > 1 ? '\n' : ' ');
    fmt::print("{}", text);
    std::fflush(stdout);
  }
  if (input.has("--json")) show(answers, {});
  if (failed.empty()) return {};
  return Error{ErrorCode::kUnavailable, fmt::format("it has failed on node {}", fmt::join(failed, ", "))};
}

Result<void> OperatorCall::ask_nodes(const std::string& method, const std::string& path, const JsonView& view) const {
  return on_nodes([&](const AdminClient& node) { return node.call(method, path); }, view);
}

std::vector<CliArgument> connection_options() {
  return {{"--address", "ADDRESS", "HOST:PORT or URL of any node's admin API"},
          {"--config", "FILE", "take address and token from this configuration (/etc/cairn/cairn.yaml)"},
          {"--token-file", "FILE", "its first line is the token of the admin API"},
          {"--user", "USER", "log in as this user; the password is in CAIRN_PASSWORD or --password-file"},
          {"--password-file", "FILE", "its first line is the password of --user"},
          {"--cacert", "FILE", "use HTTPS, and trust these authorities (those of the configuration and the machine)"},
          {"--cert", "FILE", "show this certificate to the node"},
          {"--key", "FILE", "the private key of --cert (that file, with the ending .key)"},
          {"--json", "", "print JSON, for programs"}};
}

Result<void> check_numbers(const std::vector<CliArgument>& arguments, const CliInput& input) {
  for (const CliArgument& argument : arguments) {
    const std::string_view kind = argument.value;
    const bool counts = kind == "N" || kind == "NODE" || kind == "RANGE" || kind == "SECONDS";
    if (!counts || !input.has(argument.name) || whole_number(input.text(argument.name))) continue;
    return Error{ErrorCode::kInvalidArgument,
                 fmt::format("{} takes a whole number, not '{}'", argument.name, input.text(argument.name))};
  }
  return {};
}

int exit_code_of(const Error& error) {
  fmt::print(stderr, "cairnd: {}\n", terminal_text(error.message));
  return error.code == ErrorCode::kInvalidArgument ? kExitConfiguration : kExitRunTime;
}

CliCommand operator_command(std::string_view name, std::string_view summary, std::vector<CliArgument> arguments,
                            OperatorRun run) {
  // Where --key names a key of the data, that of a certificate lies beside it.
  const bool has_own_key = std::ranges::count(arguments, "--key", &CliArgument::name) > 0;
  std::ranges::copy_if(connection_options(), std::back_inserter(arguments),
                       [&](const CliArgument& option) { return !has_own_key || option.name != "--key"; });
  auto attempt = [arguments, has_own_key, run = std::move(run)](const CliInput& input) -> Result<void> {
    CAIRN_TRY_VOID(check_numbers(arguments, input));
    for (const CliArgument& argument : arguments) {
      if (argument.value == "NAME" && input.has(argument.name))
        CAIRN_TRY_VOID(check_keyspace_name(input.text(argument.name)));
    }
    CliInput of_connection = input;
    if (has_own_key) of_connection.given.erase("--key");
    CAIRN_TRY(const AdminClient client, AdminClient::of(input.text("--address"), of_connection));
    try {
      return run({input, client});
    } catch (const json::exception&) {
      return Error{ErrorCode::kUnsupported, client.address + ": it does not answer as a node of this version does"};
    }
  };
  return {.name = name,
          .summary = summary,
          .arguments = std::move(arguments),
          .run = [attempt = std::move(attempt)](const CliInput& input) {
            const Result<void> done = attempt(input);
            return done ? kExitClean : exit_code_of(done.error());
          }};
}

}  // namespace cairn::server
