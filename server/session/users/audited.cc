#include "server/session/users/audited.h"

#include "server/commands/acl/user.h"

namespace cairn::server {
namespace {

// Only names: of users, of parameters, of libraries and of databases. A refused command may have a secret in their
// place.
std::string audited_object(const Invocation& command, bool refused) {
  std::string object(command.spec->name);
  const std::string_view word = command.subcommand != nullptr ? command.subcommand->name : "";
  if (!word.empty()) object.append(" ").append(word);
  if (refused) return object;
  for (size_t at = word.empty() ? 1 : 2; at < command.argv.size(); ++at) {
    const bool names = word == "DELUSER" || (word == "SET" && at % 2 == 0) || command.spec->name == "SWAPDB" ||
                       ((word == "SETUSER" || word == "DELETE" || word == "FORGET") && at == 2);
    if (names) object.append(" ").append(command.argv[at]);
  }
  return object;
}

}  // namespace

std::string_view audited_action(const CommandSpec& spec, const SubcommandSpec* subcommand) {
  if (spec.first_key != 0) return {};
  if (spec.name == "SYNC") return "export";
  if (subcommand == nullptr)
    return spec.name == "FLUSHALL" || spec.name == "FLUSHDB" || spec.name == "SWAPDB" ? "flush" : "";
  const std::string_view word = subcommand->name;
  if (spec.name == "ACL") return word == "SETUSER" || word == "DELUSER" ? "users" : "";
  if (spec.name == "CONFIG") return word == "SET" || word == "REWRITE" ? "config" : "";
  if (spec.name == "CLUSTER") return word == "FORGET" ? "config" : "";
  return spec.name == "FUNCTION" && (subcommand->flags & kWrite) != 0 ? "functions" : "";
}

void audit_command(const Users& users, const ClientState& client, const Invocation& command, std::string_view result) {
  const std::string_view action = audited_action(*command.spec, command.subcommand);
  if (action.empty()) return;
  const bool refused = result.starts_with('-');
  std::string object = audited_object(command, refused);
  if (command.spec->name == "FLUSHDB") object += " " + std::to_string(client.selected.number);
  if (refused) result = result.substr(1, result.find_first_of(" \r") - 1);
  // Any other reply is a success, also the mark that ends the file of SYNC.
  if (!refused && result != "begun" && result != "in EXEC") result = "ok";
  users.audit({action, client.login.user->name, client.peer_address, object, result});
}

}  // namespace cairn::server
