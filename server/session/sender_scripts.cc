// Turns EVAL, related commands and PUBLISH into the internal commands that are sent to a leader.
#include <charconv>

#include "server/call/internal_commands.h"
#include "server/commands/acl/user.h"
#include "server/commands/key_access.h"
#include "server/commands/keys.h"
#include "server/commands/leaving.h"
#include "server/commands/messages/publish.h"
#include "server/commands/scripting/function_libraries.h"
#include "server/commands/scripting/script_call.h"
#include "server/resp/number.h"
#include "server/session/connection/script_rules.h"
#include "server/session/sender.h"

namespace cairn::server {
namespace {

Error script_error(std::string_view text) { return {ErrorCode::kInvalidArgument, std::string(text)}; }

struct FoundProgram {
  lua::Program program;
  uint8_t flags = 0;
  bool declares_flags = true;
  const SharedBytes* shared_text = nullptr;
};

Result<FoundProgram> find_script_or_function(SessionHub& hub, const CommandSpec& spec, std::string_view word) {
  if (spec.form == CommandForm::kFunction) {
    const auto [library, function] = hub.shared->libraries().find_function(word);
    if (function == nullptr) return script_error("ERR Function not found");
    return FoundProgram{{library->text, library->sha, function->name}, function->flags};
  }
  CAIRN_TRY(const ScriptCache::Script* script,
            spec.form == CommandForm::kScriptBySha ? hub.scripts.find(word) : hub.scripts.evaluate(word));
  if (script == nullptr) return script_error("NOSCRIPT No matching script. Please use EVAL.");
  const std::string_view text = script->text.view();
  return FoundProgram{{text, script->sha, {}}, script->flags, text.starts_with("#!"), &script->text};
}

std::string_view script_numkeys_error(Argv argv, bool function) {
  int64_t keys = 0;
  if (!parse_integer(argv[2], keys)) return function ? "ERR Bad number of keys provided" : kNotAnInteger;
  if (keys > std::ssize(argv) - 3) return "ERR Number of keys can't be greater than number of args";
  return keys < 0 ? "ERR Number of keys can't be negative" : "";
}

struct ResolvedScript {
  const CommandSpec* carrier = nullptr;
  const SharedBytes* shared_text = nullptr;  // Null: the text is that of a library.
  std::string_view sha;
};

// `words` point into `argv`, `header` and the hub.
Result<ResolvedScript> build_internal_script_command(SessionHub& hub, const ClientState& client,
                                                     const KeyLocator& places, const CommandSpec& spec, Argv argv,
                                                     const Selection& selected, KeyspaceId keyspace, uint8_t options,
                                                     bool follows_rules, std::string& header,
                                                     std::vector<std::string_view>& words,
                                                     std::optional<TrackedCall> tracked = {}) {
  const bool function = spec.form == CommandForm::kFunction, whole = places.is_whole(keyspace);
  const std::string_view bad_count = script_numkeys_error(argv, function);
  // Redis checks the function's name, and the length of a SHA-1, before the number of keys.
  if (!bad_count.empty() && !function && (spec.form != CommandForm::kScriptBySha || argv[1].size() == 40))
    return script_error(bad_count);
  CAIRN_TRY(const FoundProgram found, find_script_or_function(hub, spec, argv[1]));
  if (!bad_count.empty()) return script_error(bad_count);
  if ((found.flags & lua::kNoCluster) != 0 && !whole)
    return script_error("ERR Can not run script on cluster, 'no-cluster' flag is set.");
  const bool only_reads = (spec.flags & kReadOnly) != 0, no_writes = (found.flags & lua::kNoWrites) != 0;
  if (only_reads && found.declares_flags && !no_writes)
    return script_error("ERR Can not execute a script with write flag using *_ro command.");

  if (only_reads || no_writes) options |= ScriptCall::kOnlyReads;
  if (whole) options |= ScriptCall::kAnySlot;
  if (places.joins_ranges(keyspace) ||
      (follows_rules && places.runs_across_ranges() && hub.keyspaces.database_zero->has_leader(keyspace)))
    options |= ScriptCall::kMayLeave;
  const bool confined = keyspace != selected.keyspace;
  if (confined) options |= ScriptCall::kConfined;
  const CommandSpec* carrier = (options & ScriptCall::kOnlyReads) != 0 ? &kScriptReadingCommand
                               : (found.flags & lua::kAllowOom) != 0   ? &kScriptDeletingCommand
                                                                       : &kScriptCommand;
  const std::string prefixes = confined ? hub.keyspaces.prefixes_of(selected, keyspace) : "";
  ScriptCall call{options, found.program, prefixes};
  if (client.login.restricted) {
    call.options |= ScriptCall::kRestricted;
    call.rights = {client.login.user->name, client.login.user->encoded_selectors, client.id};
  }
  call.tracked = tracked;
  call.follows_rules = follows_rules;
  header = call.header();
  words.reserve(argv.size() + 1);
  words = {carrier->name, header, found.program.text};
  words.insert(words.end(), argv.begin() + 2, argv.end());
  return ResolvedScript{carrier, found.shared_text, found.program.sha};
}

// The script is part of the next command that gets a slot in `replies`.
std::optional<TrackedCall> track_next_script(CommandSink& sink, const ClientState& client, const ReplyQueue& replies) {
  ClientTracking& tracking = sink.hub().listeners.tracking;
  if (tracking.connections() == 0 || sink.level() < kScriptReadsLevel) return std::nullopt;
  return tracking.track_script(client.id, replies.oldest() + replies.size());
}

// Returns the command in a form that queues can hold without copying the script's text, or null if that is not
// worthwhile.
std::shared_ptr<LongCommand> command_with_shared_text(Argv words, const SharedBytes* text) {
  constexpr size_t kSharedBytesMin = 2048;
  if (text == nullptr || text->size() < kSharedBytesMin) return nullptr;
  const size_t other_bytes = bytes_of(words) - text->size();
  if (other_bytes > text->size()) return nullptr;
  auto command = std::make_shared<LongCommand>(other_bytes);
  command->reserve(words.size());
  for (size_t at = 0; at < words.size(); ++at)
    at == ScriptCall::kTextAt ? command->add_shared(*text) : command->add(words[at]);
  return command;
}

}  // namespace

bool declares_no_writes(SessionHub& hub, const CommandSpec& spec, std::string_view script_sha_or_name) {
  if (hub.shared == nullptr) return false;
  const auto found = find_script_or_function(hub, spec, script_sha_or_name);
  return found && (found->flags & lua::kNoWrites) != 0;
}

void CommandSender::send_script(const CommandSpec& spec, Argv argv) {
  const auto place = places_.of_keys(spec, argv);
  KeyPlace of_sole_range = place.value_or(KeyPlace());
  const bool sole = place && choose_sole_range(of_sole_range, argv.size() > 3 ? argv[3] : "");
  const bool whole = sole || (place && places_.is_whole(place->keyspace));
  const bool keyless = argv[2] == "0", unplaced = keyless && !whole && !is_ordered(places_.selection().keyspace);
  const bool follows_rules = lets_scripts_follow_rules(places_, client_, sink_, of_sole_range.keyspace);
  std::string header;
  std::vector<std::string_view> resolved_words;
  const Account account{{&spec, nullptr, argv}};
  const auto resolved = build_internal_script_command(hub_, client_, places_, spec, argv, places_.selection(),
                                                      place ? place->keyspace : places_.selection().keyspace,
                                                      unplaced ? ScriptCall::kUnplaced : 0, follows_rules, header,
                                                      resolved_words, track_next_script(sink_, client_, replies_));
  if (!resolved) return answer_error(resolved.error().message);
  if (!place) return answer_error(places_.apart_error(spec, argv));
  if (!keyless && redirected(spec, *place)) return;
  const CommandSpec& carrier = *resolved->carrier;
  if (follows_rules && (carrier.flags & kWrite) != 0) {
    written_.add_all({});
    note_written_behind_rules();
  }
  const std::shared_ptr<LongCommand> shared = command_with_shared_text(resolved_words, resolved->shared_text);
  if (shared) hub_.long_command = shared;
  const Argv words = shared ? shared->argv() : resolved_words;
  if (sole) return send(carrier, words, of_sole_range, account);
  using Reach = CrossSlotScripts::Kind;
  const auto call = places_.joins_ranges(place->keyspace) ? ScriptCall::parse(words) : std::nullopt;
  const uint64_t identity = call ? call->program_identity_hash() : 0;
  const Reach reach = place->slot == kAcrossRanges ? Reach::kAnySlot
                      : call                       ? hub_.cross_slot_scripts.of(identity)
                                                   : Reach::kOwnSlot;
  if (reach == Reach::kAnySlot ? !set_cross_range_barrier_or_hold(spec, argv)
                               : reach == Reach::kUnknown && !set_barrier_or_hold(spec, argv))
    return;
  if (reach == Reach::kAnySlot) return send(carrier, words, {place->keyspace, kAcrossRanges}, account);
  if (!unplaced && reach == Reach::kOwnSlot) return send(carrier, words, *place, account);
  auto rewrite = [this, script = std::vector<std::string>(words.begin(), unplaced ? words.end() : words.begin()),
                  place = *place, identity](uint64_t sequence, std::string_view reply) mutable {
    if (!reply.starts_with('-')) hub_.cross_slot_scripts.stayed(identity);
    return resend_script_to_named_slot(script, place, sequence, reply);
  };
  send_rewritten(carrier, words, *place, account, std::move(rewrite));
}

// Handles a script that the leader has returned without effects, because it uses another slot. No further command
// starts until it has run as a transaction across ranges.
void CommandSender::queue_script_for_cross_range_retry(uint64_t sequence, std::string_view reply) {
  if (!replies_.is_open(sequence)) return;
  Decoder in(reply.substr(1));
  hub_.cross_slot_scripts.left(in.u64());
  leaving_[sequence] = in.rest();
  order_.close_lane();
  await_replies();
}

void CommandSender::retry_script_across_ranges() {
  // The sequence may be that of one part of a command on several keys.
  if (leaving_.empty() || replies_.command_of(leaving_.begin()->first) != replies_.oldest()) return;
  const auto script = leaving_.extract(leaving_.begin());
  Decoder in(script.mapped());
  const KeyPlace place{KeyspaceId{in.u32()}, kAcrossRanges};
  const ReplySlot where{client_.id, script.key(), static_cast<Consistency>(in.u8()), traced_.id()};
  std::string bytes;
  RespWriter reply(bytes, in.u8());
  std::vector<std::string_view> words;
  const CommandSpec* spec =
      read_words(in.rest(), words) && !words.empty() ? find_client_or_internal_command(words[0]) : nullptr;
  if (spec == nullptr) {
    reply.error("ERR internal error: the script could not be read");
  } else {
    // Behind a failure, the coordinator refuses it. A refusal from here would not release the commands that wait for
    // it.
    note_written(place);
    if (!sink_.execute(*spec, words, place, where, reply.proto(), reply)) return;
  }
  deliver(script.key(), bytes);
}

// A script without keys may name the slot of the first one that it uses, and is sent there.
std::optional<std::string> CommandSender::resend_script_to_named_slot(std::vector<std::string>& script, KeyPlace place,
                                                                      uint64_t sequence, std::string_view reply) {
  if (!reply.starts_with(kRunsInSlot) || script.empty()) return std::string(reply);
  std::from_chars(reply.begin() + kRunsInSlot.size(), reply.end(), place.slot);
  place.slot %= sharding::kSlots;
  script[1][0] = static_cast<char>(script[1][0] & ~ScriptCall::kUnplaced);
  written_.add(place);
  const std::vector<std::string_view> words(script.begin(), script.end());
  const ReplySlot where{client_.id, sequence, prefixes_.with.value_or(client_.writes), traced_.id()};
  std::string bytes;
  RespWriter at_once(bytes, client_.proto);
  if (!sink_.execute(*find_queued_command(words[0]), words, place, where, client_.proto, at_once)) return std::nullopt;
  return bytes;
}

// A script that runs alone in an EXEC counts as known afterwards.
bool CommandSender::stays_in_slot(const QueuedCommand& script, KeyPlace place, bool runs_alone) {
  if (!places_.joins_ranges(place.keyspace)) return true;
  std::vector<std::string_view> argv, words;
  (void)read_words(script.words, argv);
  std::string header;
  const auto resolved = build_internal_script_command(hub_, client_, places_, *script.spec, argv, script.selected,
                                                      place.keyspace, 0, false, header, words);
  const auto call = resolved ? ScriptCall::parse(words) : std::nullopt;
  if (!call || hub_.cross_slot_scripts.of(call->program_identity_hash()) == CrossSlotScripts::Kind::kOwnSlot)
    return true;
  if (runs_alone) hub_.cross_slot_scripts.stayed(call->program_identity_hash());
  return false;
}

// Encodes a queued script as a part of EXEC. A script that cannot run is encoded as a command that answers its error.
std::string CommandSender::queued_script(const QueuedCommand& command, KeyPlace place, bool follows_rules,
                                         std::set<std::string, std::less<>>* included_shas) {
  std::vector<std::string_view> argv, words;
  (void)read_words(command.words, argv);
  std::string header, out;
  const auto carrier =
      build_internal_script_command(hub_, client_, places_, *command.spec, argv, command.selected, place.keyspace, 0,
                                    follows_rules, header, words, track_next_script(sink_, client_, replies_));
  if (follows_rules) {
    written_.add_all({});
    note_written_behind_rules();
  }
  if (!carrier) {
    header = ScriptCall{ScriptCall::kFailed, {}}.header();
    words = {kScriptReadingCommand.name, header, carrier.error().message, "0"};
  } else if (included_shas != nullptr && !included_shas->emplace(carrier->sha).second) {
    words[ScriptCall::kTextAt] = {};
  }
  append_words(out, words);
  return out;
}

void CommandSender::send_publish(const CommandSpec& spec, Argv argv) {
  Notice message = notice_from_publish_command(argv);
  const KeyPlace home{{}, message_ordering_slot(message)};
  if (spec.first_key != 0 && redirected(spec, home)) return;
  hub_.peers->assign_sender_and_sequence(message, client_.id);
  std::string encoded;
  message.encode(encoded);
  const std::string_view words[] = {kPublishCommand.name, encoded};
  send(kPublishCommand, words, home, {{&spec, nullptr, argv}});
}

}  // namespace cairn::server
