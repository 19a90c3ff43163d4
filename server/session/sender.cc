#include "server/session/sender.h"

#include <algorithm>

#include "server/call/outcome.h"
#include "server/commands/acl/user.h"
#include "server/commands/keys.h"
#include "server/commands/leaving.h"
#include "server/commands/messages/publish.h"
#include "server/commands/once.h"
#include "server/resp/messages.h"
#include "server/resp/script_error.h"
#include "server/session/connection/reply_slots.h"
#include "server/session/connection_commands.h"

namespace cairn::server {

bool CommandSender::deliver(uint64_t sequence, std::string_view bytes, Instant at) {
  const bool leaves = leaves_slot(bytes);
  if (leaves) queue_script_for_cross_range_retry(sequence, bytes);
  if (bytes.starts_with('-')) order_.note_error(sequence, bytes);
  const bool complete = leaves || deliver_to_reply_slot(sequence, bytes, at);
  order_.follow_failure();
  if (!leaving_.empty()) retry_script_across_ranges();
  if (traced_.id() != 0) [[unlikely]]
    traced_.end_if_answered();
  return complete;
}

[[gnu::always_inline]] inline bool CommandSender::deliver_to_reply_slot(uint64_t sequence, std::string_view bytes,
                                                                        Instant at) {
  if (hub_.settings.close_if_indeterminate && is_indeterminate(outcome_of(bytes)) && replies_.is_open(sequence)) {
    client_.closing = client_.killed = true;  // The session's owner closes the socket.
    hub_.notify_owner(client_.id);
    return false;
  }
  if (barrier_.kind < Barrier::Kind::kBlocked || barrier_.sequence != sequence)
    return replies_.deliver(sequence, bytes, at);
  const Barrier ended = std::exchange(barrier_, {Barrier::Kind::kAlone});
  if (ended.rewrite) {
    const std::optional<std::string> reply = ended.rewrite(sequence, bytes);
    return reply && deliver(sequence, *reply, at);
  }
  if (!ended.denial.empty() && bytes.starts_with("-UNBLOCKED")) bytes = ended.denial;
  accounts_.unblocked(replies_.trace(sequence), bytes);
  if (bytes.starts_with('-') && bytes.substr(1).starts_with(kClientClosed))
    client_.closing = true;  // The commands pipelined after it expect it to have got an element.
  if (ended.ends_without_reply && bytes.starts_with("-UNBLOCKED")) {
    client_.closing = true;
    bytes = {};
  }
  return replies_.deliver(sequence, bytes, at);
}

void CommandSender::answer_error(std::string_view text) {
  RespWriter reply(replies_.immediate(), client_.proto);
  const size_t start = reply.size();
  reply.error(text);
  const std::string_view error = std::string_view(reply.buffer()).substr(start);
  accounts_.refused(error);
  order_.note_refusal(error);
  replies_.settle();
  order_.follow_failure();
}

void CommandSender::refuse(std::string_view error) {
  client_.transaction.fail();
  answer_error(error);
}

void CommandSender::write_answer(const Invocation& command, std::string& target, LateAnswer* late) {
  RespWriter reply(target, client_.proto);
  const auto& [spec, subcommand, argv] = command;
  const AnswerFn answer = find_command_handler(*spec, subcommand);
  if (answer == nullptr) return reply.error("ERR internal error: this command has no answer");
  answer({session_, client_, written_, sink_, hub_, accounts_.stats(), *spec, subcommand, argv, reply, late});
}

void CommandSender::answer_own(const Invocation& command) {
  if (command.spec->name == "SSUBSCRIBE") {
    const uint16_t slot = sharding::key_slot(command.argv[1]);
    const auto in_slot = [slot](std::string_view channel) { return sharding::key_slot(channel) == slot; };
    if (std::ranges::all_of(command.argv.subspan(2), in_slot) && redirected(*command.spec, {{}, slot})) return;
  }
  // A backup must have the writes that stand before it in a pipeline.
  const bool saves = command.spec->name == "SAVE" || command.spec->name == "BGSAVE";
  if (saves && !set_barrier_or_hold(*command.spec, command.argv)) return;
  std::string& target = replies_.immediate();
  const size_t start = target.size();
  LateAnswer late;
  write_answer(command, target, &late);
  if (!late.start) accounts_.answered({command}, std::string_view(target).substr(std::min(start, target.size())));
  replies_.settle();
  if (!late.start) return;
  const uint64_t sequence = replies_.open(bytes_of(command.argv));
  accounts_.answered_later({command}, replies_.trace(sequence));
  if (late.alone) barrier_.kind = Barrier::Kind::kAlone;
  late.start([&hub = hub_, id = client_.id, sequence](std::string_view text) { hub.deliver(id, sequence, text); });
}

bool CommandSender::redirected(const CommandSpec& spec, KeyPlace place) {
  if (place.slot == kAcrossRanges) return false;
  const RedirectMode mode = sink_.redirect_mode();
  const bool plain =
      mode == RedirectMode::kAuto && !client_.cluster_port && !client_.cluster_client && hub_.cluster_clients.empty();
  if (mode == RedirectMode::kNever || plain || sink_.whole() || !is_default(place.keyspace)) return false;
  if (sink_.advertised_here(place, client_.listener_kind(), &moved_to_) || !should_redirect_with_moved(client_, sink_))
    return false;
  const bool reads = (spec.flags & kReadOnly) != 0 && &spec != &kWatchCommand;
  if (client_.read_only && reads && sink_.has_replica(place)) return false;
  answer_error("MOVED " + std::to_string(place.slot) + " " + moved_to_);
  return true;
}

ReplySlot CommandSender::reply_slot_with_consistency(const CommandSpec& spec, uint64_t sequence, Instant* served_at) {
  if (&spec == &kPublishCommand)
    return {client_.id, sequence, Consistency::kDefault, traced_.id()};  // A pub/sub message is not replicated.
  const bool writes = (spec.flags & kWrite) != 0;
  const Consistency level = prefixes_.with.value_or(writes ? client_.writes : client_.reads);
  if (writes && level == Consistency::kOne) written_.add_early();
  const bool follows_map = client_.cluster_port || client_.cluster_client ||
                           (!hub_.cluster_clients.empty() && is_cluster_client(client_, sink_));
  return {client_.id, sequence, level, traced_.id(), served_at, client_.no_touch, follows_map};
}

// A script counts as a read of the keys that it names. It reports its other reads later.
void CommandSender::track_reads_for_client_caching(const CommandSpec& spec, Argv argv, uint64_t sequence) {
  ClientTracking& tracking = hub_.listeners.tracking;
  const ClientTracking::Mode* mode = tracking.find(client_.id);
  if (mode == nullptr || !(mode->reads || mode->broadcast) || &spec == &kWatchCommand) return;
  if (is_exec(spec)) {
    std::vector<std::string_view> words;
    for (const std::string_view command : argv.subspan(2)) {
      if (read_words(command, words)) track_reads_for_client_caching(*find_queued_command(words[0]), words, sequence);
    }
  } else if ((spec.flags & (kReadOnly | kRunsScripts)) != 0) {
    for_each_key(spec, argv, [&](std::string_view key) { tracking.track_key_read(client_.id, sequence, key); });
  }
}

[[gnu::always_inline]] inline bool CommandSender::execute_in_order(const CommandSpec& spec, Argv argv, KeyPlace place,
                                                                   const ReplySlot& where, RespWriter& reply) {
  if (order_.try_start(spec, argv, place, where)) return sink_.execute(spec, argv, place, where, client_.proto, reply);
  order_.enqueue({&spec, argv, place, static_cast<uint8_t>(client_.proto), target_of(where), &hub_.long_command});
  return false;
}

void CommandSender::start_queued_commands() {
  constexpr size_t kStepsAtOnce = 2 * PipelineOrder::kRunCommandsMax;
  std::vector<std::string_view> argv;
  std::string reply;
  for (size_t steps = 0; steps < kStepsAtOnce && order_.has_step(); ++steps) {
    PipelineOrder::Step step = order_.take_step();
    if (!step.run.empty()) {
      sink_.execute_run(step.run);
    } else if (!step.refusal.empty()) {
      deliver(step.command.target().sequence, error_reply(step.refusal));
    } else if (step.command) {
      execute_queued(step.command, argv, reply);
    }
  }
}

// `argv` and `reply` are only buffers.
void CommandSender::execute_queued(const OwnedCommand& command, std::vector<std::string_view>& argv,
                                   std::string& reply) {
  CommandCall call = command.call(argv);
  if (call.place.needs_all_keys && !sink_.has_sole_range(call.place.keyspace))
    call.place = {call.place.keyspace, kAcrossRanges};
  if (call.whole != nullptr) hub_.long_command = *call.whole;
  reply.clear();
  RespWriter writer(reply, call.proto);
  const bool replied = sink_.execute(*call.spec, call.argv, call.place, slot_of(call.target), call.proto, writer);
  if (call.whole != nullptr) hub_.long_command.reset();
  if (replied) deliver(call.target.sequence, reply);
}

void CommandSender::hand_over(const CommandSpec& spec, Argv argv, KeyPlace place, uint64_t sequence,
                              const Account& account) {
  if (spec.flags & kWrite) note_written(place);
  // Otherwise a later command on another key could release or claim the UNIQUE value before this one does.
  if (places_.may_claim_unique(spec, argv, place) && barrier_.kind < Barrier::Kind::kHeld)
    barrier_.kind = Barrier::Kind::kAlone;
  if (hub_.listeners.tracking.connections() != 0) track_reads_for_client_caching(spec, argv, sequence);
  std::string& target = replies_.target(sequence);
  const size_t start = target.size();
  RespWriter reply(target, client_.proto);
  Instant served_at = 0;
  const bool replied =
      execute_in_order(spec, argv, place, reply_slot_with_consistency(spec, sequence, &served_at), reply);
  const bool leaves = replied && leaves_slot(std::string_view(target).substr(start));
  if (!replied || leaves) {
    if (leaves) queue_script_for_cross_range_retry(sequence, std::string_view(target).substr(start));
    // Nothing half-written may stay. (If the reply was delivered inside the call the slot is gone, and
    // `target` too.)
    if (replies_.is_open(sequence)) {
      target.resize(start);
      if (account.spec != nullptr) {
        const bool commits = (spec.flags & kWrite) != 0 && !leaves && place.slot != kAcrossRanges &&
                             !order_.has_queued() && sink_.leads_here(place);
        accounts_.answered_later(account, replies_.trace(sequence), commits, served_at);
      }
    }
    if (leaves) retry_script_across_ranges();
    return;
  }
  if (account.spec != nullptr) accounts_.answered(account, std::string_view(target).substr(start), served_at);
  const bool is_error = target.size() > start && target[start] == '-';
  if (is_error) order_.note_error(sequence, std::string_view(target).substr(start));
  remove_script_mark(target, start);
  replies_.finish(sequence);
  if (is_error) order_.follow_failure();
}

uint64_t CommandSender::open_reply_slot(const CommandSpec& spec, Argv argv, KeyspaceId keyspace) {
  const uint64_t sequence = replies_.open(bytes_of(argv));
  accounts_.time_reply(spec, keyspace, sequence);
  return sequence;
}

void CommandSender::send(const CommandSpec& spec, Argv argv, KeyPlace place, const Account& account) {
  hand_over(spec, argv, place, open_reply_slot(*account.spec, argv, place.keyspace), account);
}

void CommandSender::send_rewritten(const CommandSpec& spec, Argv argv, KeyPlace place, const Account& account,
                                   Barrier::Rewrite rewrite) {
  const uint64_t sequence = open_reply_slot(*account.spec, argv, place.keyspace);
  barrier_ = {.kind = Barrier::Kind::kRewritten, .sequence = sequence, .rewrite = std::move(rewrite)};
  note_written(place);
  track_reads_for_client_caching(spec, argv, sequence);
  std::string bytes;
  RespWriter reply(bytes, client_.proto);
  const bool replied = execute_in_order(spec, argv, place, reply_slot_with_consistency(spec, sequence), reply);
  if (replies_.is_open(sequence)) accounts_.answered_later(account, replies_.trace(sequence));
  if (replied) deliver(sequence, bytes);
}

void CommandSender::send_to_range(const Invocation& command) {
  const CommandSpec& spec = *command.spec;
  const Argv argv = command.argv;
  auto place = places_.of_keys(spec, argv);
  if (!place) return answer_error(places_.apart_error(spec, argv));
  if (redirected(spec, *place)) return;
  if (spec.evaluate == &evaluate_settle) {
    const std::string owner = client_.login.restricted ? std::to_string(token_owner(client_.login.user->name)) : "";
    const std::array<std::string_view, 4> words{kSettleForUserCommand.name, argv[1], argv[2], owner};
    return send(kSettleForUserCommand, words, *place, {command});
  }
  if (place->slot == kAcrossRanges) choose_sole_range(*place, first_key(spec, argv));
  if (place->slot == kAcrossRanges ? !set_cross_range_barrier_or_hold(spec, argv)
                                   : reads_by_pattern(spec) && !set_barrier_or_hold(spec, argv))
    return;
  send(spec, argv, *place, {command});
}

}  // namespace cairn::server
