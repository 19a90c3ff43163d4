// MULTI, EXEC, DISCARD, WATCH and UNWATCH (docs/decisions/transactions.md).
#include <algorithm>
#include <list>

#include "base/plant.h"
#include "server/commands/key_access.h"
#include "server/commands/keys.h"
#include "server/resp/reply_parser.h"
#include "server/session/session.h"
#include "sharding/slot.h"

namespace cairn::server {
namespace {
constexpr std::string_view kBadReply = "ERR internal error: the reply of a transaction could not be read";
}  // namespace

void Session::execute_transaction(SessionCommand command, Argv argv) {
  switch (command) {
    case SessionCommand::kMulti:
      if (client_.transaction.open()) return answer_error("ERR MULTI calls can not be nested");
      client_.transaction.begin();
      return answer_status("OK");
    case SessionCommand::kDiscard:
      if (!client_.transaction.open()) return answer_error("ERR DISCARD without MULTI");
      client_.transaction.end();
      return answer_status("OK");
    case SessionCommand::kWatch: return execute_watch(argv);
    default: return execute_exec();
  }
}

void Session::answer_status(std::string_view text) {
  RespWriter reply(replies_.immediate(), client_.proto);
  reply.status(text);
  replies_.settle();
}

// True: the keys may be part of the transaction. False: the error was answered.
bool Session::join_transaction(const CommandSpec& spec, Argv argv, KeyPlace& place) {
  const auto keys = place_of_keys(spec, argv);
  const std::optional<KeyPlace> earlier = client_.transaction.place();
  if (!keys || !together(earlier.value_or(*keys), *keys) ||
      (earlier && is_ordered(keys->keyspace) && client_.transaction.key() != first_key(spec, argv))) {
    refuse_apart(spec, argv);
    return false;
  }
  place = *keys;
  return !redirected(spec, place);
}

void Session::queue_command(const CommandSpec& spec, const SubcommandSpec* subcommand, Argv argv) {
  const auto refuse = [&](std::string_view error) {
    client_.transaction.fail();
    answer_error(error);
  };
  if (spec.session == SessionCommand::kHello) return refuse("ERR Command not allowed inside a transaction");
  const bool of_databases = concerns_databases(spec, argv);
  if (of_databases && spec.session != SessionCommand::kSelect) {
    if (!is_default(client_.transaction.place().value_or(KeyPlace()).keyspace))
      return refuse("CROSSSLOT the transaction has keys of another keyspace");
    client_.transaction.use_place({}, {});
  } else if (spec.place == CommandPlace::kEverywhere || spec.place == CommandPlace::kWalk) {
    return refuse("ERR " + std::string(spec.name) + " concerns all ranges and cannot be part of a transaction");
  }
  // They are answered elsewhere or later, or have no reply that EXEC could give.
  const bool reply = subcommand != nullptr && spec.session == SessionCommand::kClient && subcommand->name == "REPLY";
  if (reply || (subcommand != nullptr && runs_in_range(*subcommand))) {
    return refuse("ERR " + std::string(spec.name) + " " + std::string(subcommand->name) +
                  " cannot be part of a transaction");
  }
  if (too_much(argv)) return client_.transaction.fail();
  // A script that it loads may run later in the same transaction.
  if (spec.name == "SCRIPT" && subcommand->name == "LOAD") (void)hub_.scripts.load(argv[2]);
  bool has_keys = false;
  if (spec.place != CommandPlace::kConnection) for_each_key(spec, argv, [&](std::string_view) { has_keys = true; });
  if (has_keys) {
    KeyPlace place;
    if (!join_transaction(spec, argv, place)) return client_.transaction.fail();
    client_.transaction.use_place(place, first_key(spec, argv));
  }
  client_.transaction.queue(spec, subcommand, argv, of_databases, selection());
  answer_status("QUEUED");
}

// True: the error was answered.
bool Session::too_much(Argv argv) {
  const size_t most = options_.limits.parser.command_bytes_max;
  if (client_.transaction.bytes() + bytes_of(argv) <= most) return false;
  answer_error("ERR transaction too large: the limit is " + std::to_string(most) +
               " bytes for all its commands and watched keys");
  return true;
}

// ---- WATCH ----

void Session::execute_watch(Argv argv) {
  if (client_.transaction.open()) return answer_error("ERR WATCH inside MULTI is not allowed");
  if (client_.transaction.watched().size() + argv.size() - 1 > kWatchedKeysMax ||
      client_.transaction.bytes() + bytes_of(argv) > kWatchedBytesMax) {
    return answer_error(kTooManyWatched);
  }
  KeyPlace place;
  if (too_much(argv) || !join_transaction(kWatchCommand, argv, place)) return;
  std::vector<std::string_view> words(argv.begin(), argv.end());
  words[0] = kWatchCommand.name;
  awaited_ = {.kind = Awaited::Kind::kWatch, .place = place, .keys = {argv.begin() + 1, argv.end()}, .commands = {}};
  hand_over_awaited(kWatchCommand, words, place, {find_command("WATCH"), nullptr, argv, nullptr});
}

// ---- EXEC ----

void Session::execute_exec() {
  if (!client_.transaction.open()) return answer_error("ERR EXEC without MULTI");
  const auto on_any_key = [](const QueuedCommand& command) {
    return reads_by_pattern(*command.spec) || (command.of_databases && !command.own());
  };
  if (std::ranges::any_of(client_.transaction.commands(), on_any_key) && !run_alone(*find_command("EXEC"), {})) return;
  const Transaction transaction = std::exchange(client_.transaction, {});
  if (transaction.failed()) return answer_error("EXECABORT Transaction discarded because of previous errors.");
  std::string watched;
  for (const auto& [key, mark] : transaction.watched()) {
    const std::string_view words[] = {key.first, mark};
    append_words(watched, words);
  }
  KeyPlace place = transaction.place().value_or(place_of({}));
  const auto is_script = [](const QueuedCommand& command) { return command.spec->place == CommandPlace::kScript; };
  const auto first_script = std::ranges::find_if(transaction.commands(), is_script);
  if (!transaction.place() && first_script != transaction.commands().end() && !CAIRN_PLANTED("exec-ignores-select"))
    place.keyspace = first_script->selected.keyspace;
  place.database = client_.selected.database;
  std::vector<std::string_view> argv{{}, watched};
  uint32_t flags = 0;
  std::list<std::string> scripts;
  for (const QueuedCommand& command : transaction.commands()) {
    if (!command.in_range()) continue;
    argv.push_back(is_script(command) ? scripts.emplace_back(queued_script(command, place)) : command.words);
    flags |= command.spec->flags;
  }
  if (argv.size() == 2 && watched.empty()) return answer_exec(transaction.commands());
  const CommandSpec& spec = exec_command(flags);
  const Account account{find_command("EXEC"), nullptr, {}, &transaction.commands()};
  argv[0] = spec.name;
  if (std::ranges::any_of(transaction.commands(), &QueuedCommand::own)) {
    awaited_ = {.kind = Awaited::Kind::kExec, .place = {}, .keys = {}, .commands = transaction.commands()};
    return hand_over_awaited(spec, argv, place, account);
  }
  if (CAIRN_PLANTED("multi-split-in-two") && argv.size() > 3) return hand_over_halves(spec, argv, place);
  const uint64_t sequence = replies_.open(bytes_of(argv));
  time_reply(*account.spec, sequence);
  hand_over(spec, argv, place, sequence, account);
}

// The bug of the zoo: each half is atomic.
void Session::hand_over_halves(const CommandSpec& spec, Argv argv, KeyPlace place) {
  const size_t commands = argv.size() - 2, first = commands / 2;
  std::vector<uint32_t> part_of_command(commands, 1);
  std::fill_n(part_of_command.begin(), first, 0u);
  const uint64_t parent = replies_.open_scatter(spec, part_of_command, 2, bytes_of(argv));
  hand_over(spec, argv.first(2 + first), place, parent + 1, {});
  std::vector<std::string_view> second{argv[0], {}};
  second.insert(second.end(), argv.begin() + static_cast<std::ptrdiff_t>(2 + first), argv.end());
  hand_over(spec, second, place, parent + 2, {});
}

// All commands are the connection's own.
void Session::answer_exec(const std::vector<QueuedCommand>& commands) {
  std::string& target = replies_.immediate();
  const size_t start = target.size();
  RespWriter(target, client_.proto).array(commands.size());
  for (const QueuedCommand& command : commands) answer_queued(command, target);
  answered({find_command("EXEC"), nullptr, {}, &commands}, std::string_view(target).substr(start));
  replies_.settle();
}

void Session::answer_queued(const QueuedCommand& command, std::string& target) {
  std::vector<std::string_view> words;
  (void)read_words(command.words, words);
  RespWriter reply(target, client_.proto);
  answer(*command.spec, command.subcommand, words, reply);
}

// ---- replies that the session has to see ----

// Later commands wait for the reply: awaits_replies().
void Session::hand_over_awaited(const CommandSpec& spec, Argv argv, KeyPlace place, const Account& account) {
  runs_alone_ = true;
  scans_ = false;
  written_.add(place);
  awaited_.sequence = replies_.open(bytes_of(argv));
  time_reply(*account.spec, awaited_.sequence);
  if (any_tracked()) track_reads(spec, argv, awaited_.sequence);
  std::string bytes;
  RespWriter reply(bytes, client_.proto);
  const uint64_t sequence = awaited_.sequence;
  const bool replied = sink_.execute(spec, argv, place, slot_for(spec, sequence), client_.proto, reply);
  if (replies_.is_open(sequence)) answered_later(account, sequence);
  if (replied) deliver(sequence, bytes);
}

// What the client gets for the reply that came.
std::string Session::take_awaited(std::string_view bytes) {
  const Awaited awaited = std::exchange(awaited_, {});
  ReplyHead head;
  if (bytes.empty() || bytes[0] == '-' || awaited.kind == Awaited::Kind::kScript) return std::string(bytes);
  std::string out;
  RespWriter reply(out, client_.proto);
  if (read_reply_head(bytes, head) != ReplyState::kComplete) {
    reply.error(kBadReply);
  } else if (awaited.kind == Awaited::Kind::kWatch) {
    take_marks(awaited, bytes.substr(head.bytes), reply);
  } else if (head.number < 0) {
    return std::string(bytes);  // a watched key was changed
  } else {
    merge_exec(awaited.commands, bytes.substr(head.bytes), out);
  }
  return out;
}

void Session::take_marks(const Awaited& awaited, std::string_view marks, RespWriter& reply) {
  for (const std::string& key : awaited.keys) {
    ReplyHead head;
    if (read_reply_head(marks, head) != ReplyState::kComplete) return reply.error(kBadReply);
    client_.transaction.watch(key, awaited.place.database, head.text);
    marks.remove_prefix(head.bytes);
  }
  client_.transaction.use_place(awaited.place, awaited.keys.front());
  reply.ok();
}

void Session::merge_exec(const std::vector<QueuedCommand>& commands, std::string_view replies, std::string& out) {
  RespWriter(out, client_.proto).array(commands.size());
  for (const QueuedCommand& command : commands) {
    if (!command.in_range()) {
      answer_queued(command, out);
      continue;
    }
    size_t length = 0;
    if (reply_length(replies, length) != ReplyState::kComplete) {
      out.clear();
      return RespWriter(out, client_.proto).error(kBadReply);
    }
    command.own() ? answer_queued(command, out) : void(out.append(replies.substr(0, length)));
    replies.remove_prefix(length);
  }
}

}  // namespace cairn::server
