// Every command of a connection passes Session::execute() before it runs or is queued.
#include <algorithm>

#include "server/call/tokens.h"
#include "server/commands/acl/user_table.h"
#include "server/commands/import.h"
#include "server/commands/info/command_info.h"
#include "server/commands/info/refusals.h"
#include "server/commands/trace.h"
#include "server/resp/error_texts.h"
#include "server/session/parts/wording.h"
#include "server/session/session.h"
#include "server/session/users/access_guard.h"

namespace cairn::server {
namespace {

constexpr size_t kScansAtOnce = 16;  // of one connection; each may gather some MiB

// A CAIRN.WITH has a consistency if its command may run.
std::optional<Consistency> prefixed_consistency(const ClientState& client, const CommandSink& sink, Argv argv) {
  if (argv.size() < 3 || sink.level() < kConsistencyLevel) return std::nullopt;
  const Invocation next = look_up(argv.subspan(2));
  const CommandSpec* inner = behind_token(next).value_or(next).spec;
  const SessionCommand kind = inner != nullptr ? inner->session : SessionCommand::kNone;
  if (kind == SessionCommand::kWith || (client.transaction.open() && kind != SessionCommand::kExec))
    return std::nullopt;
  return parse_consistency(argv[1]);
}

// A prefix that is misplaced is not taken off. It then runs as a command of its own, and answers an error.
[[gnu::noinline]] CommandPrefixes prefixes_of(const ClientState& client, CommandSink& sink, Invocation command) {
  CommandPrefixes prefixes;
  if (is_trace(*command.spec)) {
    if (!command.has_arity() || !trace_objection(command, client, sink).empty()) return prefixes;
    prefixes = {.traces = true, .words = 1};
    command = behind_prefix(command);
  }
  if (is_prefix(command) && !is_once(*command.spec)) prefixes.with = prefixed_consistency(client, sink, command.argv);
  if (prefixes.with) prefixes.words += 2;
  return prefixes;
}

bool pause_holds(SessionHub& hub, const CommandSpec& spec, Argv argv) {
  return hub.pauses(spec) &&
         (hub.pauses_all() || spec.place != CommandPlace::kScript || !declares_no_writes(hub, spec, argv[1]));
}

// Requires: the command has its arity.
bool is_paused(SessionHub& hub, const ClientState& client, const Invocation& command) {
  const auto holds = [&](const QueuedCommand& queued) {
    std::vector<std::string_view> words;
    return hub.pauses(*queued.spec) && read_words(queued.words, words) && pause_holds(hub, *queued.spec, words);
  };
  return pause_holds(hub, *command.spec, command.argv) ||
         (command.spec->session == SessionCommand::kExec && std::ranges::any_of(client.transaction.commands(), holds));
}

// The command on all keys would write to a keyspace that follows an import.
bool disturbs_import(const CommandSpec& spec, const Selection& selected, const KeyspaceChoices& choices) {
  return (spec.flags & kWrite) != 0 && !choices.imports.empty() &&
         (spec.form == CommandForm::kAllKeyspaces || choices.imports.contains(selected.keyspace));
}

// A subscriber of RESP2 could not tell other replies from messages.
bool subscribers_may_run(const CommandSpec& spec) {
  return spec.session == SessionCommand::kPing || spec.session == SessionCommand::kSubscription ||
         spec.session == SessionCommand::kQuit || spec.session == SessionCommand::kReset;
}

// These are the commands of Redis Sentinel that its clients send.
[[gnu::cold]] bool sentinels_answer(const CommandSpec& spec) {
  constexpr auto kNames =
      std::to_array<std::string_view>({"SENTINEL", "AUTH", "HELLO", "INFO", "ROLE", "CLIENT", "COMMAND"});
  return subscribers_may_run(spec) || std::ranges::count(kNames, spec.name) != 0;
}

std::string unknown_command_text(Argv argv) {
  if (const auto refusal = find_refusal(argv[0])) return std::string(*refusal);
  // Arguments are shown until 128 bytes are together, each cut to what is left of them.
  std::string arguments;
  for (size_t i = 1; i < argv.size() && arguments.size() < 128; ++i) {
    arguments += '\'';
    arguments += until_zero(argv[i]).substr(0, 128 - (arguments.size() - 1));
    arguments += "' ";
  }
  return std::string(kUnknownCommand) + " '" + std::string(until_zero(argv[0]).substr(0, 128)) +
         "', with args beginning with: " + arguments;
}

// The commands of a transaction are shown when it runs.
void show_to_monitors(Listeners& listeners, uint64_t wall_us, const ClientState& client, const Invocation& command) {
  const auto show = [&](const Invocation& shown) {
    if ((shown.flags() & kAdmin) == 0) listeners.show(wall_us, client.selected.number, client.peer_address, shown.argv);
  };
  if (command.spec->session == SessionCommand::kExec && !client.transaction.failed()) {
    std::vector<std::string_view> words;
    for (const QueuedCommand& queued : client.transaction.commands()) {
      if (read_words(queued.words, words)) show({queued.spec, queued.subcommand, words});
    }
  }
  show(command);
}

// CLIENT CACHING holds for the next command, or for the next transaction.
void begin_tracked(ClientTracking::Mode* mode, const CommandSpec& spec) {
  if (mode == nullptr) return;
  mode->reads = !mode->broadcast && (mode->opt_in ? mode->caching : !(mode->opt_out && mode->caching));
  if (spec.session != SessionCommand::kMulti && spec.session != SessionCommand::kClient) mode->caching = false;
}

// CLIENT REPLY says whether its own answer is sent, too.
void switch_replies(ClientState& client, ReplyQueue& replies, std::string_view mode) {
  if (equals_ignoring_case(mode, "ON")) {
    client.replies_off = false;
    replies.set_muted(false);
  } else if (equals_ignoring_case(mode, "OFF")) {
    client.replies_off = true;
    replies.set_muted(true);
  } else if (equals_ignoring_case(mode, "SKIP")) {
    client.skip_next = !client.replies_off;
    replies.set_muted(true);
  }
}

// FCALL and FUNCTION wait until this node knows that its libraries are those of the cluster. So does SELECT, before it
// refuses a number. A node that has just started lets commands wait that depend on the prefix rules by more than one
// key.
bool needs_shared_values(const ClientState& client, CommandSink& sink, const Invocation& command, bool prefixed) {
  const CommandSpec& spec = *command.spec;
  const Argv argv = command.argv;
  if (spec.form == CommandForm::kFunction) return true;
  if (spec.session == SessionCommand::kSelect)
    return argv.size() == 2 && sink.level() >= kKeyspacesLevel && !find_selection(sink, argv[1]);
  if (sink.hub().keyspaces.known || sink.level() < kKeyspacesLevel) return false;
  if (spec.place == CommandPlace::kConnection) return spec.first_key != 0 || (spec.flags & (kWrite | kNeedsRules)) != 0;
  return spec.place != CommandPlace::kRange || spec.first_key != spec.last_key || (spec.flags & kMovableKeys) != 0 ||
         client.transaction.open() || prefixed;
}

// This says why the client may not run the command, whatever the state of the node is. Empty: it may.
[[gnu::always_inline]] inline std::string objection(const Invocation& command, const ClientState& client,
                                                    const LoginCheck& login) {
  if (!command.known()) return unknown_subcommand_text(*command.spec, command.argv[1]);
  if (!command.has_arity()) return wrong_arity_text(command);
  if (!client.authenticated && !login.default_is_open() && (command.spec->flags & kNoAuth) == 0)
    return "NOAUTH Authentication required.";
  if (client.sentinel_port && !sentinels_answer(*command.spec)) [[unlikely]]
    return "ERR this is a Sentinel port; SENTINEL GET-MASTER-ADDR-BY-NAME tells where to send other commands";
  return {};
}

}  // namespace

// A command that has waited for earlier ones begins now, so it needs the present rules.
bool Session::run_held() {
  std::string error(hub_.users.in_doubt() ? login_.await_users({sender_.waiting().spec, nullptr, {}}, postponed_) : "");
  if (postponed_) return false;
  if (client_gave_up_) error = kClientClosed;
  const Barrier held = sender_.lift_barrier();
  const std::vector<std::string_view> argv(held.words.begin(), held.words.end());
  const std::string_view name = held.spec->name;  // EXEC has no words
  if (error.empty() && client_.login.restricted)
    error = login_.denial_of({held.spec, nullptr, argv.empty() ? Argv(&name, 1) : Argv(argv)});
  if (error.empty()) {
    dispatch({held.spec, nullptr, argv});
    return true;
  }
  scatter_.cancel();
  const bool was_exec = client_.transaction.open();
  if (was_exec) client_.transaction.end();
  sender_.answer_error(was_exec ? "EXECABORT Transaction discarded because of: " + error : error);
  return true;
}

// Postpones the command while the system range is asked for its keyspace. Returns why it is refused, or nothing.
std::string_view Session::await_keyspace(const Invocation& command, bool has_token) {
  if (!objection(command, client_, login_).empty() || !has_lazy_keyspaces(sink_) || hub_.shared == nullptr) return {};
  if (client_.login.restricted && guard_of(client_, sink_).authorize(look_up(parser_.argv()))) return {};
  lazy_keyspaces_.follow_keyspaces([this](const Invocation& queued) {
    replies_.set_muted(true);  // It has had its QUEUED.
    transactions_.queue(queued);
    replies_.set_muted(client_.replies_off);
  });
  const LazyKeyspaces::Input input{input_.consumed() + command_bytes_, input_.consumed() + input_.size(), client_ended_,
                                   has_token};
  const std::optional<std::string_view> refusal =
      lazy_keyspaces_.admit(command, input, *hub_.shared, [&hub = hub_, id = id()] {
        Session* session = hub.find(id);
        if (session == nullptr) return;
        session->resume();
        hub.notify_owner(id);
      });
  postponed_ = !refusal;
  return refusal.value_or("");
}

// False: the command waits. It stays in the input, and is parsed again.
bool Session::admit(Invocation command) {
  const bool scan = command.spec != nullptr && command.spec->form == CommandForm::kScan;
  if (sender_.barrier() == Barrier::Kind::kScans && (!scan || replies_.size() >= kScansAtOnce)) return false;
  if (sender_.barrier() == Barrier::Kind::kAcross) {
    sender_.set_prefixes({});
    if (!sender_.may_follow_across(command)) return false;
  }
  sender_.set_prefixes({});
  if (command.spec != nullptr && command.spec->session == SessionCommand::kWith) [[unlikely]] {
    sender_.set_prefixes(prefixes_of(client_, sink_, command));
    if (sender_.prefixes().traces && !replies_.empty()) {
      sender_.await_replies();
      return false;
    }
    command = look_up(parser_.argv().subspan(sender_.prefixes().words));
  }
  const Invocation sent = command;
  const std::optional<Invocation> once = behind_token(sent);  // it travels as an EXEC that writes
  if (once) command = *once;
  const CommandSpec* spec = command.spec;
  std::string_view refusal;  // if it would have to wait, and cannot
  if (client_gave_up_) [[unlikely]] {
    refusal = kClientClosed;
  } else if (spec != nullptr && (hub_.users.in_doubt() || client_.login.provisional)) {
    refusal = login_.await_users(command, postponed_);
  }
  if (postponed_) return false;
  if (!refusal.empty()) {
    spec = nullptr;  // It waits for nothing else.
  } else if (spec != nullptr && hub_.paused() && objection(command, client_, login_).empty() &&
             ((once && hub_.pauses(kExecCommand)) || is_paused(hub_, client_, command))) {
    postponed_ = !client_ended_;
    refusal = kClientClosed;
  } else if (spec != nullptr &&
             (needs_shared_values(client_, sink_, command, sender_.prefixes().with.has_value()) ||
              (once && !hub_.keyspaces.known)) &&
             spec->level <= sink_.level() && objection(command, client_, login_).empty() &&
             hub_.shared != nullptr) {  // null: the node loads
    const ClusterWideValues::Currency currency = hub_.shared->currency();
    postponed_ = currency == ClusterWideValues::Currency::kAsking;
    if (currency != ClusterWideValues::Currency::kCurrent) {
      refusal =
          "CLUSTERDOWN this node cannot tell whether its functions and keyspaces are current; the command was not "
          "applied";
    }
  }
  if (spec != nullptr && lazy_keyspaces_.concern(*spec) && refusal.empty())
    refusal = await_keyspace(command, once.has_value());
  if (postponed_) return false;
  std::shared_ptr<LongCommand>& shared = hub_.long_command;
  if (parser_.long_command()) shared = parser_.long_command();
  if (sender_.prefixes().traces && refusal.empty()) [[unlikely]] {
    execute(sent, sender_.traced().begin());
    sender_.await_replies();
    sender_.traced().dispatched();
  } else {
    execute(sent, refusal);
  }
  if (shared) shared.reset();
  return true;
}

void Session::execute(const Invocation& sent, std::string_view refusal) {
  const std::optional<Invocation> once = behind_token(sent);
  const Invocation& command = once ? *once : sent;
  replies_.set_muted(client_.replies_off || std::exchange(client_.skip_next, false));
  CommandStats* stats = options_.stats;
  if (stats != nullptr) stats->commands.add_owned();
  const auto& [spec, subcommand, argv] = command;
  if (spec == nullptr) {
    // A web page that makes a browser send HTTP to this port must not get a command of its body executed.
    if (equals_ignoring_case(argv[0], "POST") || equals_ignoring_case(argv[0], "HOST:")) {
      client_.closing = true;
      return;
    }
    if (stats != nullptr) stats->unknown.add();
    return sender_.refuse(unknown_command_text(argv));
  }
  const SessionCommand own = spec->session;
  // An EXEC that is refused ends its transaction.
  const auto reject = [&](std::string_view text) {
    if (stats != nullptr) stats->of(*command.spec, refusal.empty() ? command.subcommand : nullptr).rejected.add();
    if (own == SessionCommand::kExec) client_.transaction.end();
    if (own != SessionCommand::kExec || !refusal.empty()) return sender_.refuse(text);
    sender_.refuse("EXECABORT Transaction discarded because of: " +
                   std::string(text.substr(text.starts_with("ERR ") ? 4 : 0)));
  };
  if (!refusal.empty()) return reject(refusal);
  if (const std::string error = objection(command, client_, login_); !error.empty()) return reject(error);
  if (client_.login.restricted) {
    const Invocation whole = sender_.prefixes().words != 0 ? look_up(parser_.argv()) : sent;
    if (const std::string error = login_.denial_of(whole); !error.empty()) return reject(error);
  }
  if (const CommandSpec* newest = once && sent.spec->level > spec->level ? sent.spec : spec;
      newest->level > kFirstLevel && newest->level > sink_.level()) {
    return reject(sink_.level() == 0 ? "CLUSTERDOWN this node is not a member of its cluster yet"
                                     : needs_level(newest->name, newest->level));
  }
  if (spec->older_words_max != 0 && argv.size() > spec->older_words_max && sink_.level() < kLaterCommandsLevel)
    return reject(needs_level(std::string(spec->name) + " with an option", kLaterCommandsLevel));
  if (client_.subscribed && client_.proto == 2 && !subscribers_may_run(*spec)) {
    return reject("ERR Can't execute '" + full_name(*spec, subcommand) +
                  "': only (P|S)SUBSCRIBE / (P|S)UNSUBSCRIBE / PING / QUIT / RESET are allowed in this context");
  }
  if (once) {
    const std::string error = token_objection(sent.argv[1], command, client_.transaction.open());
    if (!error.empty()) return reject(error);
    if (stats != nullptr) stats->of(*sent.spec, nullptr).calls.add_owned();
  }
  if (client_.transaction.open() && is_trace(*spec)) return reject(trace_objection(command, client_, sink_));
  if (sender_.prefixes().traces && stats != nullptr) [[unlikely]]
    stats->of(*look_up(parser_.argv()).spec, nullptr).calls.add_owned();
  last_command_ = spec;
  last_subcommand_ = subcommand;
  if (client_.transaction.open() && !TransactionCommands::takes(*spec) && own != SessionCommand::kQuit &&
      own != SessionCommand::kReset) {
    return transactions_.queue(command);
  }
  if (stats != nullptr) stats->of(*spec, subcommand).calls.add_owned();
  Listeners& listeners = hub_.listeners;
  if (listeners.monitored()) show_to_monitors(listeners, sink_.wall_us(), client_, command);
  if (listeners.tracking.connections() != 0) begin_tracked(listeners.tracking.find(client_.id), *spec);
  if (own == SessionCommand::kClient && subcommand->name == "REPLY") switch_replies(client_, replies_, argv[2]);
  if (own == SessionCommand::kReset && std::exchange(client_.replies_off, false)) replies_.set_muted(false);
  if (own == SessionCommand::kSubscription) replies_.set_muted(false);  // Its confirmations are pushes.
  dispatch(sent);
}

void Session::dispatch(const Invocation& command) {
  accounts_.set_dispatched(&command);
  take_way(command);
  accounts_.set_dispatched(nullptr);
}

[[gnu::always_inline]] inline void Session::take_way(const Invocation& command) {
  const CommandSpec& spec = *command.spec;
  const Argv argv = command.argv;
  if (TransactionCommands::takes(spec)) return transactions_.execute(spec, argv);
  if (const std::optional<Invocation> once = behind_token(command)) return transactions_.run_once(command, *once);
  if (spec.session == SessionCommand::kImport) return transactions_.run_import(command);
  if (client_.import != 0 && (spec.flags & kWrite) != 0) return transactions_.send_fenced(command);
  if (spec.session == SessionCommand::kSwapdb && has_databases(sink_)) return sender_.send_swap(spec, argv);
  if (command.subcommand != nullptr && runs_in_range(command, client_, sink_))
    return send_subcommand(command, sender_, replies_);
  if (((spec.flags & kBlocking) != 0 || spec.session == SessionCommand::kWait) && blocks(spec, argv)) {
    sender_.send_blocking(spec, argv);
    if (client_ended_ || !may_block_) stop_blocking();
    return;
  }
  switch (spec.place) {
    case CommandPlace::kRange: return sender_.send_to_range(command);
    case CommandPlace::kScatter: return scatter_.begin(spec, argv, input_.view());
    case CommandPlace::kEverywhere:
      if (disturbs_import(spec, client_.selected, hub_.keyspaces)) return sender_.answer_error(kFollowsImport);
      [[fallthrough]];
    case CommandPlace::kWalk: return sender_.send_everywhere(spec, argv);
    case CommandPlace::kScript: return sender_.send_script(spec, argv);
    case CommandPlace::kHome: return sender_.send_message(spec, argv);
    case CommandPlace::kConnection: return sender_.answer_own(command);
  }
}

}  // namespace cairn::server
