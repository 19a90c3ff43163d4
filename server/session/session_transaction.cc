#include "server/session/session_transaction.h"

#include <algorithm>
#include <list>

#include "base/plant.h"
#include "consensus/protocol.h"
#include "server/call/tokens.h"
#include "server/commands/acl/user.h"
#include "server/commands/databases.h"
#include "server/commands/import.h"
#include "server/commands/inner_commands.h"
#include "server/commands/keys.h"
#include "server/commands/scripting/keyless_commands.h"
#include "server/commands/scripting/script_call.h"
#include "server/resp/number.h"
#include "server/resp/reply_parser.h"
#include "server/session/connection/script_rules.h"

namespace cairn::server {
namespace {
constexpr std::string_view kBadReply = "ERR internal error: the reply of a transaction could not be read";
constexpr std::string_view kTokenWithoutLeader = "ERR CAIRN.ONCE needs a keyspace with one leader";
constexpr std::string_view kFlushCannotWait =
    "ERR FLUSHDB must wait for a backup (`cairnd backup schedule --before-flush`), and cannot be part of a transaction";
constexpr std::string_view kKeysOfOtherKeyspace = "CROSSSLOT the transaction has keys of another keyspace";
// Each queued command is an argument of EXEC on its way to another node, which takes 1,048,576 of them.
constexpr size_t kQueuedCommandsMax = 1'048'000;
constexpr size_t kAppliedAt = 6;  // CAIRN.IMPORT APPLY id database previous offset

void answer_queued(CommandSender& sender, const QueuedCommand& command, std::string& target) {
  std::vector<std::string_view> words;
  (void)read_words(command.words, words);
  sender.write_answer({command.spec, command.subcommand, words}, target);
}

// `take` makes the client's reply of the elements of the leader's array, and returns nothing if it cannot read them.
template <class Take>
Barrier::Rewrite of_elements(Take take) {
  return [take = std::move(take)](uint64_t /*sequence*/, std::string_view bytes) -> std::string {
    if (bytes.empty() || bytes[0] == '-') return std::string(bytes);
    ReplyHead head;
    const bool complete = read_reply_head(bytes, head) == ReplyState::kComplete;
    if (complete && head.number < 0) return std::string(bytes);  // a watched key was changed
    std::string out = complete ? take(bytes.substr(head.bytes)) : "";
    if (out.empty()) RespWriter(out, 2).error(kBadReply);
    return out;
  };
}

// A key has one entry however it is watched, so that its first mark counts.
std::string take_marks(Transaction& transaction, std::span<const std::string> keys, KeyPlace place,
                       const Selection& selected, std::string_view marks) {
  for (const std::string& key : keys) {
    ReplyHead head;
    if (read_reply_head(marks, head) != ReplyState::kComplete) return {};
    transaction.watch(key, selected.database, head.text);
    marks.remove_prefix(head.bytes);
  }
  if (selected.number != 0) transaction.note_watch_in_other_database();
  transaction.use_place(place, keys.front());
  return "+OK\r\n";
}

// Whether a prefix rule has given a key to another keyspace since its command was queued for `place`.
bool has_keys_elsewhere(const Transaction& transaction, KeyPlace place, const KeyspaceChoices& choices) {
  if (!choices.has_moved_prefixes() || place == kAcrossKeyspaces) return false;
  bool found = false;
  std::vector<std::string_view> words;
  for (const QueuedCommand& command : transaction.commands()) {
    if (!read_words(command.words, words)) continue;
    for_each_key(key_positions(*command.spec), words, [&](std::string_view key) {
      found = found || choices.keyspace_of(command.selected, key) != place.keyspace;
    });
  }
  return found;
}

// The answers of the connection go between the `replies` of the leader.
std::string merge_exec(CommandSender& sender, std::span<const QueuedCommand> commands, std::string_view replies) {
  std::string out;
  RespWriter(out, 2).array(commands.size());
  for (const QueuedCommand& command : commands) {
    size_t length = 0;
    if (command.in_range() && reply_length(replies, length) != ReplyState::kComplete) return {};
    command.own() ? answer_queued(sender, command, out) : void(out.append(replies.substr(0, length)));
    replies.remove_prefix(length);
  }
  return out;
}

// The ImportStep in front of the commands of a client with ClientState::import. Empty: the transaction needs none, or
// does not begin with a key, and so counts as that of any client.
std::string fence_of(const ClientState& client, const Transaction& transaction) {
  std::vector<std::string_view> words;
  if (client.import == 0 || transaction.commands().empty()) return {};
  const QueuedCommand& first = transaction.commands().front();
  if (first.spec->first_key != 1 || !first.in_range() || !read_words(first.words, words)) return {};
  return ImportStep{words.at(1), client.import}.encode();
}

// This node could not find or start it, so it only answers that error.
bool is_failed_script(std::string_view command) {
  std::vector<std::string_view> words;
  const auto call = read_words(command, words) ? ScriptCall::parse(words) : std::nullopt;
  return call && (call->options & ScriptCall::kFailed) != 0;
}

// Whether the command has no evaluator of its own, but a leader can run it for a script. That is true of MEMORY USAGE
// and of the commands that list keys.
bool runs_as_script(const Invocation& command) {
  return lists_keys(*command.spec) || ((command.flags() & kInRange) != 0 && key_positions(*command.subcommand).any());
}

// A listing brings the rights of its user, because these decide which keys behind prefix rules it may show. It needs
// them even if it does not follow the rules itself, since its transaction may come to span keyspaces.
std::string single_command_script(const QueuedCommand& command, bool whole, bool follows_rules,
                                  const ClientState& client) {
  std::vector<std::string_view> argv;
  (void)read_words(command.words, argv);
  const uint8_t options =
      ScriptCall::kSingleCommand | ScriptCall::kOnlyReads | (whole ? ScriptCall::kAnySlot : ScriptCall::kMayLeave);
  ScriptCall call{options, {}};
  call.follows_rules = follows_rules && lists_keys(*command.spec);
  if (lists_keys(*command.spec) && client.login.restricted) {
    call.options |= ScriptCall::kRestricted;
    call.rights = {client.login.user->name, client.login.user->encoded_selectors, client.id};
  }
  const std::string header = call.header();
  const bool has_key = !lists_keys(*command.spec);
  std::string out;
  append_words(out, std::array<std::string_view, 4>{kScriptReadingCommand.name, header, {}, has_key ? "1" : "0"});
  if (has_key) put_bytes(out, argv[2]);
  return out + command.words;
}

std::string concerns_all_ranges(const CommandSpec& spec) {
  return "ERR " + std::string(spec.name) + " concerns all ranges and cannot be part of a transaction";
}

// XGROUP as a whole adds data, but XGROUP DESTROY must pass on a full disk.
uint64_t flags_for_carrier(const CommandSpec& spec, const SubcommandSpec* subcommand) {
  return subcommand != nullptr && (subcommand->flags & kDenyOom) == 0 ? spec.flags & ~uint64_t{kDenyOom} : spec.flags;
}

// Chooses the EXEC for commands that come with a token or with a step of an import, either of which writes a row. That
// row is no reason to refuse a deletion on a full disk, but it is the only thing that a read would add.
const CommandSpec& recording_carrier(uint64_t flags) {
  return exec_command((flags & kWrite) != 0 ? flags : flags | kWrite | kDenyOom);
}
}  // namespace

void TransactionCommands::execute(const CommandSpec& spec, Argv argv) {
  switch (spec.session) {
    case SessionCommand::kMulti:
      if (client_.transaction.open()) return sender_.answer_error("ERR MULTI calls can not be nested");
      client_.transaction.begin();
      return answer_status("OK");
    case SessionCommand::kDiscard:
      if (!client_.transaction.open()) return sender_.answer_error("ERR DISCARD without MULTI");
      client_.transaction.end();
      return answer_status("OK");
    case SessionCommand::kWatch: return watch(spec, argv);
    default: return exec(spec);
  }
}

void TransactionCommands::answer_status(std::string_view text) {
  RespWriter reply(replies_.immediate(), client_.proto);
  reply.status(text);
  replies_.settle();
}

// The keys may be part of the transaction. None: the error was answered.
std::optional<KeyPlace> TransactionCommands::join(const CommandSpec& spec, Argv argv) {
  const auto keys = sender_.places().of_keys(spec, argv);
  const std::optional<KeyPlace> earlier = client_.transaction.place();
  const KeyLocator& places = sender_.places();
  const bool apart = keys && earlier &&
                     (!places.together(*earlier, *keys) ||
                      (is_ordered(keys->keyspace) && client_.transaction.key() != first_key(spec, argv)));
  const bool spans = keys && earlier &&
                     (earlier->keyspace != keys->keyspace || *earlier == kAcrossKeyspaces || *keys == kAcrossKeyspaces);
  if (!keys || (spans ? !places.joins_keyspaces(earlier->keyspace, keys->keyspace)
                      : apart && !places.joins_ranges(keys->keyspace))) {
    sender_.answer_error(places.apart_error(spec, argv));
    return std::nullopt;
  }
  if (sender_.redirected(spec, *keys)) return std::nullopt;
  if (spans || apart)
    client_.transaction.use_place(spans ? kAcrossKeyspaces : KeyPlace(keys->keyspace, kAcrossRanges), {});
  return keys;
}

// True: the leader of the databases runs it, in its place among the commands of the transaction.
bool TransactionCommands::concerns_databases(const CommandSpec& spec, Argv argv) {
  if (database_command(spec) == nullptr) return false;
  if (spec.session != SessionCommand::kSelect)
    return has_databases(sink_) &&
           (is_default(sender_.places().selection().keyspace) || spec.session == SessionCommand::kSwapdb);
  const std::optional<Selection> next = find_selection(sink_, argv[1]);
  if (next) client_.transaction.select(*next);
  return next && is_default(next->keyspace) && has_databases(sink_);
}

void TransactionCommands::queue(const Invocation& command) {
  const CommandSpec& spec = *command.spec;
  const SubcommandSpec* subcommand = command.subcommand;
  const Argv argv = command.argv;
  if (spec.session == SessionCommand::kHello || (spec.flags & kNoMulti) != 0)
    return sender_.refuse("ERR Command not allowed inside a transaction");
  if (runs_as_script(command)) return queue_as_script(command);
  const bool of_databases = concerns_databases(spec, argv);
  if (of_databases && flushes_selected(spec) && sender_.places().selection().number == 0 &&
      !sink_.hub().keyspaces.database_zero->routes.empty())
    return sender_.refuse(kFlushBesideRule);
  // The coordinator of a transaction across keyspaces knows no other database.
  if (of_databases && client_.transaction.place() == kAcrossKeyspaces &&
      (spec.session != SessionCommand::kSelect || client_.transaction.uses_other_databases()))
    return sender_.refuse(kKeysOfOtherKeyspace);
  if (of_databases && spec.session != SessionCommand::kSelect) {
    if (!is_default(client_.transaction.place().value_or(KeyPlace()).keyspace))
      return sender_.refuse(kKeysOfOtherKeyspace);
    if (flushes_selected(spec) && sink_.flush_needs_backup({})) return sender_.refuse(kFlushCannotWait);
    client_.transaction.use_place({}, {});
  } else if (spec.place == CommandPlace::kEverywhere || spec.place == CommandPlace::kWalk) {
    return sender_.refuse(concerns_all_ranges(spec));
  }
  // They are answered elsewhere or later, or have no reply that EXEC could give.
  const std::string_view second = subcommand != nullptr ? subcommand->name : "";
  if ((spec.session == SessionCommand::kClient && second == "REPLY") || runs_in_range(command, client_, sink_)) {
    return sender_.refuse("ERR " + std::string(spec.name) + " " + std::string(second) +
                          " cannot be part of a transaction");
  }
  if (too_much(argv)) return client_.transaction.fail();
  // A script that it loads may run later in the same transaction.
  if (spec.name == "SCRIPT" && second == "LOAD") (void)sink_.hub().scripts.load(argv[2]);
  bool has_keys = false;
  if (spec.place != CommandPlace::kConnection) for_each_key(spec, argv, [&](std::string_view) { has_keys = true; });
  if (has_keys) {
    const auto place = join(spec, argv);
    if (!place) return client_.transaction.fail();
    client_.transaction.use_place(*place, first_key(spec, argv));
  }
  client_.transaction.queue(spec, subcommand, argv, of_databases, sender_.places().selection());
  answer_status("QUEUED");
}

void TransactionCommands::queue_as_script(const Invocation& command) {
  const auto& [spec, subcommand, argv] = command;
  if (too_much(argv)) return client_.transaction.fail();
  if (lists_keys(*spec)) {
    if (!join_all_keys(*spec)) return client_.transaction.fail();
  } else {
    const auto place = join(kMemoryUsageCommand, argv.subspan(1, 2));
    if (!place) return client_.transaction.fail();
    client_.transaction.use_place(*place, argv[2]);
  }
  client_.transaction.queue(*spec, subcommand, argv, false, sender_.places().selection(), true);
  answer_status("QUEUED");
}

// Extends the transaction to all keys of the selected keyspace. Answers an error and returns false if it cannot.
bool TransactionCommands::join_all_keys(const CommandSpec& spec) {
  const KeyLocator& places = sender_.places();
  const KeyspaceId keyspace = places.selection().keyspace;
  if (places.joins_keyspaces(client_.transaction.place().value_or(KeyPlace()).keyspace, {})) {
    client_.transaction.use_place(kAcrossKeyspaces, {});
    return true;
  }
  const KeyPlace all{keyspace, places.is_whole(keyspace) ? uint16_t{0} : kAcrossRanges};
  if (all.slot == kAcrossRanges && !places.joins_ranges(keyspace)) {
    sender_.answer_error(concerns_all_ranges(spec));
    return false;
  }
  if (client_.transaction.place().value_or(all).keyspace != keyspace) {
    sender_.answer_error(kKeysOfOtherKeyspace);
    return false;
  }
  client_.transaction.use_place(all, {});
  return true;
}

// True: the error was answered.
bool TransactionCommands::too_much(Argv argv) {
  if (client_.transaction.commands().size() >= kQueuedCommandsMax) {
    sender_.answer_error("ERR transaction too large: the limit is " + std::to_string(kQueuedCommandsMax) + " commands");
    return true;
  }
  if (client_.transaction.sent_bytes() + bytes_of(argv) <= bytes_max_) {
    MemoryBudget& budget = sink_.memory_budget();
    if (client_.of_node || client_.transaction.reserve(budget, bytes_of(argv))) return false;
    sender_.answer_error(budget.refuse(MemoryConsumer::kTransactions));
    return true;
  }
  sender_.answer_error("ERR transaction too large: the limit is " + std::to_string(bytes_max_) +
                       " bytes for all its commands and watched keys");
  return true;
}

// ---- WATCH ----

void TransactionCommands::watch(const CommandSpec& spec, Argv argv) {
  if (client_.transaction.open()) return sender_.answer_error("ERR WATCH inside MULTI is not allowed");
  if (client_.transaction.watched().size() + argv.size() - 1 > kWatchedKeysMax ||
      client_.transaction.bytes() + bytes_of(argv) > kWatchedBytesMax) {
    return sender_.answer_error(kTooManyWatched);
  }
  const auto place = too_much(argv) ? std::nullopt : join(kWatchCommand, argv);
  if (!place || (place->slot == kAcrossRanges && !sender_.set_barrier_or_hold(spec, argv))) return;
  KeyPlace asked = *place;
  if (asked.slot == kAcrossRanges) sender_.choose_sole_range(asked, argv[1]);
  std::vector<std::string_view> words(argv.begin(), argv.end());
  words[0] = kWatchCommand.name;
  auto take = [this, keys = std::vector<std::string>(argv.begin() + 1, argv.end()), place](std::string_view marks) {
    return take_marks(client_.transaction, keys, *place, client_.selected, marks);
  };
  sender_.send_rewritten(kWatchCommand, words, asked, {{&spec, nullptr, argv}}, of_elements(std::move(take)));
}

// ---- EXEC ----

void TransactionCommands::exec(const CommandSpec& spec, const Invocation* once) {
  if (!client_.transaction.open()) return sender_.answer_error("ERR EXEC without MULTI");
  const auto is_script = [](const QueuedCommand& command) { return command.spec->place == CommandPlace::kScript; };
  const auto& queued = client_.transaction.commands();
  const auto first_script = std::ranges::find_if(queued, is_script);
  KeyPlace place = client_.transaction.place().value_or(sender_.places().of({}));
  if (!client_.transaction.place() && first_script != queued.end() && !CAIRN_PLANTED("exec-ignores-select"))
    place.keyspace = first_script->selected.keyspace;
  if (place.slot == kAcrossRanges || first_script != queued.end()) sender_.choose_sole_range(place, {});
  const auto on_any_key = [&](const QueuedCommand& command) {
    return reads_by_pattern(*command.spec) || (command.of_databases && !command.own()) ||
           (command.as_script && lists_keys(*command.spec)) ||
           (is_script(command) && !place.needs_all_keys && !sender_.stays_in_slot(command, place, replies_.empty()));
  };
  const Invocation sent = once != nullptr ? *once : Invocation{&spec, nullptr, {}};
  // The EXEC will be refused at `place`, and sent on. A later command on the same key would overtake it meanwhile.
  if (has_keys_elsewhere(client_.transaction, place, sink_.hub().keyspaces)) {
    if (!sender_.set_barrier_or_hold(*sent.spec, sent.argv)) return;
  } else if (place.slot == kAcrossRanges) {
    if (!sender_.set_cross_range_barrier_or_hold(*sent.spec, sent.argv)) return;
  } else if (std::ranges::any_of(queued, on_any_key) && !sender_.set_barrier_or_hold(*sent.spec, sent.argv)) {
    return;
  }
  const bool follows_rules = lets_scripts_follow_rules(sender_.places(), client_, sink_, place.keyspace);
  const Transaction transaction = std::exchange(client_.transaction, {});
  if (transaction.failed()) return sender_.answer_error("EXECABORT Transaction discarded because of previous errors.");
  // A coordinator knows only database 0. A command without keys has not been compared with the watched ones.
  const auto needs_other_database = [](const QueuedCommand& one) {
    return one.in_range() && one.selected.database != 0;
  };
  if (place.slot == kAcrossRanges && std::ranges::any_of(transaction.commands(), needs_other_database))
    return sender_.answer_error(kKeysOfOtherKeyspace);
  std::string watched;
  for (const auto& [key, mark] : transaction.watched()) {
    const std::string_view words[] = {key.first, mark};
    append_words(watched, words);
  }
  place.database = client_.selected.database;
  std::vector<std::string_view> argv{{}, watched};
  const std::string fence = fence_of(client_, transaction);
  if (!fence.empty()) argv.push_back(fence);
  uint64_t flags = 0;
  std::string token_command;
  if (once != nullptr) {
    std::vector<std::string_view> commands;
    for (const QueuedCommand& command : transaction.commands()) commands.emplace_back(command.words);
    std::optional<Token> token = token_of(once->argv[1], commands, false);
    if (!token) return sender_.answer_error("EXECABORT a transaction without a key cannot have a token");
    if (consensus::is_convergent(place.keyspace)) return sender_.answer_error(kTokenWithoutLeader);
    token->owner = token_owner(client_.login.user->name);
    token->reads_any = !client_.login.restricted;
    argv.push_back(token_command = token->encode());
  }
  std::list<std::string> scripts;
  std::set<std::string, std::less<>> carried;
  for (const QueuedCommand& command : transaction.commands()) {
    if (!command.in_range()) continue;
    if (command.as_script) {
      argv.push_back(scripts.emplace_back(
          single_command_script(command, sender_.places().is_whole(place.keyspace), follows_rules, client_)));
      flags |= kRunsScripts;
      continue;
    }
    argv.push_back(is_script(command)
                       ? scripts.emplace_back(sender_.queued_script(command, place, follows_rules, &carried))
                       : command.words);
    flags |= flags_for_carrier(*command.spec, command.subcommand);
  }
  const Account account{{&spec, nullptr, {}}, &transaction.commands()};
  if (argv.size() == 2 && watched.empty()) {  // all commands are the connection's own
    std::string& target = replies_.immediate();
    const size_t start = target.size();
    target += merge_exec(sender_, transaction.commands(), {});
    accounts_.answered(account, std::string_view(target).substr(start));
    return replies_.settle();
  }
  const CommandSpec& carrier = once != nullptr ? recording_carrier(flags) : exec_command(flags);
  argv[0] = carrier.name;
  if (std::ranges::any_of(transaction.commands(), &QueuedCommand::own)) {
    auto merge = [this, commands = transaction.commands()](std::string_view replies) {
      return merge_exec(sender_, commands, replies);
    };
    return sender_.send_rewritten(carrier, argv, place, account, of_elements(std::move(merge)));
  }
  if (CAIRN_PLANTED("multi-split-in-two") && argv.size() > 3) return hand_over_halves(carrier, argv, place);
  sender_.send(carrier, argv, place, account);
}

// ---- CAIRN.ONCE ----

// A single command travels as a transaction of its own, which knows nothing of the keys that the client watches.
void TransactionCommands::run_once(const Invocation& sent, const Invocation& command) {
  const CommandSpec& spec = *command.spec;
  if (spec.session == SessionCommand::kExec) return exec(spec, &sent);
  const KeyLocator& places = sender_.places();
  std::optional<KeyPlace> place = places.of_keys(spec, command.argv);
  if (!place) return sender_.answer_error(places.apart_error(spec, command.argv));
  if (consensus::is_convergent(place->keyspace)) return sender_.answer_error(kTokenWithoutLeader);
  const CommandSpec& carrier = recording_carrier(flags_for_carrier(spec, command.subcommand));
  if (sender_.redirected(carrier, *place)) return;
  const bool script = spec.place == CommandPlace::kScript;
  if (script || place->slot == kAcrossRanges) sender_.choose_sole_range(*place, first_key(spec, command.argv));
  const bool joins = places.joins_ranges(place->keyspace) && !place->needs_all_keys;
  const bool alone = place->slot == kAcrossRanges || reads_by_pattern(spec) || (script && joins);
  if (alone && !sender_.set_barrier_or_hold(*sent.spec, sent.argv)) return;
  QueuedCommand queued{&spec, command.subcommand, {}, false, places.selection()};
  append_words(queued.words, command.argv);
  Token token = token_of(sent.argv[1], std::array{std::string_view(queued.words)}, true).value_or(Token());
  const std::string resolved =
      script ? sender_.queued_script(queued, *place, lets_scripts_follow_rules(places, client_, sink_, place->keyspace))
             : "";
  token.kept = !script || !is_failed_script(resolved);  // after NOSCRIPT it is free for the EVAL that follows
  token.owner = token_owner(client_.login.user->name);
  token.reads_any = !client_.login.restricted;
  const std::string token_command = token.encode();
  if (client_.import != 0) [[unlikely]] {
    const std::string step = ImportStep{first_key(spec, command.argv), client_.import}.encode();
    const std::array<std::string_view, 5> fenced{
        carrier.name, {}, step, token_command, script ? resolved : queued.words};
    return sender_.send(carrier, fenced, *place, {command});
  }
  const std::array<std::string_view, 4> argv{carrier.name, {}, token_command, script ? resolved : queued.words};
  sender_.send(carrier, argv, *place, {command});
}

// ---- CAIRN.IMPORT ----

void TransactionCommands::run_import(const Invocation& command) {
  client_.sees_one_keyspace = true;
  const Argv argv = command.argv;
  if (argv.size() > kAppliedAt && equals_ignoring_case(argv[1], "APPLY")) return apply_imported(command);
  const bool of_index = argv.size() > 3 && equals_ignoring_case(argv[1], "INDEX");
  if (!of_index && (argv.size() != 3 || !equals_ignoring_case(argv[1], "FLUSH"))) return sender_.answer_own(command);
  if (!sender_.set_barrier_or_hold(*command.spec, argv)) return;
  const auto& imports = sink_.hub().keyspaces.imports;
  const auto followed = imports.find(sender_.places().selection().keyspace);
  if (followed == imports.end() || followed->second != argv[2]) return sender_.answer_error(kOtherImport);
  constexpr std::array<std::string_view, 1> kFlush{"FLUSHDB"};
  if (!of_index) return sender_.send_everywhere(*find_command(kFlush[0]), kFlush, import_number(argv[2]));
  const Invocation change = look_up(argv.subspan(3));
  if (!change.known() || !change.has_arity() || (change.flags() & (kOfIndexes | kWrite)) != (kOfIndexes | kWrite))
    return sender_.answer_error("ERR INDEX takes only a command that changes an index");
  sender_.send_everywhere(*change.spec, change.argv);
}

void TransactionCommands::apply_imported(const Invocation& sent) {
  const Invocation command = look_up(sent.argv.subspan(kAppliedAt));
  int64_t previous = -1, offset = -1;
  if (!parse_integer(sent.argv[4], previous) || !parse_integer(sent.argv[5], offset) || previous < 0 || offset < 0)
    return sender_.answer_error("ERR an offset is no integer, or negative");
  if (!command.known() || !command.has_arity()) return sender_.answer_error("ERR unknown command, or wrong arguments");
  const CommandSpec& spec = *command.spec;
  const bool script = spec.place == CommandPlace::kScript;
  if (!script && spec.place != CommandPlace::kRange && spec.place != CommandPlace::kScatter)
    return sender_.answer_error("ERR an import applies only commands that name their keys");
  if (offset == 0 && (spec.flags & kReadOnly) == 0) return sender_.answer_error("ERR a write needs an offset");
  const std::optional<Selection> selected = find_selection(sink_, sent.argv[3]);
  if (!selected || !sink_.hub().keyspaces.imports.contains(selected->keyspace))
    return sender_.answer_error(kOtherImport);

  client_.orders_only_keys = true;  // The offsets order the writes of each slot.
  const uint16_t slot = sharding::key_slot(first_key(spec, command.argv));
  bool apart = script || reads_by_pattern(spec);
  for_each_key(spec, command.argv, [&](std::string_view key) { apart = apart || sharding::key_slot(key) != slot; });
  const bool across = apart && sender_.places().joins_ranges(selected->keyspace);
  if (apart && !across && !sender_.places().is_whole(selected->keyspace))
    return sender_.answer_error("CROSSSLOT Keys in request don't hash to the same slot");
  if (apart && !sender_.set_barrier_or_hold(*sent.spec, sent.argv)) return;

  KeyPlace place{selected->keyspace, across ? kAcrossRanges : slot, selected->database};
  if (across) sender_.choose_sole_range(place, first_key(spec, command.argv));
  QueuedCommand queued{&spec, nullptr, {}, false, *selected};
  append_words(queued.words, command.argv);
  if (script) queued.words = sender_.queued_script(queued, place, false);
  const std::string step = ImportStep{ImportStep::key_of_slot(slot), import_number(sent.argv[2]),
                                      static_cast<uint64_t>(previous), static_cast<uint64_t>(offset)}
                               .encode();
  const CommandSpec& carrier = recording_carrier(flags_for_carrier(spec, command.subcommand));
  const std::array<std::string_view, 4> argv{carrier.name, {}, step, queued.words};
  sender_.send(carrier, argv, place, {sent});
}

void TransactionCommands::send_fenced(const Invocation& command) {
  const CommandSpec& spec = *command.spec;
  if (flushes_selected(spec)) return sender_.send_everywhere(spec, command.argv, client_.import);
  const std::optional<KeyPlace> place = sender_.places().of_keys(spec, command.argv);
  if (!place) return sender_.answer_error(sender_.places().apart_error(spec, command.argv));
  if (place->slot == kAcrossRanges && !sender_.set_barrier_or_hold(spec, command.argv)) return;
  std::string words;
  append_words(words, command.argv);
  const std::string step = ImportStep{first_key(spec, command.argv), client_.import}.encode();
  const CommandSpec& carrier = recording_carrier(flags_for_carrier(spec, command.subcommand));
  const std::array<std::string_view, 4> argv{carrier.name, {}, step, words};
  sender_.send(carrier, argv, *place, {command});
}

// The bug of the zoo: each half is atomic.
void TransactionCommands::hand_over_halves(const CommandSpec& spec, Argv argv, KeyPlace place) {
  const size_t commands = argv.size() - 2, first = commands / 2;
  std::vector<uint32_t> part_of_command(commands, 1);
  std::fill_n(part_of_command.begin(), first, 0u);
  const uint64_t parent = replies_.open_scatter(part_of_command, 2, bytes_of(argv));
  sender_.hand_over(spec, argv.first(2 + first), place, parent + 1, {});
  std::vector<std::string_view> second{argv[0], {}};
  second.insert(second.end(), argv.begin() + static_cast<std::ptrdiff_t>(2 + first), argv.end());
  sender_.hand_over(spec, second, place, parent + 2, {});
}

}  // namespace cairn::server
