// Where the keys of a command are, and the commands that choose keyspaces and databases.
#include <algorithm>
#include <array>

#include "server/commands/databases.h"
#include "server/commands/keys.h"
#include "server/resp/number.h"
#include "server/session/session.h"

namespace cairn::server {
namespace {
constexpr std::string_view kKeysApart =
    "CROSSSLOT the keys are in different keyspaces, or they are several keys of an ordered keyspace";
}  // namespace

bool has_databases(const CommandSink& sink) { return sink.whole() && sink.level() >= kOrdersLevel; }

std::optional<Selection> find_selection(CommandSink& sink, std::string_view text) {
  int64_t number = 0;
  if (!parse_integer(text, number) || number < 0 || number > INT32_MAX) return std::nullopt;
  if (number == 0 || (number < kDatabases && has_databases(sink)))
    return Selection{static_cast<uint32_t>(number), {}, static_cast<uint8_t>(number)};
  const auto& known = sink.hub().keyspaces.by_number;
  const auto found = known.find(static_cast<uint32_t>(number));
  return found == known.end() ? std::nullopt : std::optional(Selection{found->first, found->second});
}

bool Session::together(KeyPlace a, KeyPlace b) const {
  return a.keyspace == b.keyspace && (a.slot == b.slot || is_whole(a.keyspace));
}

std::optional<KeyPlace> Session::place_of_keys(const CommandSpec& spec, Argv argv) const {
  std::optional<KeyPlace> place;
  std::string_view first;
  bool one = true;
  for_each_key(spec, argv, [&](std::string_view key) {
    if (!place) {
      place = place_of(first = key);
    } else if (!hub_.keyspaces.rules.empty() || !is_whole(place->keyspace)) {
      one = one && (is_ordered(place->keyspace) ? key == first : together(*place, place_of(key)));
    }
  });
  // Where malformed arguments name no key, any range can answer the error.
  if (!place) return client_.transaction.open() ? client_.transaction.place().value_or(place_of({})) : place_of({});
  if (reads_by_pattern(spec)) {
    one = one && patterns_stay_in_keyspace(spec, argv, place->keyspace) &&
          (patterns_stay_in(spec, argv, *place) || is_whole(place->keyspace));
  }
  return one ? place : std::nullopt;
}

// The range refuses those keys of a pattern that a longer prefix takes away.
bool Session::patterns_stay_in_keyspace(const CommandSpec& spec, Argv argv, KeyspaceId keyspace) const {
  return std::ranges::all_of(pattern_heads(spec, argv),
                             [&](std::string_view head) { return place_of(head).keyspace == keyspace; });
}

void Session::refuse_apart(const CommandSpec& spec, Argv argv) {
  std::optional<KeyPlace> place = client_.transaction.place();
  bool by_slot = true;
  for_each_key(spec, argv, [&](std::string_view key) {
    if (!place) place = place_of(key);
    by_slot = by_slot && place_of(key).keyspace == place->keyspace && !is_ordered(place->keyspace);
  });
  by_slot = by_slot && (!place || patterns_stay_in_keyspace(spec, argv, place->keyspace));
  answer_error(by_slot ? kSeveralSlots : kKeysApart);
}

// True: the leader of the databases runs it, in its place among the commands of the transaction.
bool Session::concerns_databases(const CommandSpec& spec, Argv argv) {
  if (database_command(spec) == nullptr) return false;
  if (spec.session != SessionCommand::kSelect)
    return has_databases(sink_) && (is_default(selection().keyspace) || spec.session == SessionCommand::kSwapdb);
  const std::optional<Selection> next = find_selection(sink_, argv[1]);
  if (next) client_.transaction.select(*next);
  return next && is_default(next->keyspace) && has_databases(sink_);
}

void Session::execute_swap(const CommandSpec& spec, Argv argv) {
  if (!run_alone(spec, argv)) return;
  const std::array words{kSwapDatabasesCommand.name, argv[1], argv[2]};
  const uint64_t sequence = replies_.open(bytes_of(argv));
  time_reply(spec, sequence);
  hand_over(kSwapDatabasesCommand, words, {}, sequence, {&spec, nullptr, argv, nullptr});
}

}  // namespace cairn::server
