#include "server/session/users/audited.h"

#include "server/commands/acl/user.h"

namespace cairn::server {
namespace {

// Returns what the audit log shows of the arguments: only names of users, parameters, libraries and databases. A
// refused command may have a secret in the place of a name.
std::string redacted_command_for_audit(const Invocation& command, bool refused) {
  std::string object(command.spec->name);
  if (command.subcommand != nullptr) object.append(" ").append(command.subcommand->name);
  const auto has = [&](CommandFlag flag) { return !refused && (command.flags() & flag) != 0; };
  const Argv arguments = command.argv.subspan(command.subcommand != nullptr ? 2 : 1);
  for (size_t at = 0; at < arguments.size(); ++at) {
    if (has(kAuditsAll) || (has(kAuditsEveryOther) && at % 2 == 0) || (has(kAuditsFirst) && at == 0))
      object.append(" ").append(arguments[at]);
  }
  return object;
}

}  // namespace

std::string_view audited_action(const CommandSpec& spec, const SubcommandSpec* subcommand) {
  const uint64_t flags = subcommand != nullptr ? subcommand->flags : spec.flags;
  if ((flags & kExports) != 0) return "export";
  if ((flags & kFlushes) != 0) return "flush";
  if ((flags & kChangesUsers) != 0) return "users";
  if ((flags & kChangesConfig) != 0) return "config";
  return (flags & kChangesCode) != 0 && (flags & kWrite) != 0 ? "functions" : "";
}

void audit_command(const Users& users, const ClientState& client, const Invocation& command, std::string_view result) {
  const std::string_view action = audited_action(*command.spec, command.subcommand);
  if (action.empty()) return;
  const bool refused = result.starts_with('-');
  std::string object = redacted_command_for_audit(command, refused);
  if (flushes_selected(*command.spec)) object += " " + std::to_string(client.selected.number);
  if (refused) result = result.substr(1, result.find_first_of(" \r") - 1);
  // Any other reply is a success, also the mark that ends the file of SYNC.
  if (!refused && result != "begun" && result != "in EXEC") result = "ok";
  users.audit({action, client.login.user->name, client.peer_address, object, result});
}

}  // namespace cairn::server
