// EVAL and its kin, and PUBLISH: the session turns them into the commands that travel to a leader.
#include <charconv>

#include "server/commands/key_access.h"
#include "server/commands/keys.h"
#include "server/commands/messages/publish.h"
#include "server/commands/scripting/libraries.h"
#include "server/resp/number.h"
#include "server/session/session.h"

namespace cairn::server {
namespace {

Error script_error(std::string_view text) { return {ErrorCode::kInvalidArgument, std::string(text)}; }

struct FoundProgram {
  lua::Program program;
  uint8_t flags = 0;
  bool declares_flags = true;
};

Result<FoundProgram> find_program(SessionHub& hub, const CommandSpec& spec, std::string_view word) {
  if (spec.name.starts_with("FCALL")) {
    const auto [library, function] = hub.shared->libraries().find(word);
    if (function == nullptr) return script_error("ERR Function not found");
    return FoundProgram{{library->text, library->sha, function->name}, function->flags};
  }
  CAIRN_TRY(const ScriptCache::Script* script,
            spec.name.starts_with("EVALSHA") ? hub.scripts.find(word) : hub.scripts.load(word));
  if (script == nullptr) return script_error("NOSCRIPT No matching script. Please use EVAL.");
  return FoundProgram{{script->text, script->sha, {}}, script->flags, script->text.starts_with("#!")};
}

std::string_view check_key_count(Argv argv, bool function) {
  int64_t keys = 0;
  if (!parse_integer(argv[2], keys)) return function ? "ERR Bad number of keys provided" : kNotAnInteger;
  if (keys > std::ssize(argv) - 3) return "ERR Number of keys can't be greater than number of args";
  return keys < 0 ? "ERR Number of keys can't be negative" : "";
}

}  // namespace

// `words` point into `argv`, `header` and the hub.
Result<const CommandSpec*> Session::resolve_script(const CommandSpec& spec, Argv argv, const Selection& selected,
                                                   KeyspaceId keyspace, uint8_t options, std::string& header,
                                                   std::vector<std::string_view>& words) {
  const bool function = spec.name.starts_with("FCALL"), whole = is_whole(keyspace);
  const std::string_view bad_count = check_key_count(argv, function);
  // Redis looks for a function, and at the length of a SHA-1, before it looks at the number.
  if (!bad_count.empty() && !function && (!spec.name.starts_with("EVALSHA") || argv[1].size() == 40))
    return script_error(bad_count);
  CAIRN_TRY(const FoundProgram found, find_program(hub_, spec, argv[1]));
  if (!bad_count.empty()) return script_error(bad_count);
  if ((found.flags & lua::kNoCluster) != 0 && !whole)
    return script_error("ERR Can not run script on cluster, 'no-cluster' flag is set.");
  const bool only_reads = (spec.flags & kReadOnly) != 0, no_writes = (found.flags & lua::kNoWrites) != 0;
  if (only_reads && found.declares_flags && !no_writes)
    return script_error("ERR Can not execute a script with write flag using *_ro command.");

  if (only_reads || no_writes) options |= ScriptCall::kOnlyReads;
  if (whole) options |= ScriptCall::kAnySlot;
  const bool confined = keyspace != selected.keyspace;
  if (confined) options |= ScriptCall::kConfined;
  const CommandSpec* carrier = (options & ScriptCall::kOnlyReads) != 0 ? &kScriptReadingCommand
                               : (found.flags & lua::kAllowOom) != 0   ? &kScriptDeletingCommand
                                                                       : &kScriptCommand;
  header = ScriptCall{options, found.program, confined ? hub_.keyspaces.prefixes_of(selected, keyspace) : ""}.header();
  words.reserve(argv.size() + 1);
  words = {carrier->name, header, found.program.text};
  words.insert(words.end(), argv.begin() + 2, argv.end());
  return carrier;
}

void Session::execute_script(const CommandSpec& spec, Argv argv) {
  const auto place = place_of_keys(spec, argv);
  const bool whole = place && is_whole(place->keyspace);
  const bool keyless = argv[2] == "0", unplaced = keyless && !whole && !is_ordered(selection().keyspace);
  std::string header;
  std::vector<std::string_view> words;
  const Account account{&spec, nullptr, argv, nullptr};
  const auto carrier = resolve_script(spec, argv, selection(), place ? place->keyspace : selection().keyspace,
                                      unplaced ? ScriptCall::kUnplaced : 0, header, words);
  if (!carrier) {
    if (options_.stats != nullptr) options_.stats->of(spec).failed.add();
    return answer_error(carrier.error().message);
  }
  if (!place) return refuse_apart(spec, argv);
  if (!keyless && redirected(spec, *place)) return;
  if (unplaced) {
    awaited_ = {.kind = Awaited::Kind::kScript, .place = *place, .keys = {words.begin(), words.end()}, .commands = {}};
    return hand_over_awaited(**carrier, words, *place, account);
  }
  const uint64_t sequence = replies_.open(bytes_of(words));
  time_reply(spec, sequence);
  hand_over(**carrier, words, *place, sequence, account);
}

// True: the awaited script has named the slot of its first key, and was sent there.
bool Session::send_script_on(std::string_view reply) {
  if (awaited_.kind != Awaited::Kind::kScript || !reply.starts_with(kRunsInSlot)) return false;
  Awaited script = std::exchange(awaited_, {});
  std::from_chars(reply.begin() + kRunsInSlot.size(), reply.end(), script.place.slot);
  script.place.slot %= sharding::kSlots;
  script.keys[1][0] = static_cast<char>(script.keys[1][0] & ~ScriptCall::kUnplaced);
  written_.add(script.place);
  const std::vector<std::string_view> words(script.keys.begin(), script.keys.end());
  std::string bytes;
  RespWriter at_once(bytes, client_.proto);
  if (sink_.execute(*find_queued_command(words[0]), words, script.place,
                    {client_.id, script.sequence, with_.value_or(client_.writes)}, client_.proto, at_once)) {
    deliver(script.sequence, bytes);
  }
  return true;
}

// The words of a queued script as they travel in EXEC. Where it cannot run, they answer the error in its place.
std::string Session::queued_script(const QueuedCommand& command, KeyPlace place) {
  std::vector<std::string_view> argv, words;
  (void)read_words(command.words, argv);
  std::string header, out;
  const auto carrier = resolve_script(*command.spec, argv, command.selected, place.keyspace, 0, header, words);
  if (!carrier) {
    header = ScriptCall{ScriptCall::kFailed, {}}.header();
    words = {kScriptReadingCommand.name, header, carrier.error().message, "0"};
  }
  append_words(out, words);
  return out;
}

// FCALL and FUNCTION wait until this node knows that its libraries are those of the cluster. So does SELECT, before it
// refuses a number. A node that has just started lets commands wait that depend on the prefix rules by more than one
// key.
SharedValues::Currency Session::libraries_for(const CommandSpec& spec, Argv argv) {
  const bool unknown = spec.session == SessionCommand::kSelect && argv.size() == 2 && sink_.level() >= kOrdersLevel &&
                       !find_selection(sink_, argv[1]);
  const bool one_key = spec.place == CommandPlace::kRange && spec.first_key == spec.last_key &&
                       (spec.flags & kMovableKeys) == 0 && !client_.transaction.open() && !with_;
  const bool by_rules = spec.place != CommandPlace::kConnection
                            ? !one_key
                            : spec.first_key != 0 || (spec.flags & kWrite) != 0 || spec.name == "CAIRN.CONSISTENCY";
  const bool lacks_rules = !hub_.keyspaces.known && by_rules && sink_.level() >= kOrdersLevel;
  const bool needs = unknown || lacks_rules || spec.name.starts_with("FCALL") || spec.name == "FUNCTION";
  if (!needs || spec.level > sink_.level() || !acceptable(spec, argv)) return SharedValues::Currency::kCurrent;
  return hub_.shared == nullptr ? SharedValues::Currency::kCurrent : hub_.shared->currency();  // null: it loads
}

void Session::execute_publish(const CommandSpec& spec, Argv argv) {
  Notice message = message_of(argv);
  const KeyPlace home{{}, home_slot(message)};
  if (spec.first_key != 0 && redirected(spec, home)) return;
  hub_.peers->stamp(message, client_.id);
  std::string encoded;
  message.encode(encoded);
  const std::string_view words[] = {kPublishCommand.name, encoded};
  const uint64_t sequence = replies_.open(bytes_of(words));
  time_reply(spec, sequence);
  hand_over(kPublishCommand, words, home, sequence, {&spec, nullptr, argv, nullptr});
}

}  // namespace cairn::server
