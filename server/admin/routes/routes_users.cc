// Users, their roles and tokens, and what they were denied.
#include <fmt/format.h>
#include <fmt/ranges.h>
#include <openssl/rand.h>

#include <algorithm>
#include <array>

#include "base/text.h"
#include "server/admin/data_routes.h"
#include "server/call/outcome.h"
#include "server/cluster/wire/replica_report.h"
#include "server/commands/acl/acl_file.h"
#include "server/commands/acl/secrets.h"
#include "server/node/node_admin.h"
#include "server/resp/messages.h"
#include "server/session/users/users.h"

namespace cairn::server {
namespace {

using nlohmann::json;

constexpr size_t kTokensOfUserMax = 100;

Error name_not_found_error(std::string_view what) {
  return {ErrorCode::kNotFound, fmt::format("no {} of that name", what)};
}

AdminReply user_edit_error_reply(const Error& error) {
  const unsigned status = error.code == ErrorCode::kNotFound      ? 404
                          : error.code == ErrorCode::kInUse       ? 409
                          : error.code == ErrorCode::kUnavailable ? 403
                                                                  : 400;
  return Problem{.status = status, .detail = error.message, .hint = "Nothing was changed"}.reply();
}

// An unauthenticated API request must not have more rights than an unauthenticated Redis client.
std::optional<Problem> problem_if_login_needed(const AdminSources& s, const RouteCall& call) {
  if (auto refused = problem_if_token_required(s, call)) return refused;
  if (call.request.caller.proof != Caller::Proof::kNone || s.node->users().table()->default_user()->unrestricted())
    return std::nullopt;
  return Problem{.status = 403,
                 .detail = "clients have rules, and this API needs no login",
                 .hint = "Set admin.token, and send it as the bearer token."};
}

// `edit` gives the body of the reply, whose `notes` get the remarks of acl::check_access_change(). The audit log gets
// `change` once all nodes have it.
struct UserReply {
  json body;
  unsigned status = 200;
};
using UserEdit = std::function<Result<UserReply>(acl::UserTable&)>;
void commit_user_edit_and_reply(const AdminSources& s, const CallPointer& call, const AdminDone& done,
                                const std::string& change, const acl::Intent& intent, const UserEdit& edit) {
  const auto outcome = std::make_shared<Result<AdminReply>>();
  // The store checks every edit too. A dry run does not reach the store, and the store's reply has no remarks.
  const auto judged = [&s, call, edit, intent](acl::UserTable& table) -> Result<AdminReply> {
    const acl::UserTable before = table;
    const acl::NodeLocks& locks = s.node->users().locks;
    Result<UserReply> edited = edit(table);
    // The request was admitted under this node's copy of the users, and `table` may be newer. An edit that changes
    // nothing passes, because the store may repeat one that it has applied.
    if (!keeps_role(s, call->request, before) && (!edited || table.encode() != before.encode()))
      return Error{ErrorCode::kUnavailable, "the users have changed, and the caller's login is no longer sufficient"};
    CAIRN_TRY(UserReply reply, std::move(edited));
    CAIRN_TRY(const acl::Words remarks, acl::check_access_change({before, locks}, {table, locks}, intent));
    for (const std::string& remark : remarks) reply.body["notes"].push_back(remark);
    return json_reply(reply.body, reply.status);
  };
  const auto checked = [judged, outcome](acl::UserTable& table) -> Result<void> {
    *outcome = judged(table);
    return *outcome ? Result<void>() : outcome->error();
  };
  if (is_dry_run(*call)) {
    acl::UserTable copy = *s.node->users().table();
    return done(checked(copy) ? **outcome : user_edit_error_reply(outcome->error()));
  }
  const auto answer = [&s, call, done, change, outcome](std::string_view reply) {
    if (!*outcome) return done(user_edit_error_reply(outcome->error()));
    if (is_indeterminate(outcome_of(reply))) audit(s, call->request, "users", change + " (unconfirmed)");
    if (reply.starts_with('-')) {
      return done(
          Problem{.status = reply.starts_with("-ERR ") ? 409U : 503U, .detail = std::string(first_line_of(reply))}
              .reply());
    }
    audit(s, call->request, "users", change);
    done(**outcome);
  };
  s.node->users().store->edit_user_table(checked, answer, intent);
}

json user_json(const acl::User& user) {
  acl::Words rules = user.to_rule_strings({});
  std::erase_if(rules, [&](const std::string& rule) {
    return rule.starts_with('#') || rule == "on" || rule == "off" || rule == "nopass" || rule == user.payload_flag;
  });
  json object = {{"role", acl::to_string(user.role)},
                 {"enabled", user.enabled},
                 {"nopass", user.no_password},
                 {"requirepass", user.node_passwords},
                 {"passwords", user.password_hashes.size()},
                 {"tokens", user.tokens.size()}};
  set_json_text_or_escaped(object, "name", user.name);
  set_json_text_or_escaped(object, "rules", acl::join_with_spaces(rules));
  return object;
}

void list_users(const AdminSources& s, const CallPointer&, const AdminDone& done) {
  json list = json::array();
  for (const auto& [name, user] : s.node->users().table()->users()) list.push_back(user_json(*user));
  done(json_reply(list));
}

void get_user(const AdminSources& s, const CallPointer& call, const AdminDone& done) {
  const auto user = s.node->users().table()->find(*call->text("name"));
  done(user != nullptr
           ? json_reply(user_json(*user))
           : Problem{.status = 404, .detail = name_not_found_error("user").message, .field = "name"}.reply());
}

acl::Words acl_rules_from_json_body(const json& body, bool is_new) {
  acl::Words rules;
  if (is_new) rules.emplace_back("on");
  if (body.contains("rules")) {
    rules.insert(rules.end(), {"clearselectors", "nocommands", "resetkeys", "resetchannels", "alldbs"});
    std::ranges::move(acl::split_at_blanks(body.value("rules", "")), std::back_inserter(rules));
  }
  if (body.contains("enabled")) rules.emplace_back(body.value("enabled", true) ? "on" : "off");
  if (body.contains("password")) rules.insert(rules.end(), {"resetpass", ">" + body.value("password", "")});
  return rules;
}

Result<UserReply> create_or_update_user(acl::UserTable& table, const std::string& name, const json& body) {
  const bool is_new = table.find(name) == nullptr;
  CAIRN_TRY_VOID(acl::apply_acl_rules_to_user(table, name, {}));
  if (const auto role = acl::parse_role(body.value("role", ""))) {
    if (name == acl::kDefaultName && *role != acl::Role::kNone)
      return acl::rule_error("`default` cannot have a role: it is every client that names no user");
    acl::User user = *table.find(name);
    user.role = *role;
    if (*role == acl::Role::kNone) user.tokens.clear();
    table.put(std::move(user));
  }
  CAIRN_TRY_VOID(acl::apply_acl_rules_to_user(table, name, acl_rules_from_json_body(body, is_new)));
  return UserReply{user_json(*table.find(name)), is_new ? 201U : 200U};
}

void put_user(const AdminSources& s, const CallPointer& call, const AdminDone& done) {
  const std::string& name = *call->text("name");
  std::string change = "set " + name;
  for (const auto& [member, value] : call->body.items())
    change += " " + member + (member == "role" ? "=" + value.get<std::string>() : "");
  const bool may_open =
      name != acl::kDefaultName || std::ranges::count(acl_rules_from_json_body(call->body, false), "nopass") != 0;
  commit_user_edit_and_reply(s, call, done, change, {.may_open = may_open}, [call](acl::UserTable& table) {
    return create_or_update_user(table, *call->text("name"), call->body);
  });
}

void delete_user(const AdminSources& s, const CallPointer& call, const AdminDone& done) {
  const std::string& name = *call->text("name");
  commit_user_edit_and_reply(s, call, done, "delete " + name, {.may_open = true},
                             [name](acl::UserTable& table) -> Result<UserReply> {
                               if (name == acl::kDefaultName)
                                 return Error{ErrorCode::kInUse, "`default` cannot be deleted; switch it off"};
                               CAIRN_TRY(const bool was_there, table.delete_user(name, acl::Role::kAdmin));
                               if (!was_there) return name_not_found_error("user");
                               return UserReply{json{{"deleted", name}}};
                             });
}

void import_users(const AdminSources& s, const CallPointer& call, const AdminDone& done) {
  const Result<acl::AclFile> file = acl::AclFile::parse(call->request.body);
  if (!file) return done(user_edit_error_reply(file.error()));
  std::string change = "import";
  for (const acl::AclFile::Line& line : file->lines) change += " " + line.user;
  const auto edit = [file = *file, dry_run = is_dry_run(*call)](acl::UserTable& table) -> Result<UserReply> {
    acl::Words created, replaced;
    for (const auto& line : file.lines) (table.find(line.user) ? replaced : created).push_back(line.user);
    CAIRN_TRY_VOID(file.apply_to(table));
    return UserReply{{{"dry_run", dry_run}, {"created", created}, {"replaced", replaced}, {"notes", file.notes}}};
  };
  commit_user_edit_and_reply(s, call, done, change, {}, edit);
}

json token_json(const std::string& user, const acl::Token& token) {
  return {{"user", user},
          {"name", token.name},
          {"expires_ms", token.expires_ms != 0 ? json(token.expires_ms) : json(nullptr)}};
}

void list_tokens(const AdminSources& s, const CallPointer& call, const AdminDone& done) {
  const Caller& caller = call->request.caller;
  json list = json::array();
  for (const auto& [name, user] : s.node->users().table()->users()) {
    if (caller.role != Access::kAdmin && name != caller.user->name) continue;
    for (const acl::Token& token : user->tokens) list.push_back(token_json(name, token));
  }
  done(json_reply(list));
}

// Whose tokens the request is about. `requested_user` is empty for the caller's own.
std::expected<std::string, Problem> resolve_permitted_token_owner(const AdminSources& s, const RouteCall& call,
                                                                  const std::string& requested_user) {
  const Caller& caller = call.request.caller;
  if (requested_user.empty() && caller.user == nullptr)
    return std::unexpected(Problem{.status = 400, .detail = "name the user of the token", .field = "user"});
  if (requested_user.empty()) return caller.user->name;
  if (caller.role == Access::kAdmin || requested_user == caller.user->name) return requested_user;
  record_denied_request(s, call.request, name_of(caller), "role", "tokens of " + requested_user);
  return std::unexpected(Problem{.status = 403, .detail = "the tokens of another user need the role admin"});
}

Result<void> add_token(acl::UserTable& table, const std::string& owner, const acl::Token& token, uint64_t now_ms) {
  if (table.find(owner) == nullptr) return name_not_found_error("user");
  acl::User user = *table.find(owner);
  const auto conflict = [](std::string why) { return Error{ErrorCode::kInUse, std::move(why)}; };
  if (user.role == acl::Role::kNone) return conflict("the user has no role, so a token would open nothing");
  std::erase_if(user.tokens, [&](const acl::Token& old) {
    return old.hash == token.hash || (old.expires_ms != 0 && old.expires_ms <= now_ms);
  });
  if (std::ranges::count(user.tokens, token.name, &acl::Token::name) != 0)
    return conflict("the user has a token of that name");
  if (user.tokens.size() >= kTokensOfUserMax) return conflict(fmt::format("the user has {} tokens", kTokensOfUserMax));
  user.tokens.push_back(token);
  table.put(std::move(user));
  return {};
}

void create_token(const AdminSources& s, const CallPointer& call, const AdminDone& done) {
  const auto owner = resolve_permitted_token_owner(s, *call, call->body.value("user", ""));
  if (!owner) return done(owner.error().reply());
  const Caller& caller = call->request.caller;
  const bool by_token =
      caller.proof == Caller::Proof::kToken || (call->request.login && call->request.login->of_session);
  // A token made with another token would outlive that one's revocation or session.
  if (by_token && caller.role != Access::kAdmin) {
    return done(Problem{.status = 403, .detail = "a token makes no token", .hint = "Log in by password or certificate."}
                    .reply());
  }
  const std::string name = call->body.value("name", "");
  if (std::ranges::any_of(name, [](unsigned char c) { return c < ' '; }))
    return done(Problem{.status = 400, .detail = "`name` holds control characters", .field = "name"}.reply());
  std::array<unsigned char, 32> bytes{};
  if (RAND_bytes(bytes.data(), bytes.size()) != 1)
    return done(Problem{.status = 503, .detail = "the system gives no random bytes"}.reply());
  const std::string secret = "cairn_" + to_hex(bytes);
  const uint64_t now_ms = s.node->wall_ms(), lifetime_s = call->body.value("lifetime_s", uint64_t{0});
  const acl::Token token{name, acl::sha256_hex_of_secret(secret), lifetime_s != 0 ? now_ms + lifetime_s * 1000 : 0};
  commit_user_edit_and_reply(s, call, done, fmt::format("create token {} of {}", name, *owner), {},
                             [owner = *owner, token, secret, now_ms](acl::UserTable& table) -> Result<UserReply> {
                               CAIRN_TRY_VOID(add_token(table, owner, token, now_ms));
                               json made = token_json(owner, token);
                               made["token"] = secret;
                               return UserReply{std::move(made), 201};
                             });
}

void revoke_token(const AdminSources& s, const CallPointer& call, const AdminDone& done) {
  const auto owner = resolve_permitted_token_owner(s, *call, call->text("user") != nullptr ? *call->text("user") : "");
  if (!owner) return done(owner.error().reply());
  const std::string& name = *call->text("name");
  commit_user_edit_and_reply(
      s, call, done, fmt::format("revoke token {} of {}", name, *owner), {},
      [owner = *owner, name](acl::UserTable& table) -> Result<UserReply> {
        if (table.find(owner) == nullptr) return name_not_found_error("user");
        acl::User user = *table.find(owner);
        if (std::erase_if(user.tokens, [&](const acl::Token& one) { return one.name == name; }) == 0)
          return name_not_found_error("token");
        table.put(std::move(user));
        return UserReply{json{{"deleted", name}}};
      });
}

void list_cluster_acl_denials(const AdminSources& s, const CallPointer&, const AdminDone& done) {
  s.node->gather_acl_logs([&s, done](RangeReport found) {
    std::ranges::stable_sort(found.denials, {}, &ReportedDenial::age_ms);
    json entries = json::array(), unreachable = json::array();
    for (const ReportedDenial& d : found.denials) {
      json& entry = entries.emplace_back(json{
          {"node", d.node}, {"count", d.count}, {"age_ms", d.age_ms}, {"reason", d.reason}, {"context", d.context}});
      // Hide unknown user names, which may be passwords typed into the wrong field.
      const bool known = d.reason != "auth" || s.node->users().table()->find(d.user) != nullptr;
      set_json_text_or_escaped(entry, "user", known ? d.user : "(unknown)");
      set_json_text_or_escaped(entry, "object", d.object);
      set_json_text_or_escaped(entry, "client", d.client);
    }
    for (const NodeId node : found.unreachable) unreachable.push_back(node.value);
    done(json_reply({{"entries", std::move(entries)}, {"unreachable", std::move(unreachable)}}));
  });
}

void who_am_i(const CallPointer& call, const AdminDone& done) {
  const Caller& caller = call->request.caller;
  done(json_reply({{"user", caller.user != nullptr ? json(caller.user->name) : json(nullptr)},
                   {"role", to_string(caller.role)},
                   {"login", to_string(caller.proof)}}));
}

using UserHandler = void (*)(const AdminSources&, const CallPointer&, const AdminDone&);
Route make_user_management_route(const AdminSources& s, std::string_view method, std::string_view path,
                                 std::string_view id, std::string_view summary, Access access,
                                 std::vector<Answer> answers, UserHandler run, std::vector<Parameter> parameters = {},
                                 std::string_view body = {}) {
  if (path.contains('{') || id == "createToken")
    answers.push_back({404, kProblemJson, "Problem", "No such user or token"});
  if (method != "GET") answers.push_back({409, kProblemJson, "Problem", "The request is refused, with the reason"});
  return {.method = method,
          .path = path,
          .id = id,
          .summary = summary,
          .access = access,
          .parameters = std::move(parameters),
          .body = body,
          .answers = std::move(answers),
          .run = [&s, run](const CallPointer& call, const AdminDone& done) {
            const auto refused = problem_if_login_needed(s, *call);
            refused ? done(refused->reply()) : run(s, call, done);
          }};
}

}  // namespace

void add_user_routes(RouteTable& table, const AdminSources& s) {
  using enum Access;
  const Parameter user{.name = "name", .help = "name of the user", .example = "default"};
  table.push_back({.method = "GET",
                   .path = "/v1/whoami",
                   .id = "whoAmI",
                   .summary = "The user and the role of this request",
                   .access = kViewer,
                   .runs_on = RunsOn::kAdminThread,
                   .parameters = {},
                   .body = {},
                   .answers = {{200, kJson, "Caller", "As this node sees it"}},
                   .run = who_am_i});
  table.push_back(make_user_management_route(s, "GET", "/v1/users", "listUsers",
                                             "The users, with their roles and rules", kAdmin,
                                             {{200, kJson, "Users", "By name"}}, list_users));
  table.push_back(make_user_management_route(s, "GET", "/v1/users/{name}", "getUser", "One user", kAdmin,
                                             {{200, kJson, "User", "The user"}}, get_user, {user}));
  table.push_back(make_user_management_route(
      s, "PUT", "/v1/users/{name}", "putUser", "Creates a user, or replaces its role, rules or password", kAdmin,
      {{200, kJson, "User", "As it is on all nodes"}, {201, kJson, "User", "It is new"}}, put_user, {user},
      "UserChange"));
  table.push_back(make_user_management_route(s, "DELETE", "/v1/users/{name}", "deleteUser",
                                             "Deletes a user, and closes its connections", kAdmin,
                                             {{200, kJson, "Deleted", "It is gone"}}, delete_user, {user}));
  table.push_back(make_user_management_route(s, "GET", "/v1/tokens", "listTokens",
                                             "The caller's tokens; for an admin, all", kViewer,
                                             {{200, kJson, "Tokens", "Without their secrets"}}, list_tokens));
  table.push_back(make_user_management_route(
      s, "POST", "/v1/tokens", "createToken", "Creates a bearer token for the caller; an admin may name another user",
      kViewer, {{201, kJson, "Token", "With its secret, which is shown only now"}}, create_token, {}, "NewToken"));
  table.push_back(make_user_management_route(
      s, "DELETE", "/v1/tokens/{name}", "revokeToken", "Revokes a token", kViewer,
      {{200, kJson, "Deleted", "It is gone"}}, revoke_token,
      {{.name = "name", .help = "name of the token", .example = "laptop"},
       {.name = "user", .help = "its user, if that is not the caller", .example = "alice"}}));
  table.push_back(make_user_management_route(
      s, "POST", "/v1/acl/import", "importUsers", "Imports the users of an ACL file or a redis.conf, all or none",
      kAdmin, {{200, kJson, "Import", "What has changed, or would"}}, import_users, {dry_run_parameter()},
      R"({"type": "string", "description": "the file"})"));
  table.back().body_type = "text/plain";
  table.push_back(make_user_management_route(s, "GET", "/v1/acl/log", "getAclLog",
                                             "The latest denials and failed logins of all nodes", kAdmin,
                                             {{200, kJson, "AclLog", "The newest first"}}, list_cluster_acl_denials));
}

}  // namespace cairn::server
