#include "test/sim/crossing/refusals.h"

#include <algorithm>
#include <array>
#include <set>

#include "server/commands/keys.h"
#include "server/commands/scripting/keyless_commands.h"
#include "sharding/slot.h"

namespace cairn::sim::crossing {
namespace {

bool any_command(const Attempt& attempt, const auto& test) { return std::ranges::any_of(attempt.unit, test); }

bool lists_keys(const Command& command) { return server::lists_keys(command.spec()); }
bool names_database(const Command& command) {
  const std::string_view name = command.spec().name;
  return name == "SELECT" || name == "SWAPDB" || name == "MOVE" ||
         (name == "COPY" && std::ranges::contains(command.words(), "DB"));
}

// Among them are keys that spoiled arguments have made, and the patterns of SORT.
bool has_foreign_key(const Attempt& attempt) {
  return any_command(attempt, [&](const Command& command) {
    const auto foreign = [&](const std::string& key) { return !attempt.stage.is_own(key); };
    const auto pattern = [&](const std::string& word) { return word.contains('*') && foreign(word); };
    return std::ranges::any_of(command.keys(), foreign) ||
           (server::reads_by_pattern(command.spec()) && std::ranges::any_of(command.words(), pattern));
  });
}

// Any keys of one keyspace go together, unless that is convergent.
bool has_keys_apart(const Attempt& attempt) {
  const Stage& stage = attempt.stage;
  // In a transaction a shard channel counts as a key.
  const auto has_channel = [](const Command& command) { return command.spec().name == "SPUBLISH"; };
  if (attempt.atomic && !stage.has_databases() && any_command(attempt, &Command::on_all_keys)) return true;
  if (!has_foreign_key(attempt) && !(attempt.atomic && any_command(attempt, has_channel))) return false;
  return stage.convergent() || stage.by_rule() || stage.stranger_has_rule();
}

bool has_series_apart(const Attempt& attempt) {
  const Stage& stage = attempt.stage;
  return !stage.whole() && (stage.any_slots() || stage.ordered() || has_foreign_key(attempt));
}

// The table of docs/using/convergent.md.
bool is_no_merge(const Attempt& attempt) {
  static const std::set<std::string_view> merges{
      "SETEX", "PSETEX", "INCR", "INCRBY", "DECR",    "DECRBY",   "HSET",    "HMSET", "HDEL",   "HINCRBY",
      "SADD",  "SREM",   "DEL",  "UNLINK", "FLUSHDB", "FLUSHALL", "PERSIST", "MGET",  "EXISTS", "TOUCH"};
  if (!attempt.stage.convergent()) return false;
  return attempt.atomic || any_command(attempt, [](const Command& command) {
           const server::CommandSpec& spec = command.spec();
           const Words& words = command.words();
           const auto condition = [](const std::string& word) {
             return word == "NX" || word == "XX" || word == "GET" || word == "KEEPTTL" || word.starts_with("IF");
           };
           if (spec.name == "SET") return std::ranges::any_of(words, condition);
           if (spec.name.contains("EXPIRE") && spec.group == "generic" && command.writes()) return words.size() > 3;
           if (merges.contains(spec.name)) return false;
           if (spec.group == "timeseries") return true;
           return command.writes() || command.keys().size() != 1 || spec.place == server::CommandPlace::kScript ||
                  (spec.flags & server::kBlocking) != 0 || server::reads_by_pattern(spec) || command.of_node();
         });
}

// A level of the selected keyspace may not fit another one that the command concerns.
bool concerns_other_keyspace(const Attempt& attempt) {
  return has_foreign_key(attempt) || any_command(attempt, [&](const Command& command) {
           if (!attempt.atomic && command.spec().place == server::CommandPlace::kHome) return false;
           return command.spec().name == "FLUSHALL" || command.spec().name == "SWAPDB" ||
                  (attempt.stage.by_rule() && command.keys().empty());
         });
}

bool has_whole_command(const Attempt& attempt) {
  return attempt.atomic && any_command(attempt, [&](const Command& command) {
           return command.on_all_keys() && (attempt.stage.convergent() || !server::lists_keys(command.spec()));
         });
}
bool has_node_command(const Attempt& attempt) {
  return attempt.atomic && any_command(attempt, [](const Command& command) {
           return command.of_node() && !command.is("MEMORY", "USAGE");
         });
}
bool lacks_databases(const Attempt& attempt) { return !attempt.stage.has_databases(); }
bool keeps_database(const Attempt& attempt) { return attempt.stage.stranger_has_rule() || attempt.stage.indexed(); }
bool has_prefix_rule(const Attempt& attempt) {
  return attempt.stage.stranger_has_rule() || attempt.stage.by_rule() || attempt.trial.is(kMeanwhile, "prefix move") ||
         attempt.trial.is(kMeanwhile, "prefix return");
}
// The keys behind a prefix rule are deleted page by page, which no transaction can do.
bool flushes_rule_atomically(const Attempt& attempt) {
  return attempt.atomic && has_prefix_rule(attempt) && any_command(attempt, &Command::flushes);
}
// A listing reads the keyspaces behind the rules, and so may a foreign key or a pattern of SORT. A transaction across
// keyspaces knows only database 0.
bool reads_rule_beside_database(const Attempt& attempt) {
  const bool reads_rule = (has_prefix_rule(attempt) && any_command(attempt, &lists_keys)) ||
                          (attempt.stage.stranger_has_rule() && has_foreign_key(attempt));
  return attempt.atomic && reads_rule && any_command(attempt, &names_database);
}
// Only the keyspace `default` has a slot map, and the shard channels lie there.
bool is_redirected(const Attempt& attempt) {
  const Stage& stage = attempt.stage;
  const auto in_default = [&](const Command& command) {
    return stage.in_default() || command.spec().name == "SPUBLISH" || command.spec().name == "SSUBSCRIBE";
  };
  return (attempt.trial.is(kDoor, "cluster client") || attempt.trial.is(kDoor, "READONLY")) && !stage.whole() &&
         (any_command(attempt, in_default) || (stage.by_rule() && concerns_other_keyspace(attempt)));
}
bool is_convergent(const Attempt& attempt) { return attempt.stage.convergent(); }
bool is_ordered(const Attempt& attempt) { return attempt.stage.ordered(); }
bool runs_script(const Command& command) { return command.spec().place == server::CommandPlace::kScript; }
bool is_killed(const Attempt& attempt) { return attempt.kill_follows && any_command(attempt, &runs_script); }
// docs/using/scripts.md: SCRIPT LOAD reaches all nodes, and each keeps the script in its memory.
bool names_lost_script(const Attempt& attempt) {
  return attempt.script_lost && any_command(attempt, [](const Command& command) {
           return command.spec().form == server::CommandForm::kScriptBySha;
         });
}

// The table of refusals in docs/using/consistency.md, "Tokens".
bool takes_no_token(const Attempt& attempt) {
  const auto lacks_key = [](const Command& command) { return command.keys().empty() || command.of_node(); };
  return attempt.has_token && (std::ranges::all_of(attempt.unit, lacks_key) ||
                               (!attempt.atomic && any_command(attempt, &Command::may_block)));
}
bool has_token_without_leader(const Attempt& attempt) { return attempt.has_token && attempt.stage.convergent(); }
// One command in one range may write any number of rows. A transaction or script has to fit into an entry.
bool may_outgrow_entry(const Attempt& attempt) {
  const Stage& stage = attempt.stage;
  const auto has_several_keys = [](const Command& command) { return command.keys().size() > 1; };
  return stage.is_tiny("small entries") && any_command(attempt, &Command::writes) &&
         (attempt.atomic || attempt.has_token || stage.indexed_globally() ||
          (!stage.whole() && any_command(attempt, has_several_keys)));
}

struct Refusal {
  std::string_view text;  // a part of the error
  bool (*when)(const Attempt&);
};
constexpr auto kRefusals = std::to_array<Refusal>({
    {"CROSSSLOT ", &has_keys_apart},
    {"CROSSSLOT ", &reads_rule_beside_database},
    {"the series of a rule need one slot", &has_series_apart},
    {"a key of another keyspace", &has_keys_apart},
    {"database 0 cannot be swapped", &keeps_database},
    {"SWAPDB is not allowed in cluster mode", &lacks_databases},
    {"cannot be expressed as a merge", &is_no_merge},
    {"a convergent keyspace holds no time series", &is_convergent},
    {"an ordered keyspace has no rules", &is_ordered},
    {"ERR the consistenc", &concerns_other_keyspace},
    {"concerns all ranges", &has_whole_command},
    {"cannot list the selected keyspace", &has_keys_apart},
    {"cannot be part of a transaction", &has_node_command},
    {"FLUSHDB cannot be part of a transaction while a prefix rule", &flushes_rule_atomically},
    {"DB index is out of range", &lacks_databases},
    {"cannot reach another keyspace", &lacks_databases},
    {"cannot reach another keyspace", &reads_rule_beside_database},
    {"MOVED ", &is_redirected},
    {"Script killed by user", &is_killed},
    {"NOSCRIPT ", &names_lost_script},
    {"cannot have a token", &takes_no_token},
    {"CAIRN.ONCE needs a keyspace with one leader", &has_token_without_leader},
    {" rows; nothing was changed", &may_outgrow_entry},
    {" rows in one range: give its keys one {tag}", &may_outgrow_entry},
});
}  // namespace

bool is_documented_refusal(const Attempt& attempt, const Reply& reply) {
  return reply.error() && std::ranges::any_of(kRefusals, [&](const Refusal& refusal) {
           return reply.text.contains(refusal.text) && refusal.when(attempt);
         });
}

}  // namespace cairn::sim::crossing
