// cairnd user, cairnd token and cairnd acl.
#include <fmt/format.h>

#include "server/cli/operator/operator_call.h"
#include "server/cli/operator/operator_commands.h"
#include "server/cli/parts/terminal_text.h"

namespace cairn::server {
namespace {

using nlohmann::json;

JsonView make_escaped_field_formatter(const std::string& name) {
  return [name](const json& item) {
    return item.contains(name) ? value_cell(item.at(name)) : percent_decoded_cell(item.at(name + "_escaped"));
  };
}

std::string users_view(const json& users) {
  return table_view({{"USER", "", make_escaped_field_formatter("name")},
                     {"ROLE", "/role"},
                     {"ON", "/enabled"},
                     {"PASSWORDS", "/passwords"},
                     {"TOKENS", "/tokens"},
                     {"RULES", "", make_escaped_field_formatter("rules")}})(users);
}

std::string notes_view(const json& answer) {
  std::string text;
  for (const json& note : answer.value("notes", json::array())) text += terminal_text(value_cell(note)) + "\n";
  return text;
}

JsonView make_deletion_message_view(std::string_view what) {
  return [what](const json& answer) {
    return terminal_text(value_cell(answer.at("deleted")) + std::string(what)) + "\n" + notes_view(answer);
  };
}

std::string user_api_path(const OperatorCall& call) { return "/v1/users/" + url_text(call.input.text("name")); }

Result<void> set_user(const OperatorCall& call) {
  const CliInput& input = call.input;
  if (input.has("--on") && input.has("--off")) return Error{ErrorCode::kInvalidArgument, "give either --on or --off"};
  json change = json::object();
  if (input.has("--role")) change["role"] = input.text("--role");
  if (input.has("--rules")) change["rules"] = input.text("--rules");
  if (input.has("--on") || input.has("--off")) change["enabled"] = input.has("--on");
  if (input.has("--new-password-file")) {
    CAIRN_TRY(change["password"], read_password_file(input.text("--new-password-file")));
  }
  CAIRN_TRY(const json user, call.client.call("PUT", user_api_path(call), change));
  call.print_response(user, [](const json& one) { return users_view(json::array({one})) + notes_view(one); });
  return {};
}

Result<void> delete_user(const OperatorCall& call) {
  CAIRN_TRY_VOID(call.client.get(user_api_path(call)));
  CAIRN_TRY_VOID(call.confirm("the user " + call.input.text("name") + " is deleted, with its tokens and connections"));
  CAIRN_TRY(const json answer, call.client.call("DELETE", user_api_path(call)));
  call.print_response(answer, make_deletion_message_view(" is deleted"));
  return {};
}

Result<void> create_token(const OperatorCall& call) {
  json wanted = {{"name", call.input.text("name")}};
  if (call.input.has("--for")) wanted["user"] = call.input.text("--for");
  if (call.input.has("--lifetime")) wanted["lifetime_s"] = call.number("--lifetime");
  CAIRN_TRY(const json token, call.client.call("POST", "/v1/tokens", wanted));
  call.print_response(token, [](const json& made) { return terminal_text(value_cell(made.at("token"))) + "\n"; });
  return {};
}

Result<void> revoke_token(const OperatorCall& call) {
  const std::string query = call.input.has("--for") ? "?user=" + url_text(call.input.text("--for")) : "";
  CAIRN_TRY(const json answer, call.client.call("DELETE", "/v1/tokens/" + url_text(call.input.text("name")) + query));
  call.print_response(answer, make_deletion_message_view(" is revoked"));
  return {};
}

std::string import_view(const json& answer) {
  std::string text = answer.at("dry_run").get<bool>() ? "dry run: nothing was changed\n" : "";
  for (const char* what : {"created", "replaced"}) {
    if (!answer.at(what).empty())
      text += terminal_text(fmt::format("{}: {}", what, value_cell(answer.at(what)))) + "\n";
  }
  return text + notes_view(answer);
}

Result<void> import_users(const OperatorCall& call) {
  const std::string path = call.input.text("file");
  CAIRN_TRY(const std::string text, read_file_or_stdin(path));
  if (text.empty()) return Error{ErrorCode::kInvalidArgument, path + ": it is empty"};
  CAIRN_TRY(const HttpAnswer answer,
            call.client.send("POST", call.with_query("/v1/acl/import", {"--dry-run"}), text, "text/plain"));
  call.print_response(json::parse(answer.body), import_view);
  return {};
}

std::string denials_view(const json& log) {
  const auto seconds = [](const json& ms) { return std::to_string(ms.get<uint64_t>() / 1000); };
  std::string text = table_view({{"NODE", "/node"},
                                 {"AGE S", "/age_ms", seconds},
                                 {"COUNT", "/count"},
                                 {"USER", "", make_escaped_field_formatter("user")},
                                 {"REASON", "/reason"},
                                 {"CONTEXT", "/context"},
                                 {"OBJECT", "", make_escaped_field_formatter("object")}})(log.at("entries"));
  for (const json& node : log.at("unreachable"))
    text += fmt::format("node {} has not answered\n", node.get<uint64_t>());
  return text;
}

OperatorRun make_get_and_print_command(std::string path, JsonView view) {
  return [path = std::move(path), view = std::move(view)](const OperatorCall& call) { return call.list(path, view); };
}

}  // namespace

void add_user_commands(CliTable& table) {
  const CliArgument user{"name", "USER", "name of the user", true}, token{"name", "TOKEN", "name of the token", true};
  const CliArgument owner{"--for", "USER", "owner of the token; default: the current user"};
  table.insert(
      table.end(),
      {{.name = "user", .summary = "users and their roles"},
       operator_command("user list", "show the users", {}, make_get_and_print_command("/v1/users", users_view)),
       operator_command("user show", "show one user", {user},
                        [](const OperatorCall& call) { return call.list(user_api_path(call), fields_view); }),
       operator_command("user set", "create a user, or change the given settings",
                        {user,
                         {"--role", "ROLE", "in the admin API", false, false, {"none", "viewer", "operator", "admin"}},
                         {"--rules", "RULES", "as for ACL SETUSER, in one word; they replace its rights"},
                         {"--new-password-file", "FILE", "its first line replaces its passwords; - is standard input"},
                         {"--on", "", "let it log in, as a new user may"},
                         {"--off", "", "refuse its logins and tokens"}},
                        set_user),
       operator_command("user delete", "delete a user, and close its connections", {user, kYesOption}, delete_user),
       operator_command("user whoami", "show the user and the role of this login", {},
                        make_get_and_print_command("/v1/whoami", fields_view)),
       {.name = "token", .summary = "bearer tokens of the admin API"},
       operator_command("token list", "show the tokens, without their secrets", {},
                        make_get_and_print_command("/v1/tokens", table_view({{"USER", "/user"},
                                                                             {"NAME", "/name"},
                                                                             {"EXPIRES", "/expires_ms",
                                                                              [](const json& ms) {
                                                                                return ms.is_null()
                                                                                           ? "never"
                                                                                           : unix_ms_to_utc_cell(ms);
                                                                              }}}))),
       operator_command("token create", "create a token, and print it once",
                        {token, owner, {"--lifetime", "SECONDS", "time until it expires; default: never"}},
                        create_token),
       operator_command("token revoke", "end a token", {token, owner}, revoke_token),
       {.name = "acl", .summary = "import Redis ACL files, and show denials"},
       operator_command("acl import", "import the users of an ACL file or a redis.conf, all or none",
                        {{"file", "FILE", "- is standard input", true}, kDryRunOption}, import_users),
       operator_command("acl log", "show the latest denials and failed logins of all nodes", {},
                        make_get_and_print_command("/v1/acl/log", denials_view))});
}

}  // namespace cairn::server
