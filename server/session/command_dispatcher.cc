#include "server/session/command_dispatcher.h"

#include "server/call/tokens.h"
#include "server/commands/fence.h"
#include "server/commands/import.h"
#include "server/commands/info/command_info.h"
#include "server/session/shared/wording.h"

namespace cairn::server {
namespace {

constexpr std::string_view kExecDiscarded = "EXECABORT Transaction discarded because of: ";

// Returns the error for a command such as FLUSHDB that would write to a keyspace which an import is filling.
std::string_view importing_keyspace_error(const CommandSpec& spec, const ClientState& client, const Imports& imports) {
  if ((spec.flags & kWrite) == 0 || imports.empty()) return {};
  if (spec.form == CommandForm::kAllKeyspaces) return has_load(imports) ? kKeyspaceLoading : kFollowsImport;
  const auto followed = imports.find(client.selected.keyspace);
  const uint64_t fence = followed != imports.end() ? import_number(followed->second) : 0;
  return import_fence_error(fence, {FencedWriter::Kind::kWriter, client.import});
}

// Whether the command needs the number of its session's import to pass the fence.
[[gnu::cold]] bool meets_fence(const CommandSpec& spec) {
  const bool names_keys = spec.place == CommandPlace::kRange || spec.place == CommandPlace::kScatter;
  return flushes_selected(spec) || (names_keys && spec.first_key != 0);
}

// The commands of a transaction are shown when it runs.
void show_to_monitors(Listeners& listeners, uint64_t wall_us, const ClientState& client, const Invocation& command) {
  const auto show = [&](const Invocation& shown) {
    if ((shown.flags() & kAdmin) == 0)
      listeners.post_monitor_line(wall_us, client.selected.number, client.peer_address, shown.argv);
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
void apply_client_caching_flag(ClientTracking::Mode* mode, const CommandSpec& spec) {
  if (mode == nullptr) return;
  mode->reads = !mode->broadcast && (mode->opt_in ? mode->caching : !(mode->opt_out && mode->caching));
  if (spec.session != SessionCommand::kMulti && spec.session != SessionCommand::kClient) mode->caching = false;
}

// The commands behind a blocking one expect it to have got an element.
void close_behind_refused_pop(ClientState& client, const Invocation& command, std::string_view error) {
  if (error == kClientClosed && (command.spec->flags & kBlocking) != 0 && !client.transaction.open() &&
      command.has_arity() && is_valid_blocking_call(*command.spec, command.argv))
    client.closing = true;
}

// CLIENT REPLY says whether its own answer is sent, too.
void apply_client_reply_mode(ClientState& client, ReplyQueue& replies, std::string_view mode) {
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

}  // namespace

bool CommandDispatcher::handle(const Invocation& parsed, size_t input_bytes) {
  IncomingCommand incoming(parsed, input_bytes);
  const Verdict verdict = admission_.check(incoming);
  if (verdict == Verdict::kWait) return false;
  sender_.order().note_command_bytes(input_bytes);
  // Whoever keeps a large command beyond this call shares its buffer instead of copying it.
  std::shared_ptr<LongCommand>& shared = hub_.long_command;
  if (parser_.long_command()) shared = parser_.long_command();
  run_or_refuse(incoming, verdict);
  if (incoming.traced) [[unlikely]] {
    sender_.await_replies();
    sender_.traced().mark_dispatched();
  }
  if (shared) shared.reset();
  return true;
}

bool CommandDispatcher::handle_held() {
  const Verdict verdict = admission_.recheck_held_command(sender_.waiting());
  if (verdict == Verdict::kWait) return false;
  const Barrier held = sender_.lift_barrier();
  const std::vector<std::string_view> argv(held.words.begin(), held.words.end());
  if (verdict == Verdict::kRun) {
    dispatch_with_accounting({held.spec, nullptr, argv});
    return true;
  }
  scatter_.cancel();
  const bool was_exec = client_.transaction.open();
  if (was_exec) client_.transaction.end();
  const std::string error = admission_.take_refusal().error;
  sender_.answer_error(std::string(was_exec && error != kBehindFailure ? kExecDiscarded : "") + error);
  close_behind_refused_pop(client_, {held.spec, nullptr, argv}, error);
  return true;
}

[[gnu::cold]] void CommandDispatcher::queue_again(const Invocation& queued) {
  client_.skip_next = !client_.replies_off;
  IncomingCommand incoming(queued, 0);
  run_or_refuse(incoming, admission_.check_inherited_multi_command(incoming));
}

void CommandDispatcher::stop_blocking() {
  may_block_ = false;
  if (sender_.barrier() != Barrier::Kind::kBlocked) return;
  if (!admission_.client_ended()) return sender_.unblock_for_shutdown();
  sink_.unblock(client_.id, Unblock::kClosed);
}

std::string CommandDispatcher::last_command_name() const {
  return last_command_ == nullptr ? "NULL" : full_name(*last_command_, last_subcommand_);
}

[[gnu::always_inline]] inline void CommandDispatcher::run_or_refuse(const IncomingCommand& incoming, Verdict verdict) {
  replies_.set_muted(client_.replies_off || std::exchange(client_.skip_next, false));
  if (stats_ != nullptr) stats_->commands.add_owned();
  verdict == Verdict::kRun ? run_admitted_command(incoming) : reply_with_admission_error(incoming.command);
}

[[gnu::cold]] void CommandDispatcher::reply_with_admission_error(const Invocation& command) {
  using Cause = CommandAdmission::Refusal::Cause;
  const auto [cause, error] = admission_.take_refusal();
  if (cause == Cause::kNoSuchCommand) {
    // A web page that makes a browser send HTTP to this port must not get a command of its body executed.
    if (equals_ignoring_case(command.argv[0], "POST") || equals_ignoring_case(command.argv[0], "HOST:")) {
      client_.closing = true;
      return;
    }
    if (stats_ != nullptr) stats_->unknown.add();
    return sender_.refuse(error);
  }
  if (stats_ != nullptr)
    stats_->of(*command.spec, cause == Cause::kNotAllowed ? command.subcommand : nullptr).rejected.add();
  close_behind_refused_pop(client_, command, error);
  if (command.spec->session != SessionCommand::kExec) return sender_.refuse(error);
  // A refused EXEC ends its transaction. An error such as CLUSTERDOWN keeps its code, which tells the client to retry.
  client_.transaction.end();
  if (cause == Cause::kUnavailable) return sender_.refuse(error);
  sender_.refuse(std::string(kExecDiscarded) + error.substr(error.starts_with("ERR ") ? 4 : 0));
}

[[gnu::always_inline]] inline void CommandDispatcher::run_admitted_command(const IncomingCommand& incoming) {
  const Invocation& command = incoming.command;
  const CommandSpec& spec = *command.spec;
  const SessionCommand own = spec.session;
  if (incoming.has_token && stats_ != nullptr) stats_->of(*incoming.with_token().spec, nullptr).calls.add_owned();
  if (incoming.traced && stats_ != nullptr) stats_->of(*incoming.received.spec, nullptr).calls.add_owned();
  last_command_ = &spec;
  last_subcommand_ = command.subcommand;
  if (client_.transaction.open() && !TransactionCommands::takes(spec) && own != SessionCommand::kQuit &&
      own != SessionCommand::kReset) {
    return transactions_.queue(command);
  }
  if (stats_ != nullptr) stats_->of(spec, command.subcommand).calls.add_owned();
  Listeners& listeners = hub_.listeners;
  if (listeners.monitored()) show_to_monitors(listeners, sink_.wall_us(), client_, command);
  if (listeners.tracking.connections() != 0) apply_client_caching_flag(listeners.tracking.find(client_.id), spec);
  if (own == SessionCommand::kClient && command.subcommand->name == "REPLY")
    apply_client_reply_mode(client_, replies_, command.argv[2]);
  if (own == SessionCommand::kReset && std::exchange(client_.replies_off, false)) replies_.set_muted(false);
  if (own == SessionCommand::kSubscription) replies_.set_muted(false);  // Its confirmations are pushes.
  incoming.has_token ? dispatch_with_accounting(incoming.with_token()) : dispatch_with_accounting(command);
}

void CommandDispatcher::dispatch_with_accounting(const Invocation& command) {
  accounts_.set_dispatched(&command);
  route_by_command_kind(command);
  accounts_.set_dispatched(nullptr);
}

[[gnu::always_inline]] inline void CommandDispatcher::route_by_command_kind(const Invocation& command) {
  const CommandSpec& spec = *command.spec;
  const Argv argv = command.argv;
  if (TransactionCommands::takes(spec)) return transactions_.execute(spec, argv);
  if (const std::optional<Invocation> once = behind_token(command)) return transactions_.run_once(command, *once);
  if (spec.session == SessionCommand::kImport) return transactions_.run_import(command);
  if (client_.import != 0 && meets_fence(spec)) return transactions_.send_fenced(command);
  if (spec.session == SessionCommand::kSwapdb && has_databases(sink_)) return sender_.send_swapdb(spec, argv);
  if (command.subcommand != nullptr && runs_in_range(command, client_, sink_))
    return send_subcommand(command, sender_, replies_);
  if (((spec.flags & kBlocking) != 0 || spec.session == SessionCommand::kWait) && is_valid_blocking_call(spec, argv)) {
    sender_.send_blocking_command(spec, argv);
    if (admission_.client_ended() || !may_block_) stop_blocking();
    return;
  }
  switch (spec.place) {
    case CommandPlace::kRange: return sender_.send_to_range(command);
    case CommandPlace::kScatter: return scatter_.start_multi_key_command(spec, argv, input_.view());
    case CommandPlace::kEverywhere:
      if (const std::string_view error = importing_keyspace_error(spec, client_, hub_.keyspaces.imports);
          !error.empty())
        return sender_.answer_error(error);
      [[fallthrough]];
    case CommandPlace::kWalk: return sender_.send_everywhere(spec, argv);
    case CommandPlace::kScript: return sender_.send_script(spec, argv);
    case CommandPlace::kHome: return sender_.send_publish(spec, argv);
    case CommandPlace::kConnection: return sender_.answer_own(command);
  }
}

}  // namespace cairn::server
