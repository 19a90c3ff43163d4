#include "server/admin/data_routes.h"

#include <algorithm>

#include "base/assert.h"
#include "server/admin/replica_calls.h"
#include "server/commands/acl/authorize.h"
#include "server/commands/acl/user_table.h"
#include "server/coordination/clients/time_series_command_runner.h"
#include "server/node/node_admin.h"
#include "server/session/users/access_guard.h"

namespace cairn::server {
namespace {

const acl::User* acl_user_of(const AdminSources& sources, const Caller& caller) {
  return caller.proof == Caller::Proof::kNone ? sources.node->users().table()->default_user().get() : caller.user.get();
}

std::optional<acl::Denial> find_acl_denial(const AdminSources& sources, const acl::User* user, KeyspaceId keyspace,
                                           const EquivalentCommand& command) {
  if (user == nullptr || user->unrestricted()) return std::nullopt;
  const uint32_t number = sources.node->directory().keyspace(keyspace).number;
  const Selection selected{number == 0 && !is_default(keyspace) ? UINT32_MAX : number, keyspace};
  const KeyspaceChoices& choices = sources.node->keyspace_choices();
  std::vector<std::string_view> argv(command.words.begin(), command.words.end());
  const Invocation asked = look_up(argv);
  CAIRN_ASSERT(asked.known() && asked.has_arity());
  std::optional<acl::Denial> denial = find_denial_in_keyspaces(choices, user->selectors, asked, selected);
  for (const KeyspaceChoices::Rule& rule : choices.rules) {
    if (denial || !command.writes_any_key || !rule.prefix.starts_with(command.words[1])) continue;
    argv[1] = rule.prefix;
    denial = find_denial_in_keyspaces(choices, user->selectors, asked, selected);
  }
  const auto writes_all = [&](const acl::Selector& one) {
    return one.allows_all_keys_with_prefix({}, acl::kWrites) &&
           !find_denial_in_keyspaces(choices, {&one, 1}, asked, selected);
  };
  if (!denial && command.writes_any_key && std::ranges::none_of(user->selectors, writes_all))
    denial = {acl::Denial::Reason::kKey, "*"};
  return denial;
}

}  // namespace

std::optional<Problem> problem_if_token_required(const AdminSources& sources, const RouteCall& call) {
  if (call.request.caller.proof != Caller::Proof::kNone) return std::nullopt;
  if (acl::lets_anybody_in(*sources.node->users().table(), sources.node->has_password())) return std::nullopt;
  return Problem{.status = 403,
                 .detail = "clients need a password, and this API needs none",
                 .hint = "Set admin.token, and send it as the bearer token."};
}

std::optional<Problem> problem_if_acl_denies(const AdminSources& sources, const RouteCall& call, KeyspaceId keyspace,
                                             const EquivalentCommand& command) {
  if (auto refused = problem_if_token_required(sources, call)) return refused;
  const acl::User* user = acl_user_of(sources, call.request.caller);
  const std::optional<acl::Denial> denial = find_acl_denial(sources, user, keyspace, command);
  if (!denial) return std::nullopt;
  record_denied_request(sources, call.request, user->name, std::string(denial->reason_name()), denial->object);
  return Problem{.status = 403,
                 .detail = denial->acl_dryrun_text(user->name),
                 .hint = "The rules of the user must allow " + command.words.front() + " there."};
}

bool acl_rules_allow(const AdminSources& sources, const RouteCall& call, KeyspaceId keyspace,
                     const EquivalentCommand& command) {
  return !problem_if_token_required(sources, call) &&
         !find_acl_denial(sources, acl_user_of(sources, call.request.caller), keyspace, command);
}

bool may_read_all_keys(const AdminSources& sources, const RouteCall& call) {
  if (problem_if_token_required(sources, call)) return false;
  const acl::User* user = acl_user_of(sources, call.request.caller);
  return user == nullptr || may_read_all_keys(*user);
}

bool may_read_all_keys(const acl::User& user) {
  return std::ranges::any_of(user.selectors, [](const acl::Selector& one) {
    return !one.databases() && one.allows_all_keys_with_prefix({}, acl::kReads);
  });
}

bool may_read_key(const AdminSources& sources, const RouteCall& call, uint32_t database, std::string_view key) {
  if (problem_if_token_required(sources, call)) return false;
  const acl::User* user = acl_user_of(sources, call.request.caller);
  return user == nullptr || acl::may_read_key(user->selectors, database, key);
}

Problem series_error_to_problem(const Error& error) {
  if (error.code == ErrorCode::kNotFound) return no_keyspace("name");
  if (error.code == ErrorCode::kUnsupported) return {.status = 409, .detail = error.message};
  return {.status = error.code == ErrorCode::kInvalidArgument ? 400U : 503U, .detail = error.message};
}

void open_series_keyspace(const AdminSources& sources, const CallPointer& call, EquivalentCommand command,
                          const AdminDone& done, std::function<void(KeyspaceId)> use) {
  if (const auto refused = problem_if_token_required(sources, *call)) return done(refused->reply());
  sources.node->time_series_runner().resolve_keyspace_when_current(
      *call->text("name"),
      [&sources, call, command = std::move(command), done, use = std::move(use)](const Result<KeyspaceId>& keyspace) {
        const auto refused = keyspace ? problem_if_acl_denies(sources, *call, *keyspace, command)
                                      : series_error_to_problem(keyspace.error());
        refused ? done(refused->reply()) : use(*keyspace);
      });
}

std::vector<Answer> documented_series_responses(Answer success) {
  return {success,
          {403, kProblemJson, "Problem", "The user may not, or clients need a password and the API none"},
          {404, kProblemJson, "Problem", "No such keyspace or series"},
          {409, kProblemJson, "Problem", "The keyspace is eventually consistent"}};
}

void set_json_text_or_escaped(nlohmann::json& object, const std::string& name, std::string_view bytes) {
  using nlohmann::json;
  const json text = bytes;
  const auto dump = [&](json::error_handler_t bad_bytes) { return text.dump(-1, ' ', false, bad_bytes); };
  if (dump(json::error_handler_t::ignore) == dump(json::error_handler_t::replace)) {
    object[name] = text;
  } else {
    object[name + "_escaped"] = percent_encode(bytes);
  }
}

}  // namespace cairn::server
