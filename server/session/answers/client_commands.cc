// CLIENT: this connection and the others. LIST, UNBLOCK, KILL USER and KILL ID of a plain client reach all nodes.
#include <algorithm>
#include <optional>

#include "server/commands/acl/user_table.h"
#include "server/commands/info/command_info.h"
#include "server/commands/transaction.h"
#include "server/resp/number.h"
#include "server/session/connection_commands.h"
#include "server/session/session.h"
#include "server/session/shared/wording.h"

namespace cairn::server {
namespace {

constexpr Duration kListLimit = 500 * kMillisecond, kKillLimit = 2 * kSecond;  // So long they wait for other nodes.

bool is_of_type(const Session& session, std::string_view type) {
  return equals_ignoring_case(type, session.client().subscribed ? "PUBSUB" : "NORMAL");
}
bool is_client_type(std::string_view type) {
  return equals_ignoring_case(type, "NORMAL") || equals_ignoring_case(type, "MASTER") ||
         equals_ignoring_case(type, "REPLICA") || equals_ignoring_case(type, "SLAVE") ||
         equals_ignoring_case(type, "PUBSUB");
}

// Sorting all sessions first, as SessionHub::in_order() does, would take most of the time.
std::vector<Session*> matching_sessions(const SessionHub& hub, const std::function<bool(const Session&)>& matches) {
  std::vector<Session*> found;
  for (const auto& [id, session] : hub.sessions()) {
    if (matches(*session)) found.push_back(session);
  }
  std::ranges::sort(found, {}, &Session::id);
  return found;
}

// Which connections CLIENT KILL means.
struct KillFilter {
  std::optional<uint64_t> id;
  std::optional<std::string_view> peer;
  std::optional<std::string_view> local;
  std::optional<std::string_view> type, user;
  uint64_t age_seconds = 0;  // at least
  bool skip_me = true;

