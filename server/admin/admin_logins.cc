#include "server/admin/admin_logins.h"

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <ranges>

#include "config/node_config.h"
#include "server/admin/admin_api.h"
#include "server/commands/acl/secrets.h"
#include "server/commands/acl/user_table.h"
#include "server/http/arguments.h"
#include "server/http/base64.h"
#include "server/node/duties/readiness_check.h"
#include "server/node/node_admin.h"
#include "server/replica/range_status.h"
#include "server/runtime/event_loop.h"
#include "server/session/users/users.h"
#include "server/tls/node_tls.h"

namespace cairn::server {
namespace {

using Proof = Caller::Proof;

constexpr Duration kUsersLook = 2 * kMillisecond;
constexpr Duration kUsersAwaited = 8 * kSecond;
// A node without stored users waits less, because status and recovery must answer while the system range is down.
constexpr Duration kFirstUsersAwaited = kSecond;
constexpr Duration kLeaseAwaited = 5 * kSecond;
constexpr Duration kRangeLoopAwaited = 3 * kSecond;
// Logged instead of an unknown user name, which may be a password typed into the wrong field.
constexpr std::string_view kUnknownUser = "(unknown)";

// The user of a forwarded login by token. No request can name one itself.
constexpr std::string_view kByGeneratedToken = "(generated token)";

struct WrongLogin {
  std::string why;
  std::string user = std::string(kUnknownUser);
};
using Identified = std::expected<Caller, WrongLogin>;

Caller make_authenticated_caller(acl::UserTable::Pointer user, Proof proof) {
  static_assert(static_cast<int>(acl::Role::kAdmin) == static_cast<int>(Access::kAdmin));
  const auto role = static_cast<Access>(user->role);
  return {proof, role, std::move(user)};
}

WrongLogin wrong_password_error() { return {"the user or the password is wrong, or the user is off"}; }

// Only stored passwords count: neither `nopass` nor `requirepass` opens this API.
Identified identify_by_password_hash(const acl::UserTable::Pointer& user, const std::string& hash) {
  if (user == nullptr) return std::unexpected(wrong_password_error());
  const auto is_it = [&](const std::string& known) { return acl::constant_time_hash_equals(known, hash); };
  if (std::ranges::any_of(user->password_hashes, is_it) && user->enabled)
    return make_authenticated_caller(user, Proof::kPassword);
  return std::unexpected(WrongLogin{wrong_password_error().why, user->name});
}

Identified identify_by_password(std::string_view encoded, const acl::UserTable& table) {
  const std::string pair = from_base64(encoded);
  Identified caller = std::unexpected(wrong_password_error());
  // Names may have colons too.
  for (size_t colon = pair.find(':'); !caller && colon <= acl::UserTable::kNameBytesMax;
       colon = pair.find(':', colon + 1)) {
    const auto user = table.find(std::string_view(pair).substr(0, colon));
    if (user == nullptr && colon != pair.find(':')) continue;
    caller = identify_by_password_hash(user, acl::sha256_hex_of_secret(std::string_view(pair).substr(colon + 1)));
  }
  return caller;
}

Identified identify_by_token_hash(const std::string& hash, const acl::UserTable& table, uint64_t wall_ms) {
  for (const auto& [name, user] : table.users()) {
    for (const acl::Token& token : user->tokens) {
      if (!acl::constant_time_hash_equals(token.hash, hash)) continue;
      if (token.expires_ms != 0 && token.expires_ms <= wall_ms)
        return std::unexpected(WrongLogin{"the token has expired", name});
      if (!user->enabled) return std::unexpected(WrongLogin{"the user of the token is off", name});
      return make_authenticated_caller(user, Proof::kToken);
    }
  }
  return std::unexpected(WrongLogin{"the token is wrong"});
}

// Authenticates the request. If it has no credentials, the result is a Caller with Proof::kNone.
Identified authenticate_request(const AdminRequest& request, const acl::UserTable& table, const NodeTls* tls) {
  using Kind = HashedLogin::Kind;
  const HashedLogin login = hashed_login_of(request);
  if (!acl::has_user_with_admin_api_role(table))
    return login.kind == Kind::kNone ? Identified() : std::unexpected(WrongLogin{"the token is wrong"});
  if (login.kind == Kind::kToken) return identify_by_token_hash(login.hash, table, RealClock().wall_ms());
  if (login.kind == Kind::kPassword) {
    if (!request.tls && !request.from_loopback)
      return std::unexpected(WrongLogin{"a password is taken only over TLS or loopback"});
    return request.login ? identify_by_password_hash(table.find(login.user), login.hash)
                         : identify_by_password(credentials_of(request, "basic").value_or(""), table);
  }
  if (request.certificate_name.empty() || (tls != nullptr && !tls->settings().admin_user_is_cn)) return Caller{};
  const auto user = table.find(request.certificate_name);
  if (user != nullptr && user->enabled) return make_authenticated_caller(user, Proof::kCertificate);
  return std::unexpected(WrongLogin{"the certificate names no user who is on", request.certificate_name});
}

Problem users_outdated_problem() {
  return {.status = 503,
          .detail = "this node cannot tell whether its users are current",
          .hint = "Ask another node, or use admin.token."};
}

Problem users_not_loaded_problem() {
  return {
      .status = 503,
      .detail = "this node has not loaded the users of its cluster yet",
      .hint = "Ask another node, or use admin.token, or else the token in the file admin-token of the data directory."};
}

// Adds the likely cause, because the routes that would show it are refused. Thread safety: on the range loop.
Problem explain_users_not_loaded(const AdminSources& sources) {
  Problem problem = users_not_loaded_problem();
  if (const std::string why = sources.node->readiness().obstacle(); !why.empty()) problem.detail += ": " + why;
  if (sources.config != nullptr) {
    problem.hint += fmt::format(" A majority of the nodes must run, and reach this one at its peer.advertise, {}.",
                                sources.config->peer_advertise);
  }
  return problem;
}

// With such a setting, an admin who was deleted could keep a way into an isolated node beyond its return.
bool decides_access(std::string_view key) {
  constexpr auto kBeginnings =
      std::to_array<std::string_view>({"admin.", "client.tls_", "peer.secret", "peer.tls", "requirepass"});
  return std::ranges::any_of(kBeginnings, [&](std::string_view beginning) { return key.starts_with(beginning); });
}

bool stores_settings_or_changes_access(const AdminRequest& request) {
  const nlohmann::json body = nlohmann::json::parse(request.body, nullptr, false);
  const bool is_for_one_node = request.target.ends_with("/v1/config?scope=node");
  return body.is_object() && std::ranges::any_of(config::key_specs(), [&](const config::KeySpec& key) {
           return ((key.of_cluster() && !is_for_one_node) || decides_access(key.name)) && body.contains(key.name);
         });
}

// Whether the request makes a change that needs the system range. A new route counts as one, unless it is listed here.
bool changes_cluster(const Route* route, const AdminRequest& request) {
  if (route != nullptr && route->id == "patchConfig") return stores_settings_or_changes_access(request);
  constexpr auto kWithoutSystemRange = std::to_array<std::string_view>(
      {"/v1/jobs/", "/v1/node/", "/v1/probe", "/v1/ranges/{id}/transfer", "/v1/recovery", "/v1/storage/"});
  return route != nullptr && route->method != "GET" && route->access.least > Access::kViewer &&
         std::ranges::none_of(kWithoutSystemRange,
                              [&](std::string_view path) { return route->path.starts_with(path); });
}

bool has_peer_reported_users(const NodeAdmin& node) {
  return std::ranges::any_of(node.directory().nodes() | std::views::keys, [&](NodeId peer) {
    const std::optional<NodeFacts> facts = node.report_of(peer).facts;
    return facts && facts->users.version != 0;
  });
}

// Whether the node reaches neither a leader of the system range, nor enough voters to elect one.
bool lacks_system_quorum(const NodeAdmin& node) {
  const std::optional<RangeStatus> system = node.replica(kSystemRange);
  if (!system) return false;
  size_t voters = 0, reached = 0;
  for (const PeerView& peer : node.peers()) {
    const NodeId id = peer.record.id;
    if (peer.reachable && id == system->consensus.leader) return false;
    if (!system->consensus.configuration.is_voter(id) || node.identity().given_up.contains(id)) continue;
    ++voters;
    reached += peer.reachable ? 1 : 0;
  }
  return voters != 0 && 2 * reached <= voters;
}

// Thread safety: any thread.
bool are_users_too_old(const AdminSources& sources) {
  return sources.node->users().exceeds_staleness_limit(RealClock().now());
}

// An operator needs the status and the recovery just when the system range is down, so acl.max_staleness spares them.
bool is_needed_in_an_outage(const Route* route) {
  constexpr auto kPaths =
      std::to_array<std::string_view>({"/metrics", "/v1/cluster", "/v1/jobs", "/v1/nodes", "/v1/ranges"});
  return route != nullptr &&
         (route->path == "/v1/recovery" || (route->method == "GET" && std::ranges::count(kPaths, route->path) != 0));
}

}  // namespace

struct AdminLogins::Admission {
  std::shared_ptr<const AdminRequest> request;
  const Route* route = nullptr;
  Access needed = Access::kAdmin;
  Admitted done;  // Null once it has been called. Only the admin thread uses this field and the next.
  TimerId limit = 0;
  bool lacks_role = false;  // By the users that the node had when the request arrived.
  const bool changes_cluster = server::changes_cluster(route, *request);
  Duration waited = 0;  // Only the range loop uses this field.
};

void AdminLogins::adopt(Table table) {
  const std::scoped_lock lock(mutex_);
  table_ = std::move(table);
}

AdminLogins::Table AdminLogins::user_table() const {
  const std::scoped_lock lock(mutex_);
  return table_;
}

bool AdminLogins::has_valid_admin_token(const AdminRequest& request) const {
  const std::string& token = guard_.admin_token();
  if (!request.login) return equal_in_constant_time(credentials_of(request, "bearer").value_or(""), token);
  if (token.empty() || request.login->kind != HashedLogin::Kind::kToken) return false;
  if (request.login->user == kByGeneratedToken) return !guard_.has_token();
  return acl::constant_time_hash_equals(request.login->hash, acl::sha256_hex_of_secret(token));
}

// Each node generates a token of its own, so another node can only be told that it was right.
HashedLogin AdminLogins::login_to_forward(const AdminRequest& request) const {
  if (request.caller.proof != Proof::kAdminToken || guard_.has_token()) return hashed_login_of(request);
  return {HashedLogin::Kind::kToken, std::string(kByGeneratedToken)};
}

bool AdminLogins::is_open(const Table& table) const {
  if (guard_.has_token()) return false;
  if (table == nullptr) return !node_has_password_;
  return !acl::has_user_with_admin_api_role(*table) && acl::lets_anybody_do_everything(*table, node_has_password_);
}

Problem AdminLogins::login_required_problem(const AdminRequest& request, std::string why, bool with_roles) const {
  Problem problem{.status = 401, .detail = std::move(why)};
  if (with_roles) {
    problem.hint = "Log in as a user with a role: by Basic, a bearer token or a certificate. admin.token is an admin.";
  } else if (guard_.has_token()) {
    problem.hint = "Send the header Authorization: Bearer TOKEN, with admin.token of this node's configuration.";
  } else {
    problem.hint = fmt::format(
        "Clients need a login, so this API does too. Send the header Authorization: Bearer TOKEN, with the first line "
        "of the file {} in this node's data directory.",
        kGeneratedTokenFile);
  }
  if (request.from_loopback && !request.login) problem.token_file = guard_.generated_token_file();
  return problem;
}

void AdminLogins::admit(const std::shared_ptr<const AdminRequest>& request, const Route* route, Access needed,
                        Admitted done) const {
  const auto admission = std::make_shared<Admission>(request, route, needed, std::move(done));
  const Table last = user_table();
  // In a cluster without users, only the routes of operators and admins ask whether the first ones have been created.
  const bool is_for_viewers = route == nullptr || route->access.least <= Access::kViewer;
  const bool needs_no_check =
      last != nullptr &&
      (route == nullptr || (last->version() == 0 && confirmed_ && is_for_viewers && !are_users_too_old(sources_)));
  if (needs_no_check || has_valid_admin_token(*request)) return decide_access(*admission, last, std::nullopt);
  if (last != nullptr && admission->changes_cluster && acl::has_user_with_admin_api_role(*last)) {
    const Identified caller = authenticate_request(*request, *last, sources_.tls);
    admission->lacks_role = !caller || caller->role < route->access.least;
  }
  // Diagnostic routes must work while the range loop hangs, so they wait for it only briefly.
  if (route == nullptr || (route->runs_on == RunsOn::kAdminThread && route->method == "GET")) {
    admission->limit = sources_.admin_executor->run_after(kRangeLoopAwaited, [this, admission] {
      admission->limit = 0;
      const bool is_too_old = are_users_too_old(sources_) && needs_login() && !is_needed_in_an_outage(admission->route);
      decide_access(*admission, user_table(), is_too_old ? std::optional(users_outdated_problem()) : std::nullopt);
    });
  }
  sources_.range_executor->post([this, admission] { await_current_user_table(admission); });
}

void AdminLogins::await_current_user_table(const std::shared_ptr<Admission>& admission) const {
  using enum UserStore::Standing;
  Users& users = sources_.node->users();
  const UserStore::Standing standing = users.store->user_table_freshness();
  // Such a request would wait for the system range anyway, and then run for a caller who may have been deleted
  // meanwhile.
  const bool lacks_lease = standing != kCurrent && users.loaded() && admission->changes_cluster;
  const Duration limit = lacks_lease ? kLeaseAwaited : users.stored() ? kUsersAwaited : kFirstUsersAwaited;
  // Callers without the role must not occupy the connections for that long, and kOutdated comes only after a long wait.
  const bool awaits_lease = lacks_lease && !admission->lacks_role && standing != kOutdated;
  // Nobody could tell of first users within the wait. A node that has just started does not know its peers' state yet.
  const bool asks_in_vain = standing == kAsking && !users.stored() && users.loaded() &&
                            lacks_system_quorum(*sources_.node) &&
                            sources_.node->now() >= sources_.started + kFirstUsersAwaited;
  if (((standing == kAsking && !asks_in_vain) || awaits_lease) && (admission->waited += kUsersLook) < limit) {
    sources_.range_executor->run_after(kUsersLook, [this, admission] { await_current_user_table(admission); });
    return;
  }
  const bool is_spared =
      users.store->is_only_too_old() && (is_needed_in_an_outage(admission->route) || is_open(users.table()));
  std::optional<Problem> doubt;
  if (!users.loaded()) {
    doubt = explain_users_not_loaded(sources_);
  } else if (standing == kCurrent) {
    confirmed_ = true;
  } else if (lacks_lease) {
    doubt = Problem{
        .status = 503,
        .detail = "no leader of the system range answers, so this node cannot tell whether its users are current",
        .hint = "Nothing was changed. Start the nodes that are down, or ask another node."};
  } else if (users.stored() ? standing != kStale && !is_spared : has_peer_reported_users(*sources_.node)) {
    doubt = users_outdated_problem();
  }
  sources_.admin_executor->post([this, admission, table = users.table(), doubt = std::move(doubt)] {
    if (admission->limit != 0) sources_.admin_executor->cancel(admission->limit);
    decide_access(*admission, table, doubt);
  });
}

// `table` is null, or there is a `doubt`, if the node cannot rely on its users.
std::expected<Caller, Problem> AdminLogins::identify(const AdminRequest& request, const Table& table,
                                                     std::optional<Problem> doubt) const {
  if (has_valid_admin_token(request)) return Caller{Proof::kAdminToken, Access::kAdmin};
  if (table == nullptr && !doubt) doubt = users_not_loaded_problem();
  const bool with_roles = table != nullptr && acl::has_user_with_admin_api_role(*table);
  const bool is_open = this->is_open(table);
  const bool names_login =
      hashed_login_of(request).kind != HashedLogin::Kind::kNone || !request.certificate_name.empty();
  // The login may be that of a user whom this node does not know yet, so it must not be reported as wrong.
  if (doubt && request.from_loopback && !request.login) doubt->token_file = guard_.generated_token_file();
  if (doubt && !with_roles && (is_open || names_login)) return std::unexpected(*doubt);
  if (is_open) return Caller{.role = Access::kAdmin};
  const Identified caller = table != nullptr ? authenticate_request(request, *table, sources_.tls) : Identified();
  if (!caller || caller->proof == Proof::kNone) {
    guard_.metrics().wrong_token.add();
    if (!caller) record_denied_request(sources_, request, caller.error().user, "auth", "admin-api");
    const std::string why = !caller ? caller.error().why : with_roles ? "a login is needed" : "a token is needed";
    return std::unexpected(login_required_problem(request, why, with_roles));
  }
  if (doubt) return std::unexpected(*doubt);
  return *caller;
}

void AdminLogins::decide_access(Admission& admission, const Table& table, std::optional<Problem> doubt) const {
  const Admitted done = std::exchange(admission.done, nullptr);
  if (!done) return;
  const AdminRequest& request = *admission.request;
  std::expected<Caller, Problem> caller = identify(request, table, std::move(doubt));
  if (!caller) return done(caller);
  if (caller->role > request.role_limit) {
    // Only a user can have a lower role than admin.
    if (caller->user == nullptr) return done(std::unexpected(login_not_shared_problem()));
    caller->role = request.role_limit;
  }
  if (auto missing = problem_if_role_is_missing(sources_, request, *caller, admission.route, admission.needed))
    return done(std::unexpected(std::move(*missing)));
  if (sources_.audit && caller->proof != Proof::kNone) {
    const std::string object = fmt::format("admin-api {}", to_string(caller->proof));
    sources_.audit({"login", name_of(*caller), request.peer_host, object, "ok"}, true);
  }
  done(caller);
}

std::optional<Problem> problem_if_role_is_missing(const AdminSources& sources, const AdminRequest& request,
                                                  const Caller& caller, const Route* route, Access needed) {
  if (caller.role >= needed) return std::nullopt;
  record_denied_request(sources, request, name_of(caller), "role", audited_text(request, route));
  return Problem{.status = 403,
                 .detail = fmt::format("this needs the role {}, and '{}' has {}", to_string(needed), name_of(caller),
                                       acl::to_string(static_cast<acl::Role>(caller.role)))};
}

bool keeps_role(const AdminSources& sources, const AdminRequest& request, const acl::UserTable& table) {
  if (request.caller.proof == Proof::kAdminToken) return true;
  if (request.caller.proof == Proof::kNone) {
    return !acl::has_user_with_admin_api_role(table) &&
           acl::lets_anybody_do_everything(table, sources.node->has_password());
  }
  const Identified now = authenticate_request(request, table, sources.tls);
  return now && now->role >= request.caller.role;
}

Problem login_not_shared_problem() {
  return {.status = 503,
          .detail = "that node does not know the login that the forwarding node has verified",
          .hint = "Try again when it has loaded the users, and give all nodes the same admin.token."};
}

HashedLogin hashed_login_of(const AdminRequest& request) {
  if (request.login) return *request.login;
  if (request.header("authorization") == nullptr) return {};
  const auto basic = credentials_of(request, "basic");
  if (!basic)
    return {HashedLogin::Kind::kToken, {}, acl::sha256_hex_of_secret(credentials_of(request, "bearer").value_or(""))};
  // Names and passwords may have colons, so only a login that has succeeded tells where the name ends.
  const std::string pair = from_base64(*basic);
  const auto& user = request.caller.user;
  const size_t colon = user != nullptr ? user->name.size() : pair.find(':');
  if (colon >= pair.size()) return {HashedLogin::Kind::kPassword};
  return {HashedLogin::Kind::kPassword, pair.substr(0, colon), acl::sha256_hex_of_secret(pair.substr(colon + 1))};
}

std::string_view to_string(Caller::Proof proof) {
  constexpr auto kNames = std::to_array<std::string_view>({"none", "admin.token", "password", "token", "certificate"});
  return kNames.at(static_cast<size_t>(proof));
}

std::string name_of(const Caller& caller) {
  if (caller.user != nullptr) return caller.user->name;
  return caller.proof == Proof::kAdminToken ? "(admin.token)" : "(anybody)";
}

// Describes the request for the audit log. Unknown parameters and the names of keys are left out. Parameters from the
// body are written as if they were in the query.
std::string audited_text(const AdminRequest& request, const Route* route) {
  if (route == nullptr) return "(no such operation)";
  const size_t mark = std::min(request.target.find('?'), request.target.size());
  std::string text = fmt::format("{} {}", route->method, request.target.substr(0, mark));
  const std::string_view query = std::string_view(request.target).substr(std::min(mark + 1, request.target.size()));
  for (const auto part : std::views::split(query, '&')) {
    const std::string_view item(part.begin(), part.end());
    std::string name;
    if (!percent_decode(item.substr(0, item.find('=')), true, name)) continue;
    const auto known = std::ranges::find(route->parameters, name, &Parameter::name);
    if (known != route->parameters.end() && known->kind != ParameterKind::kBytes)
      text.append(text.contains('?') ? "&" : "?").append(item);
  }
  if (request.body.empty() || !takes_parameters_in_body(*route)) return text;
  RouteCall call;
  call.request = request;
  (void)read_arguments(*route, call);
  for (const Parameter& parameter : route->parameters) {
    const std::string* value = call.text(parameter.name);
    const auto has = [&](char mark) { return text.contains(fmt::format("{}{}=", mark, parameter.name)); };
    if (value == nullptr || parameter.kind == ParameterKind::kBytes || is_in_path(*route, parameter.name)) continue;
    if (!has('?') && !has('&'))
      text += fmt::format("{}{}={}", text.contains('?') ? '&' : '?', parameter.name, percent_encode(*value));
  }
  return text;
}

void audit(const AdminSources& sources, const AdminRequest& request, std::string_view action, std::string_view object) {
  if (sources.audit) sources.audit({action, name_of(request.caller), request.peer_host, object, "ok"}, false);
}

void record_denied_request(const AdminSources& sources, const AdminRequest& request, std::string user,
                           std::string reason, std::string object) {
  const bool login = reason == "auth";
  if (sources.audit) {
    sources.audit({login ? "login" : "denial", user, request.peer_host, login ? object : reason + " " + object,
                   login ? "WRONGPASS" : "NOPERM"},
                  false);
  }
  object.resize(std::min(object.size(), acl::UserTable::kNameBytesMax));
  DenialLog::Entry entry{std::move(reason), "admin-api", std::move(object), std::move(user),
                         "addr=" + request.peer_host};
  sources.range_executor->post([node = sources.node, login, entry = std::move(entry)]() mutable {
    if (node == nullptr) return;
    (login ? node->users().failed_logins : node->users().denials).add();
    entry.at = node->now();
    node->users().log.add(std::move(entry));
  });
}

}  // namespace cairn::server
