// What all commands for a running cluster share: their options, the way to the node, questions, output and exit codes.
#pragma once

#include <functional>
#include <initializer_list>
#include <string>
#include <string_view>

#include "server/cli/operator/admin_client.h"
#include "server/cli/operator/views.h"
#include "server/cli/parts/command.h"

namespace cairn::server {

struct OperatorCall {
  const CliInput& input;
  AdminClient client;

  // Of an argument whose value is shown as N, NODE, RANGE or SECONDS: such ones are checked.
  uint64_t number(std::string_view name, uint64_t otherwise = 0) const;
  // `path` with a parameter for each of these options that was given: "--dry-run" makes "dry_run=true".
  std::string with_query(std::string path, std::initializer_list<std::string_view> options) const;

  void show(const nlohmann::json& answer, const JsonView& view) const;  // or as it is, with --json
  void tell(std::string_view line) const;                               // for people: with --json on standard error
  Result<void> list(const std::string& path, const JsonView& view) const;

  // Passes with --yes. Else it needs a terminal, and a yes to `what` there.
  Result<void> confirm(std::string_view what) const;
  // A request that knows dry runs, and its effect. Null: it was a dry run. `destroys`: it asks first.
  Result<nlohmann::json> order(const std::string& method, const std::string& path, bool destroys = false) const;

  // Shows what `work` gives at the asked node, or at those of --node. It goes on after a node has failed, but not after
  // a wrong request.
  using NodeWork = std::function<Result<nlohmann::json>(const AdminClient&)>;
  Result<void> on_nodes(const NodeWork& work, const JsonView& view, std::string_view otherwise = {}) const;
  Result<void> ask_nodes(const std::string& method, const std::string& path, const JsonView& view) const;
};

inline const CliArgument kDryRunOption{"--dry-run", "", "say what would happen, and change nothing"};
inline const CliArgument kYesOption{"--yes", "", "do not ask"};
inline const CliArgument kNoWaitOption{"--no-wait", "", "do not wait for the end"};
inline const CliArgument kTimeoutOption{"--timeout", "SECONDS", "stop waiting after so long; the work goes on"};
inline const CliArgument kNodesOption{"--node", "NODE|all", "go to that node, or to all; default: the asked one"};
std::vector<CliArgument> connection_options();  // --address, --config, those of the login and of TLS, --json

// With connection_options(). Exit code 2: the command line or the token is wrong. 1: any other error.
// A value that is shown as NAME must have the form of a keyspace's name.
using OperatorRun = std::function<Result<void>(const OperatorCall&)>;
CliCommand operator_command(std::string_view name, std::string_view summary, std::vector<CliArgument> arguments,
                            OperatorRun run);

Result<void> check_numbers(const std::vector<CliArgument>& arguments, const CliInput& input);
int exit_code_of(const Error& error);  // and prints it

}  // namespace cairn::server