  bool matches(const Session& session, uint64_t me, Instant now) const {
    return (now - std::min(now, session.created())) / kSecond >= age_seconds && (!type || is_of_type(session, *type)) &&
           (!user || session.client().login.user->name == *user) && (!id || session.id() == *id) &&
           (!peer || session.client().peer_address == *peer) && (!local || session.client().local_address == *local) &&
           !(skip_me && session.id() == me);
  }
};

// False: an error was written. Without `users`, every name of a user is taken.
bool parse_kill_filter(Argv options, const acl::UserTable* users, KillFilter& filter, RespWriter& reply) {
  const auto fail = [&](std::string_view text) {
    reply.error(text);
    return false;
  };
  for (size_t i = 0; i < options.size(); i += 2) {
    if (i + 1 == options.size()) return fail(kSyntaxError);
    const std::string_view value = options[i + 1];
    if (equals_ignoring_case(options[i], "ID")) {
      int64_t id = 0;
      if (!parse_integer(value, id) || id < 1) return fail("ERR client-id should be greater than 0");
      filter.id = static_cast<uint64_t>(id);
    } else if (equals_ignoring_case(options[i], "MAXAGE")) {
      int64_t age = 0;
      if (!parse_integer(value, age)) return fail("ERR maxage is not an integer or out of range");
      if (age < 1) return fail("ERR maxage should be greater than 0");
      filter.age_seconds = static_cast<uint64_t>(age);
    } else if (equals_ignoring_case(options[i], "TYPE")) {
      if (!is_client_type(value)) return fail(quoted_error("ERR Unknown client type '", value));
      filter.type = value;
    } else if (equals_ignoring_case(options[i], "ADDR")) {
      filter.peer = value;
    } else if (equals_ignoring_case(options[i], "LADDR")) {
      filter.local = value;
    } else if (equals_ignoring_case(options[i], "USER")) {
      if (users != nullptr && users->find(value) == nullptr) return fail(quoted_error("ERR No such user '", value));
      filter.user = value;
    } else if (equals_ignoring_case(options[i], "SKIPME") &&
               (equals_ignoring_case(value, "YES") || equals_ignoring_case(value, "NO"))) {
      filter.skip_me = equals_ignoring_case(value, "YES");
    } else {
      return fail(kSyntaxError);
    }
  }
  return true;
}

void on_or_off(const ConnectionCall& call, bool& flag) {
  const bool on = equals_ignoring_case(call.argv[2], "ON");
  if (!on && !equals_ignoring_case(call.argv[2], "OFF")) return call.reply.error(kSyntaxError);
  flag = on;
  call.reply.ok();
}

void getname(const ConnectionCall& call) {
  call.client.name.empty() ? call.reply.null() : call.reply.bulk(call.client.name);
}

void setname(const ConnectionCall& call) {
  if (set_client_name(call, call.argv[2])) call.reply.ok();
}

// A plain client sees one server, so the pause is one of the cluster. So is that of a cluster client, because every
// node forwards writes to the keys of every other one.
void set_pause(const ConnectionCall& call, PauseMode mode, Duration time) {
  if (call.hub.cluster_pauses() == nullptr) return call.reply.error(kLoadingError);
  call.answer_later([&pauses = *call.hub.cluster_pauses(), mode, time](ReplyDone done) {
    pauses.set_pause(mode, time, std::move(done));
  });
}

void unpause(const ConnectionCall& call) { set_pause(call, PauseMode::kNone, 0); }

void setinfo(const ConnectionCall& call) {
  const bool name = equals_ignoring_case(call.argv[2], "LIB-NAME");
  if (!name && !equals_ignoring_case(call.argv[2], "LIB-VER")) {
    return call.reply.error(quoted_error("ERR Unrecognized option '", call.argv[2]));
  }
  if (!printable(call.argv[3])) {
    return call.reply.error(std::string("ERR ") + (name ? "lib-name" : "lib-ver") +
                            " cannot contain spaces, newlines or special characters.");
  }
  (name ? call.client.library_name : call.client.library_version) = call.argv[3];
  suggest_standalone_mode(call.client, call.sink);
  call.reply.ok();
}

// Returns the lines of this node's connections. None: an error was written.
std::optional<std::string> listed_clients(const SessionHub& hub, Argv argv, RespWriter& reply) {
  const auto fail = [&](std::string_view text) {
    reply.error(text);
    return std::nullopt;
  };
  std::vector<Session*> listed;
  if (argv.size() == 2) {
    listed = hub.in_order();
  } else if (argv.size() == 4 && equals_ignoring_case(argv[2], "TYPE")) {
    if (!is_client_type(argv[3])) return fail(quoted_error("ERR Unknown client type '", argv[3]));
    listed = matching_sessions(hub, [&](const Session& session) { return is_of_type(session, argv[3]); });
  } else if (argv.size() > 3 && equals_ignoring_case(argv[2], "ID")) {
    for (const std::string_view text : argv.subspan(3)) {
      int64_t id = 0;
      if (!parse_integer(text, id)) return fail("ERR Invalid client ID");
      if (Session* session = id < 1 ? nullptr : hub.find(static_cast<uint64_t>(id))) listed.push_back(session);
    }
  } else {
    return fail(kSyntaxError);
  }
  std::string text;
  for (const Session* session : listed) text += session->client_line() + '\n';
  return text;
}

// `conclude` makes the reply of what the other nodes answer to the same words.
void ask_other_nodes(const ConnectionCall& call, Duration limit,
                     std::function<void(const PeerAnswers&, RespWriter&)> conclude) {
  std::string words;
  append_words(words, call.argv);
  call.answer_later([&peers = *call.hub.peers, words = std::move(words), limit, conclude = std::move(conclude),
                     proto = call.reply.proto()](ReplyDone done) {
    peers.ask_about_clients(words, limit, [conclude, proto, done = std::move(done)](const PeerAnswers& answers) {
      std::string text;
      RespWriter reply(text, proto);
      conclude(answers, reply);
      done(text);
    });
  });
}

// Whether the id is that of a connection of another node, which CLIENT LIST may have shown.
bool lies_elsewhere(const ConnectionCall& call, uint64_t id) {
  return call.sees_all_nodes() && id != own_part_of(id) &&
         id != full_session_id(call.hub.peers->self(), own_part_of(id));
}

// Answers with the sum of `own` and of the numbers that the other nodes answer to the same words.
void count_on_all_nodes(const ConnectionCall& call, int64_t own, bool names_one, const std::string& what_was_done) {
  if (call.late == nullptr) {  // A transaction cannot wait, so its reply counts only the connections of this node.
    std::string words;
    append_words(words, call.argv);
    call.hub.peers->ask_about_clients(std::move(words), 0, [](const PeerAnswers& /*answers*/) {});
    return call.reply.integer(own);
  }
  ask_other_nodes(call, kKillLimit, [=](const PeerAnswers& answers, RespWriter& reply) {
    int64_t all = own;
    for (const std::string& count : answers.texts) all += std::strtoll(count.c_str(), nullptr, 10);
    if (answers.missing == 0 || (names_one && all > 0)) return reply.integer(all);
    reply.error("INDETERMINATE " + std::to_string(all) + " connections were " + what_was_done +
                ", but not every node has answered");
  });
}

void list(const ConnectionCall& call) {
  std::optional<std::string> own = listed_clients(call.hub, call.argv, call.reply);
  if (!own) return;
  if (!call.sees_all_nodes() || call.late == nullptr) return call.reply.verbatim(*own);
  ask_other_nodes(call, kListLimit, [own = std::move(*own)](const PeerAnswers& answers, RespWriter& reply) {
    std::string all = own;
    for (const std::string& lines : answers.texts) all += lines;
    reply.verbatim(all);
  });
}

// `asking` is null if the command has come from another node.
int64_t kill_clients(SessionHub& hub, const KillFilter& filter, ClientState* asking, Instant now) {
  int64_t killed = 0;
  const uint64_t me = asking != nullptr ? asking->id : 0;
  const auto matches = [&](const Session& session) { return filter.matches(session, me, now); };
  for (Session* session : filter.id ? std::vector{hub.find(*filter.id)} : matching_sessions(hub, matches)) {
    if (session == nullptr || !matches(*session)) continue;
    ++killed;
    hub.limits.killed.add();
    if (asking != nullptr && session->id() == asking->id) {
      asking->closing = true;  // behind this reply
    } else {
      session->kill();
      hub.notify_owner(session->id());
    }
  }
  return killed;
}

void kill(const ConnectionCall& call) {
  KillFilter filter;
  const bool by_address = call.argv.size() == 3;  // CLIENT KILL host:port
  if (by_address) {
    filter.peer = call.argv[2];
    filter.skip_me = false;
  } else if (!parse_kill_filter(call.argv.subspan(2), call.hub.users.table().get(), filter, call.reply)) {
    return;
  }
  const int64_t killed = kill_clients(call.hub, filter, &call.client, call.sink.now());
  if (by_address) return killed == 0 ? call.reply.error("ERR No such client") : call.reply.ok();
  const bool asks_others = filter.id ? lies_elsewhere(call, *filter.id) : filter.user && call.sees_all_nodes();
  asks_others ? count_on_all_nodes(call, killed, filter.id.has_value(), "closed") : call.reply.integer(killed);
}

void pause(const ConnectionCall& call) {
  PauseMode mode = PauseMode::kAll;
  if (call.argv.size() > 4) return call.reply.error(odd_arguments("CLIENT", call.argv[1]));
  if (call.argv.size() == 4) {
    if (equals_ignoring_case(call.argv[3], "WRITE")) {
      mode = PauseMode::kWrites;
    } else if (!equals_ignoring_case(call.argv[3], "ALL")) {
      return call.reply.error("ERR CLIENT PAUSE mode must be WRITE or ALL");
    }
  }
  int64_t ms = 0;
  if (!parse_integer(call.argv[2], ms) || ms > INT64_MAX / static_cast<int64_t>(2 * kMillisecond)) {
    return call.reply.error("ERR timeout is not an integer or out of range");
  }
  if (ms < 0) return call.reply.error("ERR timeout is negative");
  set_pause(call, mode, static_cast<Duration>(ms) * kMillisecond);
}

void reply(const ConnectionCall& call) {
  if (equals_ignoring_case(call.argv[2], "ON")) return call.reply.ok();
  if (equals_ignoring_case(call.argv[2], "OFF") || equals_ignoring_case(call.argv[2], "SKIP")) return;
  call.reply.error(kSyntaxError);
}

Unblock unblock_reason(Argv argv) {
  return argv.size() == 4 && equals_ignoring_case(argv[3], "ERROR") ? Unblock::kError : Unblock::kTimeout;
}

void unblock(const ConnectionCall& call) {
  if (call.argv.size() > 4) return call.reply.error(odd_arguments("CLIENT", call.argv[1]));
  if (call.argv.size() == 4 && !equals_ignoring_case(call.argv[3], "TIMEOUT") &&
      !equals_ignoring_case(call.argv[3], "ERROR")) {
    return call.reply.error("ERR CLIENT UNBLOCK reason should be TIMEOUT or ERROR");
  }
  int64_t id = 0;
  if (!parse_integer(call.argv[2], id)) return call.reply.error(kNotAnInteger);
  if (id > 0 && lies_elsewhere(call, static_cast<uint64_t>(id))) return count_on_all_nodes(call, 0, true, "unblocked");
  call.reply.integer(call.sink.unblock(static_cast<uint64_t>(id), unblock_reason(call.argv)));
}

constexpr ConnectionCommand kClientAnswers[] = {
    {"CLIENT GETNAME", getname},
    {"CLIENT ID", [](const ConnectionCall& c) { c.reply.integer(static_cast<int64_t>(c.client.id)); }},
    {"CLIENT INFO", [](const ConnectionCall& c) { c.reply.verbatim(c.session.client_line() + "\n"); }},
    {"CLIENT KILL", kill},
    {"CLIENT LIST", list},
    {"CLIENT NO-EVICT", [](const ConnectionCall& c) { on_or_off(c, c.client.no_evict); }},
    {"CLIENT NO-TOUCH", [](const ConnectionCall& c) { on_or_off(c, c.client.no_touch); }},
    {"CLIENT PAUSE", pause},
    {"CLIENT REPLY", reply},
    {"CLIENT SETINFO", setinfo},
    {"CLIENT SETNAME", setname},
    {"CLIENT UNBLOCK", unblock},
    {"CLIENT UNPAUSE", unpause},
};

}  // namespace

std::span<const ConnectionCommand> client_answers() { return kClientAnswers; }

std::string answer_for_peer(SessionHub& hub, std::string_view words, Instant now) {
  std::vector<std::string_view> argv;
  std::string errors;  // The asking node has checked the words.
  RespWriter reply(errors, 2);
  if (!read_words(words, argv) || argv.size() < 2) return {};
  if (equals_ignoring_case(argv[1], "LIST")) return listed_clients(hub, argv, reply).value_or("");
  if (equals_ignoring_case(argv[1], "PAUSE"))
    return argv.size() == 3 && hub.cluster_pauses() != nullptr ? hub.cluster_pauses()->answer_peer(argv[2]) : "";
  if (equals_ignoring_case(argv[1], "UNBLOCK")) {
    int64_t id = 0;
    const bool named = argv.size() > 2 && parse_integer(argv[2], id) && hub.unblock;
    return named && hub.unblock(static_cast<uint64_t>(id), unblock_reason(argv)) ? "1" : "0";
  }
  KillFilter filter;
  if (!parse_kill_filter(Argv(argv).subspan(2), nullptr, filter, reply) || !(filter.user || filter.id)) return {};
  return std::to_string(kill_clients(hub, filter, nullptr, now));
}

std::string Session::client_line() const {
  const Instant now = sink_.now();
  const auto seconds = [&](Instant since) { return std::to_string((now - std::min(now, since)) / kSecond); };
  std::string flags;
  const ClientTracking::Mode* tracked = hub_.listeners.tracking.find(client_.id);
  const auto subscriptions = [&](Topic topic) {
    return std::to_string(hub_.listeners.subscriptions().of(client_.id, topic).size());
  };
  if (client_.monitor) flags += 'O';
  if (client_.subscribed) flags += 'P';
  if (client_.transaction.open()) flags += 'x';
  if (client_.closing) flags += 'c';
  if (blocked()) flags += 'b';
  if (tracked != nullptr) flags += 't';
  if (tracked != nullptr && tracked->redirect_broken) flags += 'R';
  if (tracked != nullptr && tracked->broadcast) flags += 'B';
  if (client_.read_only) flags += 'r';
  if (client_.no_evict) flags += 'e';
  if (client_.no_touch) flags += 'T';
  if (flags.empty()) flags = "N";
  std::string line = "id=" + std::to_string(client_.id) + " addr=" + client_.peer_address +
                     " laddr=" + client_.local_address + " fd=" + std::to_string(options_.fd) +
                     " name=" + client_.name + " age=" + seconds(created_) + " idle=" + seconds(last_input()) +
                     " flags=" + flags + " db=" + std::to_string(client_.selected.number) +
                     " sub=" + subscriptions(Topic::kChannel) + " psub=" + subscriptions(Topic::kPattern) +
                     " ssub=" + subscriptions(Topic::kShardChannel) + " multi=";
  line += client_.transaction.open() ? std::to_string(client_.transaction.commands().size()) : "-1";
  line += " watch=" + std::to_string(client_.transaction.watched().size());
  line += " qbuf=" + std::to_string(input_.size());
  line += " qbuf-free=" + std::to_string(input_.capacity() - input_.size());
  line += " argv-mem=0 multi-mem=" + std::to_string(client_.transaction.bytes());
  line += " rbs=" + std::to_string(output_.capacity());
  line += " rbp=0 obl=" + std::to_string(output_.size());
  line += " oll=" + std::to_string(replies_.size()) + " omem=" + std::to_string(pending_bytes());
  line += " tot-mem=" + std::to_string(memory_bytes());
  line += " events=r cmd=" + dispatcher_.last_command_name();
  line += " user=" + client_.login.user->name +
          " redir=" + (tracked != nullptr ? std::to_string(tracked->redirect) : "-1") +
          " resp=" + std::to_string(client_.proto);
  line += " lib-name=" + client_.library_name + " lib-ver=" + client_.library_version;
  return line;
}

}  // namespace cairn::server
