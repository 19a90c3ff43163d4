#include "server/session/command_admission.h"

#include <algorithm>

#include "server/call/tokens.h"
#include "server/commands/acl/user_table.h"
#include "server/commands/info/command_info.h"
#include "server/commands/info/refusals.h"
#include "server/commands/trace.h"
#include "server/resp/error_texts.h"
#include "server/session/shared/wording.h"
#include "server/session/users/access_guard.h"

namespace cairn::server {
namespace {

// One connection may have this many SCANs in progress. Each reply may take several MiB.
constexpr size_t kScansAtOnce = 16;

// Returns the consistency level that a CAIRN.WITH asks for, or nothing if the prefix is invalid or misplaced.
std::optional<Consistency> parse_cairn_with_consistency(const ClientState& client, Argv argv) {
  if (argv.size() < 3) return std::nullopt;
  const Invocation next = look_up(argv.subspan(2));
  const CommandSpec* inner = behind_token(next).value_or(next).spec;
  const SessionCommand kind = inner != nullptr ? inner->session : SessionCommand::kNone;
  if (kind == SessionCommand::kWith || (client.transaction.open() && kind != SessionCommand::kExec))
    return std::nullopt;
  return parse_consistency(argv[1]);
}

// A prefix that is misplaced is not taken off. It then runs as a command of its own, and answers an error.
[[gnu::noinline]] CommandPrefixes parse_trace_and_with_prefixes(const ClientState& client, CommandSink& sink,
                                                                Invocation command) {
  CommandPrefixes prefixes;
  if (is_trace(*command.spec)) {
    if (!command.has_arity() || !untraceable_command_error(command, client, sink).empty()) return prefixes;
    prefixes = {.traces = true, .words = 1};
    command = behind_prefix(command);
  }
  if (is_prefix(command) && !is_once(*command.spec)) prefixes.with = parse_cairn_with_consistency(client, command.argv);
  if (prefixes.with) prefixes.words += 2;
  return prefixes;
}

bool client_pause_applies_to(SessionHub& hub, const CommandSpec& spec, Argv argv) {
  return hub.pauses(spec) &&
         (hub.pauses_all() || spec.place != CommandPlace::kScript || !declares_no_writes(hub, spec, argv[1]));
}

// Requires: the command has its arity.
bool is_held_by_client_pause(SessionHub& hub, const ClientState& client, const Invocation& command) {
  // Unlike in Redis, a restart does not end a pause. So it must be possible to log in and to end even one of all
  // commands.
  const SessionCommand own = command.spec->session;
  if (own == SessionCommand::kAuth || own == SessionCommand::kHello ||
      (command.subcommand != nullptr && command.subcommand->name == "UNPAUSE"))
    return false;
  const auto holds = [&](const QueuedCommand& queued) {
    std::vector<std::string_view> words;
    return hub.pauses(*queued.spec) && read_words(queued.words, words) &&
           client_pause_applies_to(hub, *queued.spec, words);
  };
  return client_pause_applies_to(hub, *command.spec, command.argv) ||
         (command.spec->session == SessionCommand::kExec && std::ranges::any_of(client.transaction.commands(), holds));
}

// A subscriber of RESP2 could not tell other replies from messages.
bool is_allowed_in_subscriber_mode(const CommandSpec& spec) {
  return spec.session == SessionCommand::kPing || spec.session == SessionCommand::kSubscription ||
         spec.session == SessionCommand::kQuit || spec.session == SessionCommand::kReset;
}

// These are the commands of Redis Sentinel that its clients send.
[[gnu::cold]] bool is_allowed_on_sentinel_port(const CommandSpec& spec) {
  constexpr auto kNames =
      std::to_array<std::string_view>({"SENTINEL", "AUTH", "HELLO", "INFO", "ROLE", "CLIENT", "COMMAND"});
  return is_allowed_in_subscriber_mode(spec) || std::ranges::count(kNames, spec.name) != 0;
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

// FCALL and FUNCTION wait until this node knows that its libraries are those of the cluster. So does SELECT, before it
// refuses a number. A node that has just started lets commands wait that depend on the prefix rules by more than one
// key.
bool needs_current_cluster_metadata(const ClientState& client, CommandSink& sink, const SessionHub& hub,
                                    const Invocation& command, const CommandPrefixes& prefixes) {
  const CommandSpec& spec = *command.spec;
  const Argv argv = command.argv;
  if (spec.form == CommandForm::kFunction) return true;
  if (spec.session == SessionCommand::kSelect) return argv.size() == 2 && !find_selection(sink, argv[1]);
  if (hub.keyspaces.known) return false;
  if (spec.place == CommandPlace::kConnection) return spec.first_key != 0 || (spec.flags & (kWrite | kNeedsRules)) != 0;
  return spec.place != CommandPlace::kRange || spec.first_key != spec.last_key || (spec.flags & kMovableKeys) != 0 ||
         client.transaction.open() || prefixes.with.has_value();
}

bool uses_data(const ClientState& client, const CommandSpec& spec) {
  return client.transaction.open()
             ? spec.session == SessionCommand::kExec || is_once(spec)
             : spec.place != CommandPlace::kConnection || (spec.flags & kWrite) != 0 || is_once(spec);
}

void strip_idempotency_token(IncomingCommand& incoming) {
  if (const std::optional<Invocation> inner = behind_token(incoming.command)) {
    incoming.command = *inner;
    incoming.has_token = true;
  }
}

}  // namespace

auto CommandAdmission::check(IncomingCommand& incoming) -> Verdict {
  Verdict verdict = check_pipeline_order(incoming.command);
  if (verdict == kRun) verdict = strip_prefixes_or_wait(incoming);
  if (verdict == kRun) verdict = check_command_exists(incoming);
  if (verdict == kRun) verdict = check_client_still_waits();
  if (verdict == kRun) verdict = check_users_are_current(incoming.command);
  if (verdict == kRun) verdict = check_client_pause(incoming);
  if (verdict == kRun) verdict = check_metadata_is_current(incoming);
  if (verdict == kRun) verdict = check_database_has_keyspace(incoming);
  if (verdict == kRun) verdict = check_keys_are_not_switching(incoming);
  if (verdict == kRun) verdict = begin_trace_or_refuse(incoming);
  if (verdict == kRun) verdict = check_syntax_and_permissions(incoming);
  return verdict == kRun ? check_pipeline_has_not_failed(*incoming.command.spec, input_.consumed()) : verdict;
}

// None of these checks waits.
[[gnu::always_inline]] inline auto CommandAdmission::check_syntax_and_permissions(const IncomingCommand& incoming)
    -> Verdict {
  Verdict verdict = check_subcommand_and_arity(incoming.command);
  if (verdict == kRun) verdict = check_authenticated(incoming.command);
  if (verdict == kRun) verdict = check_sentinel_port(incoming.command);
  if (verdict == kRun) verdict = check_acl(incoming.received);
  if (verdict == kRun) verdict = check_membership(incoming.command);
  if (verdict == kRun) verdict = check_subscriber_mode(incoming.command);
  if (verdict == kRun) verdict = check_once_and_trace_usage(incoming);
  return verdict;
}

[[gnu::cold]] auto CommandAdmission::check_inherited_multi_command(IncomingCommand& incoming) -> Verdict {
  strip_idempotency_token(incoming);
  return check_command_exists(incoming) == kRun ? check_syntax_and_permissions(incoming) : kRefuse;
}

auto CommandAdmission::recheck_held_command(const Barrier& held) -> Verdict {
  const Verdict users = hub_.users.in_doubt() ? check_users_are_current({held.spec, nullptr, {}}) : kRun;
  if (users == kWait) return kWait;
  if (check_client_still_waits() == kRefuse || users == kRefuse) return kRefuse;
  if (check_pipeline_has_not_failed(*held.spec, input_.consumed() - 1) == kRefuse) return kRefuse;
  if (!client_.login.restricted) return kRun;
  std::vector<std::string_view> argv(held.words.begin(), held.words.end());
  if (argv.empty()) argv.push_back(held.spec->name);  // A held EXEC has no words.
  return check_acl({held.spec, nullptr, argv});
}

// While SCANs or transactions across ranges are in progress, only commands of the same kind may start. Any other
// command could overtake them.
[[gnu::always_inline]] inline auto CommandAdmission::check_pipeline_order(const Invocation& command) -> Verdict {
  if (sender_.barrier() == Barrier::Kind::kScans) {
    const bool is_scan = command.spec != nullptr && command.spec->form == CommandForm::kScan;
    if (!is_scan || replies_.size() >= kScansAtOnce) return kWait;
  }
  sender_.set_prefixes({});  // Those of the previous command must not influence where this one would run.
  return sender_.barrier() != Barrier::Kind::kAcross || sender_.may_pipeline_behind_cross_range(command) ? kRun : kWait;
}

// Commands about the connection still run, and a transaction is refused at its EXEC. `offset` is that of a byte of the
// command in the connection's input.
[[gnu::always_inline]] inline auto CommandAdmission::check_pipeline_has_not_failed(const CommandSpec& spec,
                                                                                   uint64_t offset) -> Verdict {
  if (!sender_.order().failure().refuses_input_at(offset, spec)) [[likely]]
    return kRun;
  return uses_data(client_, spec) ? record_refusal(kUnavailable, sender_.order().failure().refusal()) : kRun;
}

// Takes the prefixes off the command. A trace captures the connection's output, so it waits for all earlier replies.
[[gnu::always_inline]] inline auto CommandAdmission::strip_prefixes_or_wait(IncomingCommand& incoming) -> Verdict {
  if (incoming.command.spec == nullptr || incoming.command.spec->session != SessionCommand::kWith) [[likely]]
    return kRun;
  sender_.set_prefixes(parse_trace_and_with_prefixes(client_, sink_, incoming.received));
  if (sender_.prefixes().traces && !replies_.empty()) {
    sender_.await_replies();
    return kWait;
  }
  incoming.command = look_up(incoming.received.argv.subspan(sender_.prefixes().words));
  strip_idempotency_token(incoming);
  return kRun;
}

[[gnu::always_inline]] inline auto CommandAdmission::check_command_exists(IncomingCommand& incoming) -> Verdict {
  if (incoming.command.spec != nullptr) return kRun;
  if (!client_gave_up_) begin_trace_or_refuse(incoming);  // CAIRN.TRACE shows this error as the command's reply.
  return record_refusal(kNoSuchCommand, unknown_command_text(incoming.command.argv));
}

// A client that has given up on this node may have written newer values through another one, which an old command
// would overwrite.
[[gnu::always_inline]] inline auto CommandAdmission::check_client_still_waits() -> Verdict {
  return client_gave_up_ ? record_refusal(kUnavailable, kClientClosed) : kRun;
}

[[gnu::always_inline]] inline auto CommandAdmission::check_users_are_current(const Invocation& command) -> Verdict {
  if (!hub_.users.in_doubt() && !client_.login.provisional && (command.flags() & kAdmin) == 0) return kRun;
  const std::string_view error = login_.postpone_until_users_current(command, postponed_);
  if (postponed_) return kWait;
  return error.empty() ? kRun : record_refusal(kUnavailable, error);
}

// A token is stored even if its command only reads, so such a command is paused like an EXEC.
[[gnu::always_inline]] inline auto CommandAdmission::check_client_pause(const IncomingCommand& incoming) -> Verdict {
  if (!hub_.paused() || !passes_arity_auth_port_checks(incoming.command)) return kRun;
  const bool token_is_paused = incoming.has_token && hub_.pauses(kExecCommand);
  if (!token_is_paused && !is_held_by_client_pause(hub_, client_, incoming.command)) return kRun;
  return client_ended_ ? record_refusal(kUnavailable, kClientClosed) : postpone();
}

// The metadata are the cluster's function libraries and its list of keyspaces. A node that still loads its data has no
// `shared` to ask, and one that has not joined yet is left to check_membership().
[[gnu::always_inline]] inline auto CommandAdmission::check_metadata_is_current(const IncomingCommand& incoming)
    -> Verdict {
  const Invocation& command = incoming.command;
  const bool needed =
      needs_current_cluster_metadata(client_, sink_, hub_, command, sender_.prefixes()) ||
      (incoming.has_token && !hub_.keyspaces.known) ||
      (client_.selected.number != 0 && moving_keys_.needs_current_number() && uses_data(client_, *command.spec));
  if (!needed || !sink_.is_member() || !passes_arity_auth_port_checks(command) || hub_.shared == nullptr) return kRun;
  const ClusterWideValues::Currency currency = hub_.shared->check_freshness_and_renew_lease();
  if (currency == ClusterWideValues::Currency::kCurrent) return kRun;
  if (currency == ClusterWideValues::Currency::kAsking) return postpone();
  return record_refusal(
      kUnavailable,
      "CLUSTERDOWN this node cannot tell whether its functions and keyspaces are current; the command was not applied");
}

[[gnu::always_inline]] inline auto CommandAdmission::check_database_has_keyspace(const IncomingCommand& incoming)
    -> Verdict {
  // A renumbering may have taken the keyspace away from the selected database.
  if (moving_keys_.is_needed()) [[unlikely]]
    moving_keys_.follow_switches([this](const Invocation& queued) { queue_again_without_reply(queued); });
  return lazy_keyspaces_.concern(*incoming.command.spec) ? ensure_keyspace_or_postpone(incoming) : kRun;
}

[[gnu::always_inline]] inline auto CommandAdmission::check_keys_are_not_switching(const IncomingCommand& incoming)
    -> Verdict {
  const bool may_be_concerned =
      moving_keys_.is_needed() || (client_.selected.number != 0 && !hub_.keyspaces.former_prefixes.empty());
  return may_be_concerned ? follow_key_move_or_postpone(incoming.command) : kRun;
}

// This comes after all checks that wait, because a command that is checked again would begin a second trace.
[[gnu::always_inline]] inline auto CommandAdmission::begin_trace_or_refuse(IncomingCommand& incoming) -> Verdict {
  if (!sender_.prefixes().traces) [[likely]]
    return kRun;
  incoming.traced = true;
  const std::string_view error = sender_.traced().begin_trace_and_capture_output();
  return error.empty() ? kRun : record_refusal(kUnavailable, error);
}

[[gnu::always_inline]] inline auto CommandAdmission::check_subcommand_and_arity(const Invocation& command) -> Verdict {
  if (!command.known()) return record_refusal(kNotAllowed, unknown_subcommand_text(*command.spec, command.argv[1]));
  return command.has_arity() ? kRun : record_refusal(kNotAllowed, wrong_arity_text(command));
}

[[gnu::always_inline]] inline auto CommandAdmission::check_authenticated(const Invocation& command) -> Verdict {
  if (client_.authenticated || login_.is_default_user_passwordless() || (command.spec->flags & kNoAuth) != 0)
    return kRun;
  return record_refusal(kNotAllowed, "NOAUTH Authentication required.");
}

[[gnu::always_inline]] inline auto CommandAdmission::check_sentinel_port(const Invocation& command) -> Verdict {
  if (!client_.sentinel_port || is_allowed_on_sentinel_port(*command.spec)) return kRun;
  return record_refusal(
      kNotAllowed, "ERR this is a Sentinel port; SENTINEL GET-MASTER-ADDR-BY-NAME tells where to send other commands");
}

[[gnu::always_inline]] inline auto CommandAdmission::check_acl(const Invocation& received) -> Verdict {
  if (!client_.login.restricted) return kRun;
  const std::string error = login_.check_acl_and_log_denial(received);
  return error.empty() ? kRun : record_refusal(kNotAllowed, error);
}

// A node that has not joined knows nothing of the cluster, and would answer as if that were empty.
[[gnu::always_inline]] inline auto CommandAdmission::check_membership(const Invocation& command) -> Verdict {
  if (hub_.keyspaces.known || sink_.is_member() || is_answered_before_joining(command)) return kRun;
  return record_refusal(kUnavailable, kNotMemberYet);
}

[[gnu::always_inline]] inline auto CommandAdmission::check_subscriber_mode(const Invocation& command) -> Verdict {
  if (!client_.subscribed || client_.proto != 2 || is_allowed_in_subscriber_mode(*command.spec)) return kRun;
  return record_refusal(
      kNotAllowed, "ERR Can't execute '" + full_name(*command.spec, command.subcommand) +
                       "': only (P|S)SUBSCRIBE / (P|S)UNSUBSCRIBE / PING / QUIT / RESET are allowed in this context");
}

// Not every command can have a token. A misplaced CAIRN.TRACE is still in front of its command here, and must not be
// queued in a MULTI.
[[gnu::always_inline]] inline auto CommandAdmission::check_once_and_trace_usage(const IncomingCommand& incoming)
    -> Verdict {
  const Invocation& command = incoming.command;
  if (incoming.has_token) {
    const std::string error = token_usage_error(incoming.with_token().argv[1], command, client_.transaction.open());
    if (!error.empty()) return record_refusal(kNotAllowed, error);
  }
  if (client_.transaction.open() && is_trace(*command.spec))
    return record_refusal(kNotAllowed, untraceable_command_error(command, client_, sink_));
  return kRun;
}

// Postpones the command while the system range creates or looks up the keyspace of its database. A command that the
// ACL denies must not create one, so it goes on to its refusal.
auto CommandAdmission::ensure_keyspace_or_postpone(const IncomingCommand& incoming) -> Verdict {
  if (!passes_arity_auth_port_checks(incoming.command) || !has_lazy_keyspaces(sink_) || hub_.shared == nullptr)
    return kRun;
  if (client_.login.restricted && guard_of(client_, sink_).find_denial(incoming.received)) return kRun;
  lazy_keyspaces_.switch_to_created_keyspaces([this](const Invocation& queued) { queue_again_without_reply(queued); });
  const LazyKeyspaces::Input input{input_.consumed() + incoming.input_bytes, input_.consumed() + input_.size(),
                                   client_ended_, incoming.has_token};
  const std::optional<std::string_view> error = lazy_keyspaces_.ensure_keyspace_for(
      incoming.command, input, *hub_.shared, [&hub = hub_, id = client_.id] { hub.resume(id); });
  if (!error) return postpone();
  return error->empty() ? kRun : record_refusal(kUnavailable, *error);
}

[[gnu::noinline]] auto CommandAdmission::follow_key_move_or_postpone(const Invocation& command) -> Verdict {
  const bool is_valid = passes_arity_auth_port_checks(command);
  const bool is_concerned = is_valid && moving_keys_.concerns(command);
  if (is_concerned && hub_.keyspaces.holds_moving_keys) return postpone();
  if (const std::string error = is_valid ? moving_keys_.refusal_of_given_up_key(command) : ""; !error.empty())
    return record_refusal(kNotAllowed, error);
  moving_keys_.note_admitted(is_concerned);
  return kRun;
}

// The client has received QUEUED for the command already.
void CommandAdmission::queue_again_without_reply(const Invocation& queued) {
  replies_.set_muted(true);
  transactions_.queue(queued);
  replies_.set_muted(client_.replies_off);
}

// A command that will be refused whatever the state of the cluster is gets its error at once.
bool CommandAdmission::passes_arity_auth_port_checks(const Invocation& command) {
  return check_subcommand_and_arity(command) == kRun && check_authenticated(command) == kRun &&
         check_sentinel_port(command) == kRun;
}

auto CommandAdmission::postpone() -> Verdict {
  postponed_ = true;
  return kWait;
}

[[gnu::cold]] auto CommandAdmission::record_refusal(Refusal::Cause cause, std::string_view error) -> Verdict {
  refusal_ = {cause, std::string(error)};
  return kRefuse;
}

}  // namespace cairn::server
