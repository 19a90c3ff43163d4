#include "server/coordination/transactions/transaction_keyspaces.h"

#include <algorithm>
#include <ranges>

#include "server/commands/fence.h"
#include "server/commands/index/catalog.h"
#include "server/commands/keys.h"
#include "server/commands/rows/feed.h"
#include "server/commands/scripting/script_call.h"
#include "server/commands/transaction.h"

namespace cairn::server {
namespace {
constexpr std::string_view kGlobalIndexApart =
    "CROSSSLOT a key under a global index cannot be written together with keys of another keyspace; nothing was "
    "changed";
constexpr std::string_view kRetentionApart =
    "CROSSSLOT a series under a retention cannot be written together with one of another keyspace; nothing was changed";

bool is_under_global_index(const KeyspaceSettings& keyspace, std::string_view key) {
  return keyspace.indexes && std::ranges::any_of(keyspace.indexes->indexes, [key](const search::Definition& index) {
           return index.scope == search::Scope::kGlobal && index.has_prefix_matching(key);
         });
}

bool is_script_following_rules(Argv argv) {
  const auto call = !argv.empty() && is_internal_script_command(argv[0]) ? ScriptCall::parse(argv) : std::nullopt;
  return call && call->follows_rules;
}

bool has_script_following_rules(const CommandCall& call) {
  if (!is_exec(*call.spec)) return is_script_following_rules(call.argv);
  std::vector<std::string_view> words;
  return std::ranges::any_of(call.argv.subspan(2), [&](std::string_view queued) {
    return read_words(queued, words) && is_script_following_rules(words);
  });
}
}  // namespace

const KeyspaceSettings& TransactionKeyspaces::of(KeyspaceId keyspace) const {
  const auto found = others_.find(keyspace);
  return found != others_.end() ? found->second : own_;
}

bool TransactionKeyspaces::has_feed() const {
  const auto has_one = [](const KeyspaceSettings& keyspace) { return !keyspace.feed.empty(); };
  return has_one(own_) || std::ranges::any_of(others_ | std::views::values, has_one);
}

uint32_t TransactionKeyspaces::event_classes_of_feeds() const {
  const auto classes_of = [](const KeyspaceSettings& keyspace) {
    return keyspace.feed.empty() ? 0 : Feed::decode(keyspace.feed).classes;
  };
  uint32_t classes = classes_of(own_);
  for (const auto& [id, keyspace] : others_) classes |= classes_of(keyspace);
  return classes;
}

// A command with keys in several keyspaces obeys the strictest of their size limits.
std::string_view TransactionKeyspaces::apply_settings(RowView& rows, const CommandSpec& spec, Argv argv) const {
  // The commands inside a script or an EXEC are judged one by one.
  const bool writes = (spec.flags & kWrite) != 0 && !is_exec(spec) && (spec.flags & kRunsScripts) == 0;
  const KeyspaceSettings* first = nullptr;
  std::string_view error;
  Retention settings = own_.retention;
  if (spec.place == CommandPlace::kHome) return {};
  for_each_key(spec, argv, [&](std::string_view key) {
    const KeyspaceSettings& home = of(keyspace_of(key));
    const Retention& wanted = home.retention;
    if (first == nullptr) {
      first = &home;
      settings = wanted;
    }
    CacheState& cache = settings.cache;
    cache.full = cache.full || wanted.cache.full;
    cache.limited = cache.limited || wanted.cache.limited;
    if (const uint64_t most = wanted.cache.evicts_above_bytes; most != 0)
      cache.evicts_above_bytes = cache.evicts_above_bytes == 0 ? most : std::min(cache.evicts_above_bytes, most);
    if (writes && (spec.flags & kTakesSamples) != 0 && wanted.ms != first->retention.ms) error = kRetentionApart;
    // Only the catalog of the own keyspace is kept up to date, and only its fence is checked by the commands.
    if (&home == &own_) return;
    if (writes && is_under_global_index(home, key)) error = kGlobalIndexApart;
    if (wanted.import != 0 && wanted.import != own_.retention.import)
      error = import_fence_error(wanted.import, {FencedWriter::Kind::kWriter});
  });
  settings.import = rows.import;
  settings.cache.took_room = rows.cache.took_room;
  rows.set_retention(settings);
  return error;
}

// Only a script can use a key outside of the keyspace that its named keys have chosen, so only scripts say from which
// database they come.
CommandScope scope_of_commands(std::span<const OwnedCommand> commands, const DatabaseZero& database) {
  const KeyspaceId keyspace = commands.front().place().keyspace;
  if (is_default(keyspace)) return CommandScope::kDatabaseZero;
  const auto runs_scripts = [](const OwnedCommand& command) { return (command.spec()->flags & kRunsScripts) != 0; };
  if (std::ranges::none_of(commands, runs_scripts)) return CommandScope::kOwnKeyspace;
  bool of_database = false, of_keyspace = false;
  std::vector<std::string_view> argv;
  for (const OwnedCommand& command : commands) {
    const CommandCall call = command.call(argv);
    if (runs_scripts(command)) {
      (has_script_following_rules(call) ? of_database : of_keyspace) = true;
      continue;
    }
    for_each_key(*call.spec, call.argv,
                 [&](std::string_view key) { of_keyspace = of_keyspace || database.keyspace_of(key) != keyspace; });
  }
  if (!of_database) return CommandScope::kOwnKeyspace;
  return of_keyspace ? CommandScope::kBoth : CommandScope::kDatabaseZero;
}

}  // namespace cairn::server
