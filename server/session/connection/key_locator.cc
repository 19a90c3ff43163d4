#include "server/session/connection/key_locator.h"

#include <algorithm>
#include <array>

#include "consensus/protocol.h"
#include "server/commands/generic/ordered_page.h"
#include "server/commands/keys.h"

namespace cairn::server {
namespace {
constexpr std::string_view kSeveralSlots = "CROSSSLOT Keys in request don't hash to the same slot";
constexpr std::string_view kSeveralKeyspaces = "CROSSSLOT the keys are in different keyspaces";
constexpr std::string_view kKeysApart =
    "CROSSSLOT the keys are in different keyspaces, or they are several keys of an ordered keyspace";

bool index_covers_key(const KeyspaceChoices::Published& index, KeyspaceId keyspace, std::string_view key) {
  const auto begins = [key](const std::string& prefix) { return key.starts_with(prefix); };
  return index.keyspace == keyspace && (index.prefixes.empty() || std::ranges::any_of(index.prefixes, begins));
}

// Returns the arguments that name the fields which the command sets, as every second one.
Argv hash_field_value_arguments(const CommandSpec& spec, Argv argv) {
  static constexpr std::array<std::string_view, 5> kPlain{"HSET", "HMSET", "HSETNX", "HINCRBY", "HINCRBYFLOAT"};
  if (std::ranges::find(kPlain, spec.name) != kPlain.end()) return argv.subspan(2);
  if (spec.name == "JSON.SET") return argv.subspan(2, 1);  // An index of JSON documents lists the path of the root.
  if (spec.name != "HSETEX") return {};
  const auto fields =
      std::find_if(argv.begin() + 2, argv.end(), [](auto word) { return equals_ignoring_case(word, "FIELDS"); });
  return argv.end() - fields > 2 ? Argv(fields + 2, argv.end()) : Argv();
}
}  // namespace

std::optional<KeyPlace> KeyLocator::common_place_of_keys(const CommandSpec& spec, Argv argv) const {
  std::optional<KeyPlace> place;
  std::string_view first;
  bool one = true, one_keyspace = true, can_join = true;
  for_each_key(spec, argv, [&](std::string_view key) {
    if (!place) {
      place = of(first = key);
    } else if (!choices_.rules.empty() || !is_whole(place->keyspace)) {
      const KeyPlace next = of(key);
      one_keyspace = one_keyspace && next.keyspace == place->keyspace;
      can_join = can_join && !consensus::is_convergent(next.keyspace);
      one = one && (is_ordered(place->keyspace) ? key == first : together(*place, next));
    }
  });
  // Where malformed arguments name no key, any range can answer the error.
  if (!place) return client_.transaction.open() ? client_.transaction.place().value_or(of({})) : of({});
  if (reads_by_pattern(spec)) {
    one_keyspace = one_keyspace && patterns_stay_in_keyspace(spec, argv, place->keyspace);
    one = one && one_keyspace && (sort_patterns_stay_in_slot(spec, argv, *place) || is_whole(place->keyspace));
  }
  if (one && !choices_.published.empty() && joins_ranges(place->keyspace) &&
      sets_global_index_field(spec, argv, place->keyspace))
    return KeyPlace(place->keyspace, kAcrossRanges);
  if (one) return place;
  if (!one_keyspace)
    return can_join && joins_keyspaces(place->keyspace, {}) ? std::optional(kAcrossKeyspaces) : std::nullopt;
  return joins_ranges(place->keyspace) ? std::optional(KeyPlace(place->keyspace, kAcrossRanges)) : std::nullopt;
}

bool KeyLocator::is_in_database_zero() const {
  return is_default(client_.selected.keyspace) && client_.selected.database == 0 &&
         !client_.transaction.uses_other_databases() && sink_.level() >= kDatabaseZeroLevel;
}

bool KeyLocator::joins_keyspaces(KeyspaceId one, KeyspaceId other) const {
  return follows_prefix_rules() && sink_.runs_across_ranges() && !consensus::is_convergent(one) &&
         !consensus::is_convergent(other);
}

// Whether the command sets a field of a global index. The leader would most likely return it to be run as a transaction
// across ranges. Starting it as one lets the writes of a pipeline run as one group.
bool KeyLocator::sets_global_index_field(const CommandSpec& spec, Argv argv, KeyspaceId keyspace) const {
  const Argv fields = hash_field_value_arguments(spec, argv);
  return !fields.empty() && std::ranges::any_of(choices_.published, [&](const KeyspaceChoices::Published& index) {
    if (!index_covers_key(index, keyspace, argv[1])) return false;
    for (size_t i = 0; i < fields.size(); i += 2) {
      if (std::ranges::find(index.fields, fields[i]) != index.fields.end()) return true;
    }
    return false;
  });
}

// These commands make documents whose fields their arguments do not show.
bool KeyLocator::may_create_unique_indexed_key(const CommandSpec& spec, Argv argv, KeyPlace place) const {
  static constexpr std::array<std::string_view, 4> kMakers{"RESTORE", "RENAME", "RENAMENX", "COPY"};
  if ((spec.flags & kWrite) == 0 || place.slot == kAcrossRanges) return false;
  if ((spec.flags & kRunsScripts) != 0) {  // A script may write keys that it does not name.
    return std::ranges::any_of(choices_.published, [&](const KeyspaceChoices::Published& index) {
      return index.unique && index.keyspace == place.keyspace;
    });
  }
  if (!is_exec(spec) && spec.group != "json" && std::ranges::find(kMakers, spec.name) == kMakers.end()) return false;
  bool found = false;
  for_each_key(spec, argv, [&](std::string_view key) {
    found = found || std::ranges::any_of(choices_.published, [&](const KeyspaceChoices::Published& index) {
              return index.unique && index_covers_key(index, place.keyspace, key);
            });
  });
  return found;
}

// The start bound selects the keyspace. If it is open, the end may name a tag of a compound keyspace.
KeyspaceId KeyLocator::keyspace_of_bounds(std::string_view start, std::string_view end) const {
  const KeyspaceId by_start = of(start).keyspace, by_end = of(end).keyspace;
  return is_open_start(start) && !is_ordered(by_start) && is_compound(by_end) ? by_end : by_start;
}

bool KeyLocator::joins_ranges(KeyspaceId keyspace) const {
  return sink_.runs_across_ranges() && !is_whole(keyspace) && !consensus::is_convergent(keyspace);
}

// A keyspace with a synchronous global index never counts, because only a transaction's coordinator can update such an
// index.
bool KeyLocator::can_run_in_single_range(KeyspaceId keyspace) const {
  return sink_.has_sole_range(keyspace) && joins_ranges(keyspace) &&
         std::ranges::count(choices_.published, keyspace, &KeyspaceChoices::Published::keyspace) == 0;
}

// A longer prefix rule may take some keys of a pattern. Without a transaction across keyspaces, the range refuses
// those.
bool KeyLocator::patterns_stay_in_keyspace(const CommandSpec& spec, Argv argv, KeyspaceId keyspace) const {
  return std::ranges::all_of(sort_pattern_prefixes(spec, argv), [&](std::string_view head) {
    return of(head).keyspace == keyspace &&
           !(joins_keyspaces(keyspace, {}) && choices_.database_zero->keyspaces_of_prefix(head).size() > 1);
  });
}

std::string_view KeyLocator::apart_error(const CommandSpec& spec, Argv argv) const {
  std::optional<KeyPlace> place = client_.transaction.place();
  bool by_slot = true, one_keyspace = true, lacks_leader = place && consensus::is_convergent(place->keyspace);
  for_each_key(spec, argv, [&](std::string_view key) {
    if (!place) place = of(key);
    one_keyspace = one_keyspace && of(key).keyspace == place->keyspace;
    lacks_leader = lacks_leader || consensus::is_convergent(of(key).keyspace);
    by_slot = by_slot && of(key).keyspace == place->keyspace && !is_ordered(place->keyspace);
  });
  by_slot = by_slot && (!place || patterns_stay_in_keyspace(spec, argv, place->keyspace));
  if (lacks_leader && !one_keyspace && follows_prefix_rules()) return kKeysWithoutLeader;
  if (place && joins_ranges(place->keyspace)) return kSeveralKeyspaces;
  return by_slot ? kSeveralSlots : kKeysApart;
}

}  // namespace cairn::server
