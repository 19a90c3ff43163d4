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

  // Returns the value of an argument that help shows as N, NODE, RANGE or SECONDS. Such values have been checked,
  // and the name of a node has been replaced by its number.
  uint64_t number(std::string_view name, uint64_t default_value = 0) const;
  // `path` with a parameter for each of these options that was given: "--dry-run" makes "dry_run=true".
  std::string with_query(std::string path, std::initializer_list<std::string_view> options) const;

  // Prints the answer through `view`, or as it is with --json.
  void print_response(const nlohmann::json& answer, const JsonView& view) const;
  void tell(std::string_view line) const;  // Prints a line for people. With --json it goes to standard error.
  Result<void> list(const std::string& path, const JsonView& view) const;

  // Succeeds at once with --yes. Otherwise it needs a terminal, and asks `what` there.
  Result<void> confirm(std::string_view what) const;
  // Sends a changing request that supports dry runs, and shows its effect. Returns null after a dry run. With
  // `needs_confirmation` it asks for confirmation first.
  Result<nlohmann::json> order(const std::string& method, const std::string& path,
                               bool needs_confirmation = false) const;

  // Shows what `work` gives at the asked node, or at those of --node. It continues after a node has failed, but not
  // after a wrong request.
  using NodeWork = std::function<Result<nlohmann::json>(const AdminClient&)>;
  Result<void> on_nodes(const NodeWork& work, const JsonView& view, std::string_view default_nodes = {}) const;
  Result<void> ask_nodes(const std::string& method, const std::string& path, const JsonView& view) const;
};

// Shows the consequences that the request's dry run lists, asks for confirmation, and returns the answer to the
// request. Returns null after --dry-run.
Result<nlohmann::json> explain_confirm_and_post(const OperatorCall& call, const std::string& path,
                                                const nlohmann::json& body);

inline const CliArgument kDryRunOption{"--dry-run", "", "say what would happen, and change nothing"};
inline const CliArgument kYesOption{"--yes", "", "do not ask"};
inline const CliArgument kNoWaitOption{"--no-wait", "", "do not wait for completion"};
inline const CliArgument kTimeoutOption{"--timeout", "SECONDS", "stop waiting after this time; the work continues"};
inline const CliArgument kNodesOption{"--node", "NODE|all",
                                      "send to this node, or to all; default: the node contacted"};
std::vector<CliArgument> connection_options();  // --address, --config, those of the login and of TLS, --json

// operator_command() adds connection_options() to the arguments. The command exits with 2 if the command line or the
// token is wrong, and with 1 after any other error. A value that help shows as NAME must have the form of a keyspace's
// name.
using OperatorRun = std::function<Result<void>(const OperatorCall&)>;
CliCommand operator_command(std::string_view name, std::string_view summary, std::vector<CliArgument> arguments,
                            OperatorRun run);

Result<void> check_numeric_arguments(const std::vector<CliArgument>& arguments, const CliInput& input);
int print_error_and_get_exit_code(const Error& error);  // Prints the error, and returns the exit code for it.

}  // namespace cairn::server
