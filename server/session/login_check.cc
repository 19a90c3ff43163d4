#include "server/session/login_check.h"

#include <algorithm>
#include <array>

#include "base/ascii.h"
#include "consensus/protocol.h"
#include "server/commands/acl/user_table.h"
#include "server/commands/keys.h"
#include "server/commands/trace.h"
#include "server/resp/error_texts.h"
#include "server/session/session.h"
#include "server/session/users/access_guard.h"

namespace cairn::server {
namespace {

// Whether the command reads no row, and changes nothing on other nodes.
bool concerns_only_this_node(const Invocation& command) {
  const CommandSpec& spec = *command.spec;
  const uint64_t flags = spec.flags | command.flags();
  if (spec.place != CommandPlace::kConnection || spec.first_key != 0 || (flags & (kListens | kWrite | kInRange)) != 0)
    return false;
  if (spec.name == "ACL" || spec.name == "CLUSTER") return (flags & kAdmin) == 0;
  const auto has = [&](std::string_view word) {
    return std::ranges::any_of(command.argv, [&](std::string_view one) { return equals_ignoring_case(one, word); });
  };
  if (spec.session == SessionCommand::kConfig) return !has("SET");
  if (spec.name == "CLIENT") return !has("PAUSE") && !has("UNPAUSE");
  return spec.name != "SCRIPT" || !has("FLUSH");
}

// Whether a node that has not loaded the users may answer the command: it only sets up the connection, or tells a
// health check that the node is not a member yet.
bool is_safe_without_users(const Invocation& command, bool is_member) {
  constexpr auto kOfConnection = std::to_array<std::string_view>(
      {"AUTH", "CLIENT", "COMMAND", "ECHO", "HELLO", "PING", "QUIT", "READONLY", "READWRITE", "RESET", "SELECT"});
  constexpr auto kOfState = std::to_array<std::string_view>({"CLUSTER", "INFO", "ROLE", "SENTINEL"});
  const std::string_view name = command.spec->name;
  return (command.flags() & kAdmin) == 0 &&
         (std::ranges::count(kOfConnection, name) != 0 || (!is_member && std::ranges::count(kOfState, name) != 0));
}

// Such a command waits for the system range anyway. If it was admitted by outdated users, it would run as soon as the
// node hears of the revocation, and could give its user access again. That holds for a cluster without logins too,
// whose first password the node may have missed.
bool changes_users_or_settings(const Invocation& command) {
  const bool pauses = command.subcommand != nullptr && command.subcommand->name.ends_with("PAUSE");
  return (pauses || (command.flags() & (kChangesUsers | kChangesConfig)) != 0) && !concerns_only_this_node(command);
}

// Whether an AUTH or HELLO names a user other than `default`. Only the system range knows such users.
bool is_non_default_user_login(const Invocation& login) {
  const Argv argv = login.argv;
  if (login.spec->session == SessionCommand::kAuth) return argv.size() == 3 && argv[1] != acl::kDefaultName;
  const auto auth =
      std::ranges::find_if(argv, [](std::string_view word) { return equals_ignoring_case(word, "AUTH"); });
  return argv.end() - auth > 2 && auth[1] != acl::kDefaultName;
}

}  // namespace

bool is_answered_before_joining(const Invocation& command) {
  return concerns_only_this_node(command) && is_safe_without_users(command, false);
}

bool LoginCheck::is_default_user_passwordless() const {
  const acl::User& user = *sink_.hub().users.table()->default_user();
  return user.enabled && user.accepts_any_password(node_passwords(sink_));
}

bool LoginCheck::follow_table() {
  SessionHub& hub = sink_.hub();
  if (client_.login.generation == hub.users.generation()) return true;
  const std::shared_ptr<const acl::User> before = client_.login.user;
  if (!guard_of(client_, sink_).refresh_user_from_table()) {
    client_.closing = true;
    return false;
  }
  if (client_.login.user->encoded_selectors != before->encoded_selectors)
    hub.listeners.tracking.invalidate_after_acl_change(session_);
  return true;
}

void LoginCheck::doubt_login() {
  if (!client_.of_node) client_.login.provisional = served_provisionally_ = true;
}

// As in Redis, a login outlasts a change of its password. But an isolated node also accepts logins after that change,
// and those must not outlast the isolation. Returns false if the connection ends. It has to, if it may have begun to
// listen or to wait.
bool LoginCheck::recheck_login() {
  if (!client_.login.provisional) return true;
  const std::shared_ptr<const acl::User> before = client_.login.user;
  const bool was_served = served_provisionally_ && client_.authenticated;
  guard_of(client_, sink_).recheck_provisional_login();
  served_provisionally_ = client_.login.provisional;
  if (!was_served || (client_.authenticated && client_.login.user->name == before->name)) return true;
  client_.closing = true;
  return false;
}

// Subscriptions and CAIRN.IMPORT AS outlast the command whose rights were checked.
bool LoginCheck::may_keep_connection_state() const {
  constexpr auto kImportAs = std::to_array<std::string_view>({"CAIRN.IMPORT", "AS", "id"});
  return sink_.hub().listeners.acl_allows_subscriptions(client_, *client_.login.user) &&
         (client_.import == 0 || !guard_of(client_, sink_).find_denial(look_up(kImportAs)));
}

bool LoginCheck::follow_users() {
  if (client_.closing) return false;
  const std::shared_ptr<const acl::User> before = client_.login.user;
  const bool exists = follow_table() && (!served_provisionally_ || recheck_login());
  const acl::User& user = *client_.login.user;
  const bool same = user.encoded_selectors == before->encoded_selectors;
  if (exists && !client_.login.restricted && same) return false;
  if (!exists || (client_.login.restricted && !may_keep_connection_state())) {
    sink_.hub().listeners.forget(client_.id);
    session_.on_close();
    sender_.unblock_with_acl_error("NOPERM the user of this connection was deleted");
    return true;
  }
  if (const Barrier& barrier = sender_.waiting(); barrier.kind == Barrier::Kind::kBlocked && client_.login.restricted) {
    const std::vector<std::string_view> argv(barrier.words.begin(), barrier.words.end());
    if (const std::string error = check_acl_and_log_denial({barrier.spec, nullptr, argv}); !error.empty())
      sender_.unblock_with_acl_error(error);
  }
  return true;
}

// acl.max_staleness takes nothing from a client that may do everything without a login. Nor does it stop the leaderless
// keyspaces, which were chosen to work in isolation, or the commands with which their clients set up a connection.
bool LoginCheck::outlasts_staleness_limit(const Invocation& sent) const {
  if (client_.login.user->name == acl::kDefaultName && !client_.login.restricted && is_default_user_passwordless())
    return true;
  const KeyspaceChoices& keyspaces = sink_.hub().keyspaces;
  const Invocation command = without_prefixes(sent);
  if (command.spec == nullptr || !command.has_arity()) return false;
  if (is_safe_without_users(command, true)) {
    return std::ranges::any_of(keyspaces.by_number,
                               [](const auto& one) { return consensus::is_convergent(one.second); }) ||
           std::ranges::any_of(keyspaces.rules, [](const auto& rule) { return consensus::is_convergent(rule.to); });
  }
  const KeyPositions keys = key_positions(*command.spec);
  if (!keys.any()) {
    constexpr auto kListKeys = std::to_array<std::string_view>({"DBSIZE", "KEYS", "SCAN"});
    return std::ranges::count(kListKeys, command.spec->name) != 0 &&
           consensus::is_convergent(client_.selected.keyspace);
  }
  size_t leaderless = 0, all = 0;
  for_each_key(keys, command.argv, [&](std::string_view key) {
    ++all;
    leaderless += consensus::is_convergent(keyspaces.keyspace_of(client_.selected, key)) ? 1 : 0;
  });
  return all != 0 && leaderless == all && command.spec->place != CommandPlace::kScript;
}

std::string_view LoginCheck::postpone_until_users_current(const Invocation& command, bool& postponed) {
  Users& users = sink_.hub().users;
  if (users.store == nullptr) return {};
  const bool changes = (command.flags() & kAdmin) != 0 && changes_users_or_settings(command);
  if (!users.in_doubt() && !changes) {
    client_.login.provisional = false;  // There were no users, so a later first one is no reason to check it again.
    return {};
  }
  // A node that knows of no users answers what concerns only itself, unless that knowledge can expire.
  const SessionCommand own = command.spec->session;
  const bool is_member = sink_.hub().keyspaces.known,
             logs_in = own == SessionCommand::kAuth || own == SessionCommand::kHello;
  const bool needs_users = logs_in && (is_member || is_non_default_user_login(command));
  const bool trusts_table = users.loaded() && !users.has_staleness_limit();
  const bool is_local = concerns_only_this_node(command) && (trusts_table || is_safe_without_users(command, is_member));
  if (!users.stored() && is_local && !needs_users && !users.store->has_lease()) return {};
  if (changes || !checked_) {
    UserStore::Standing standing = changes ? users.store->freshness_for_change() : users.store->user_table_freshness();
    const bool is_exempt = !changes && standing > UserStore::Standing::kStale && users.store->is_only_too_old() &&
                           outlasts_staleness_limit(command);
    if (is_exempt) standing = UserStore::Standing::kStale;
    postponed = standing == UserStore::Standing::kAsking || standing == UserStore::Standing::kOverdue;
    if (postponed) return {};
    if (standing == UserStore::Standing::kOutdated) {
      return is_member ? "CLUSTERDOWN this node cannot tell whether its users are current; the command was not applied"
                       : kNotMemberYet;
    }
    checked_ = !is_exempt;
  }
  if (!follow_table()) return "NOAUTH the user of this connection was deleted";
  return recheck_login() ? "" : "NOAUTH the login of this connection was revoked";
}

std::string LoginCheck::check_acl_and_log_denial(const Invocation& sent) {
  const std::optional<acl::Denial> denial = guard_of(client_, sink_).find_denial(sent);
  if (!denial) return {};
  if (denial->reason == acl::Denial::Reason::kUnknownIndex) return denial->object;
  sink_.hub().note_denial({std::string(denial->reason_name()),
                           client_.transaction.open() ? "multi" : "toplevel",
                           denial->object,
                           client_.login.user->name,
                           {}},
                          &session_);
  return denial->client_error_text(client_.login.user->name);
}

}  // namespace cairn::server
