// The commands about a connection itself: who its client is, and what it has chosen.
#include <optional>
#include <utility>

#include "base/version.h"
#include "consensus/protocol.h"
#include "server/commands/acl/user_table.h"
#include "server/commands/databases.h"
#include "server/resp/number.h"
#include "server/session/answers/info_reply.h"
#include "server/session/connection_commands.h"
#include "server/session/session.h"
#include "server/session/shared/wording.h"
#include "server/session/traced_command.h"
#include "server/session/users/access_guard.h"

namespace cairn::server {
namespace {

// Returns false after answering an error.
bool log_in_or_reply_error(const ConnectionCall& call, std::string_view user, std::string_view password) {
  const std::shared_ptr<const acl::User> before = call.client.login.user;
  if (!guard_of(call.client, call.sink).log_in(user, password)) {
    const std::string name(user.substr(0, acl::UserTable::kNameBytesMax));
    call.hub.note_denial({"auth", "toplevel", std::string(call.argv[0]), name, {}}, &call.session);
    call.reply.error("WRONGPASS invalid username-password pair or user is disabled.");
    return false;
  }
  if (call.hub.users.audit) call.hub.users.audit({"login", user, call.client.peer_address, {}, "ok"});
  if (before->name == user) return true;
  call.client.import = 0;  // The new user may lack the right to CAIRN.IMPORT AS.
  Listeners& listeners = call.hub.listeners;
  listeners.tracking.invalidate_after_acl_change(call.session);
  if (!listeners.acl_allows_subscriptions(call.client, *call.client.login.user)) call.client.closing = true;
  return true;
}

void auth(const ConnectionCall& call) {
  if (call.argv.size() > 3) return call.reply.error(kSyntaxError);
  if (call.argv.size() == 2 &&
      call.hub.users.table()->default_user()->accepts_any_password(node_passwords(call.sink))) {
    return call.reply.error(
        "ERR AUTH <password> called without any password configured for the default user. Are you sure your "
        "configuration is correct?");
  }
  if (log_in_or_reply_error(call, call.argv.size() == 3 ? call.argv[1] : acl::kDefaultName, call.argv.back()))
    call.reply.ok();
}

void hello(const ConnectionCall& call) {
  const Argv argv = call.argv;
  int64_t proto = call.client.proto;
  if (argv.size() > 1) {
    if (!parse_integer(argv[1], proto)) {
      return call.reply.error("ERR Protocol version is not an integer or out of range");
    }
    if (proto < 2 || proto > 3) return call.reply.error("NOPROTO unsupported protocol version");
  }
  std::optional<std::pair<std::string_view, std::string_view>> credentials;
  std::optional<std::string_view> name;
  for (size_t i = 2; i < argv.size(); ++i) {
    const size_t more = argv.size() - 1 - i;
    if (equals_ignoring_case(argv[i], "AUTH") && more >= 2) {
      credentials = {argv[i + 1], argv[i + 2]};
      i += 2;
    } else if (equals_ignoring_case(argv[i], "SETNAME") && more >= 1) {
      name = argv[++i];
    } else {
      return call.reply.error(quoted_error("ERR Syntax error in HELLO option '", argv[i]));
    }
  }
  if (credentials && !log_in_or_reply_error(call, credentials->first, credentials->second)) return;
  if (!call.session.login().authenticated()) {
    return call.reply.error(
        "NOAUTH HELLO must be called with the client already authenticated, otherwise the HELLO AUTH <user> "
        "<pass> "
        "option can be used to authenticate the client and select the RESP protocol version at the same "
        "time");
  }
  if (name && !set_client_name(call, *name)) return;
  call.client.proto = static_cast<int>(proto);
  RespWriter map(call.reply.buffer(), call.client.proto);  // the answer is in the protocol just chosen
  map.map(7);
  map.bulk("server");
  map.bulk("redis");  // clients look at this name; ours is INFO's cairn_version
  map.bulk("version");
  map.bulk(kRedisVersion);
  map.bulk("proto");
  map.integer(call.client.proto);
  map.bulk("id");
  map.integer(static_cast<int64_t>(call.client.id));
  map.bulk("mode");
  map.bulk(call.client.sentinel_port ? "sentinel" : sees_standalone(call.client, call.sink) ? "standalone" : "cluster");
  map.bulk("role");
  map.bulk("master");
  map.bulk("modules");
  write_modules(map);
}

void ping(const ConnectionCall& call) {
  if (call.argv.size() > 2) return call.reply.error("ERR wrong number of arguments for 'ping' command");
  if (call.client.subscribed && call.client.proto == 2) {
    call.reply.array(2);
    call.reply.bulk("pong");
    return call.reply.bulk(call.argv.size() == 2 ? call.argv[1] : "");
  }
  return call.argv.size() == 2 ? call.reply.bulk(call.argv[1]) : call.reply.status("PONG");
}

void quit(const ConnectionCall& call) {
  call.client.closing = true;
  call.reply.ok();
}

void reset(const ConnectionCall& call) {
  call.hub.listeners.forget(call.client.id);
  ClientState fresh;
  fresh.id = call.client.id;
  fresh.peer_address = std::move(call.client.peer_address);
  fresh.local_address = std::move(call.client.local_address);
  fresh.cluster_port = call.client.cluster_port;
  fresh.tls = call.client.tls;
  fresh.sentinel_port = call.client.sentinel_port;
  fresh.internal_port = call.client.internal_port;
  fresh.library_name = std::move(call.client.library_name);
  fresh.library_version = std::move(call.client.library_version);
  fresh.login.certificate_name = std::move(call.client.login.certificate_name);
  call.client = std::move(fresh);
  guard_of(call.client, call.sink).begin();
  call.reply.status("RESET");
}

void select(const ConnectionCall& call) {
  int64_t index = 0;
  if (!parse_integer(call.argv[1], index) || index > INT32_MAX || index < INT32_MIN) {
    return call.reply.error(kNotAnInteger);
  }
  const std::optional<Selection> selection = find_selection(call.sink, call.argv[1]);
  if (!selection) return call.reply.error(kNoSuchDatabase);
  call.client.selected = *selection;
  call.reply.ok();
}

// Answers SWAPDB in a keyspace that has only one database.
void swapdb(const ConnectionCall& call) {
  if (!call.sink.whole()) return call.reply.error("ERR SWAPDB is not allowed in cluster mode");
  uint8_t first = 0, second = 0;
  const std::string_view error = parse_swapdb_arguments(call.argv, 1, first, second);
  error.empty() ? call.reply.ok() : call.reply.error(error);
}

void asking(const ConnectionCall& call) {
  call.client.cluster_client = !sees_standalone(call.client, call.sink);
  call.reply.ok();
}

void readonly(const ConnectionCall& call) {
  call.client.read_only = true;
  asking(call);
}

void readwrite(const ConnectionCall& call) {
  call.client.read_only = false;
  call.reply.ok();
}

void unwatch(const ConnectionCall& call) {
  call.client.transaction.unwatch();
  call.reply.ok();
}

constexpr std::string_view kUnknownLevel =
    "ERR the consistency is one of DEFAULT, STRONG, ALL, QUORUM, LOCAL, THREE, TWO, ONE and SESSION";

void set_pipeline_order(const ConnectionCall& call) {
  const bool by_key = equals_ignoring_case(call.argv.back(), "KEY");
  if (!by_key && !equals_ignoring_case(call.argv.back(), "CONNECTION"))
    return call.reply.error("ERR the order is CONNECTION or KEY");
  call.client.orders_only_keys = by_key;
  call.reply.ok();
}

void get_or_set_client_consistency(const ConnectionCall& call) {
  if (call.argv.size() == 1) {
    call.reply.array(2);
    call.reply.bulk(to_string(call.client.reads));
    return call.reply.bulk(to_string(call.client.writes));
  }
  if (call.argv.size() > 3) return call.reply.error("ERR wrong number of arguments for 'cairn.consistency' command");
  if (equals_ignoring_case(call.argv[1], "ORDER")) return set_pipeline_order(call);
  const auto reads = parse_consistency(call.argv[1]), writes = parse_consistency(call.argv.back());
  if (!reads || !writes) return call.reply.error(kUnknownLevel);
  // Prefix rules may give the keys of this connection to any keyspace. Each command is checked again.
  for (const Consistency level : {*reads, *writes}) {
    const std::string_view refusal =
        unsupported_consistency_error(consensus::protocol_of(call.client.selected.keyspace), level);
    if (!refusal.empty() && call.hub.keyspaces.rules.empty()) return call.reply.error(refusal);
  }
  call.client.reads = *reads;
  call.client.writes = *writes;
  call.reply.ok();
}

// Only an invalid CAIRN.WITH gets here. For a valid one, the session runs the command that follows it.
void refuse_invalid_cairn_with(const ConnectionCall& call) {
  if (!parse_consistency(call.argv[1])) return call.reply.error(kUnknownLevel);
  call.reply.error("ERR CAIRN.WITH stands once before a command; in a transaction only before EXEC");
}

void refuse_misplaced_cairn_once(const ConnectionCall& call) {
  call.reply.error("ERR CAIRN.ONCE stands once before a command, and behind CAIRN.WITH");
}

void refuse_invalid_cairn_trace(const ConnectionCall& call) {
  const std::string_view error = untraceable_command_error({&call.spec, nullptr, call.argv}, call.client, call.sink);
  call.reply.error(error.empty() ? kMisplacedTrace : error);
}

constexpr ConnectionCommand kConnectionAnswers[] = {
    {"ASKING", asking},
    {"AUTH", auth},
    {"ECHO", [](const ConnectionCall& c) { c.reply.bulk(c.argv[1]); }},
    {"HELLO", hello},
    {"PING", ping},
    {"QUIT", quit},
    {"RESET", reset},
    {"READONLY", readonly},
    {"READWRITE", readwrite},
    {"SELECT", select},
    {"SWAPDB", swapdb},
    {"UNWATCH", unwatch},
    {"CAIRN.CONSISTENCY", get_or_set_client_consistency},
    {"CAIRN.ONCE", refuse_misplaced_cairn_once},
    {"CAIRN.TRACE", refuse_invalid_cairn_trace},
    {"CAIRN.WITH", refuse_invalid_cairn_with},
};

}  // namespace

std::span<const ConnectionCommand> connection_command_handlers() { return kConnectionAnswers; }

bool set_client_name(const ConnectionCall& call, std::string_view name) {
  if (!printable(name)) {
    call.reply.error("ERR Client names cannot contain spaces, newlines or special characters.");
    return false;
  }
  call.client.name = name;
  suggest_standalone_mode(call.client, call.sink);
  return true;
}

}  // namespace cairn::server
