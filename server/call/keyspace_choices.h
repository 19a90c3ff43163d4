// Which keyspace the keys of a connection belong to (docs/using/keyspaces.md). Pure.
#pragma once

#include <algorithm>
#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "base/codec.h"
#include "base/key_place.h"
#include "base/types.h"
#include "server/commands/keyspaces/database_zero.h"

namespace cairn::server {

// What SELECT has chosen.
struct Selection {
  uint32_t number = 0;
  KeyspaceId keyspace = {};
  uint8_t database = 0;
};

// A database number from 1 to 15 may have no keyspace yet. This returns its placeholder keyspace id, which never
// leaves the node and which no range has.
constexpr KeyspaceId placeholder_keyspace(uint32_t number) { return {kDatabaseOfDefault | number}; }
constexpr bool is_placeholder_keyspace(KeyspaceId keyspace) { return (keyspace.value & kDatabaseOfDefault) != 0; }

// For each keyspace, the prefixes that its ranges may refuse without a key being missed (known_fences.h).
using PrefixFences = std::map<KeyspaceId, std::vector<std::string>>;
inline std::span<const std::string> known_fences_of(const PrefixFences& fences, KeyspaceId keyspace) {
  const auto found = fences.find(keyspace);
  return found != fences.end() ? found->second : std::span<const std::string>();
}

// What a node's sessions know of the cluster's keyspaces.
struct KeyspaceChoices {
  struct Rule {
    std::string prefix;
    KeyspaceId from, to;
    // False for a rule from before level 34 that the operator has not confirmed. Such a rule promised that FLUSHDB and
    // the users of `from` do not reach its keys.
    bool is_confirmed = true;
  };
  // The fields of a global index that is not ASYNC.
  struct Published {
    KeyspaceId keyspace;
    std::vector<std::string> prefixes, fields = {};
    bool unique = false;  // One of the fields is UNIQUE.
  };
  // The keys of a running key move, until the pause of its switch has ended.
  struct Moving {
    uint64_t serial = 0;
    KeyspaceId source, target;
    std::vector<std::string> prefixes;
  };
  std::optional<Moving> moving;
  bool holds_moving_keys = false;               // Commands on those keys wait. KeyMovePause decides this.
  uint64_t switches = 0;                        // How many key moves have switched.
  std::map<KeyspaceId, KeyspaceId> successors;  // For each converted keyspace, the one that has replaced it.
  std::vector<Published> published;
  // The key prefixes of each index, by its keyspace and name.
  std::map<std::pair<KeyspaceId, std::string>, std::vector<std::string>> index_prefixes;
  std::map<uint32_t, KeyspaceId> by_number;  // The keyspace of each number that SELECT takes, without `default`.
  // Maps each keyspace that a running import writes into to the id of that import.
  std::map<KeyspaceId, std::string> imports;
  std::vector<KeyspaceId> with_feed;
  std::vector<Rule> rules;  // Sorted by prefix, so a longer prefix comes after the one that it refines.
  // The rules that take no key yet, as far as this node knows. Their keys are already refused by `from`, and another
  // node may know them as active, so listings look there too.
  std::vector<Rule> pending_rules;
  std::vector<std::pair<KeyspaceId, std::string>> former_prefixes;  // See KeyspaceRecord::former_prefixes.
  bool known = true;  // False while a node that has started has not read its keyspaces yet.
  // What make_database_zero() has returned. It is never null, and commands keep it while they run.
  std::shared_ptr<const DatabaseZero> database_zero = std::make_shared<DatabaseZero>();
  // The prefixes of `rules`, `pending_rules` and `former_prefixes`, for requests that list keys. It is never null.
  std::shared_ptr<const PrefixFences> known_fences = std::make_shared<PrefixFences>();

  KeyspaceId successor_of(KeyspaceId keyspace) const {
    const auto found = successors.find(keyspace);
    return found != successors.end() ? found->second : keyspace;
  }
  bool has_given_up(KeyspaceId keyspace, std::string_view key) const {
    return !is_default(keyspace) && std::ranges::any_of(former_prefixes, [&](const auto& former) {
      return former.first == keyspace && key.starts_with(former.second);
    });
  }
  bool has_moved_prefixes() const { return !rules.empty() || !former_prefixes.empty(); }
  [[gnu::always_inline]] KeyspaceId keyspace_of(const Selection& selected, std::string_view key) const {
    return has_moved_prefixes() ? keyspace_by_rules(selected, key) : selected.keyspace;
  }
  KeyspaceId keyspace_by_rules(const Selection& selected, std::string_view key) const {
    // A command that the rules had sent to this keyspace finds its keys where database 0 has them now.
    KeyspaceId keyspace = has_given_up(selected.keyspace, key) ? KeyspaceId() : selected.keyspace;
    for (const Rule& rule : rules) {
      if (rule.from == keyspace && selected.database == 0 && key.starts_with(rule.prefix)) keyspace = rule.to;
    }
    return keyspace;
  }
  bool stays_in(KeyspaceId keyspace, std::string_view key) const { return keyspace_of({0, keyspace}, key) == keyspace; }
  // Whether the pending rule will take keys from a connection with this SELECT.
  bool concerns(const Rule& pending, const Selection& selected) const {
    return selected.database == 0 && keyspace_of(selected, pending.prefix) == pending.from;
  }
  uint32_t number_of(KeyspaceId keyspace, uint32_t if_unknown) const {
    for (const auto& [number, id] : by_number) {
      if (id == keyspace) return number;
    }
    return is_default(keyspace) ? 0 : if_unknown;
  }
  DatabaseZero make_database_zero(bool (*is_convergent)(KeyspaceId)) const {
    DatabaseZero database{.routes = {}, .switches = switches};
    for (const Rule& last : rules) {
      DatabaseZero::Route& route = database.routes.emplace_back(last.prefix);
      for (const Rule& rule : rules) {
        if (rule.from != route.keyspace || !last.prefix.starts_with(rule.prefix)) continue;
        route.keyspace = rule.to;
        route.is_confirmed = route.is_confirmed && rule.is_confirmed;
      }
      route.has_leader = !is_convergent(route.keyspace);
      route.number = number_of(route.keyspace, 0);
    }
    for (const Rule& rule : pending_rules) {
      if (!rule.is_confirmed) continue;
      database.routes.push_back({.prefix = rule.prefix,
                                 .keyspace = rule.to,
                                 .number = number_of(rule.to, 0),
                                 .has_leader = !is_convergent(rule.to),
                                 .is_pending = true});
    }
    return database;
  }
  // Returns the key prefixes that the rules send to `keyspace` for a connection with this SELECT, each preceded by its
  // length.
  std::string prefixes_of(const Selection& selected, KeyspaceId keyspace) const {
    std::string prefixes;
    for (const Rule& rule : rules) {
      if (rule.to == keyspace && keyspace_of(selected, rule.prefix) == keyspace) put_bytes(prefixes, rule.prefix);
    }
    return prefixes;
  }
};

}  // namespace cairn::server
