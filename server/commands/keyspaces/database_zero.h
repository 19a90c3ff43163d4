// Database 0 is the keyspace `default` together with all keys that its prefix rules send elsewhere
// (docs/using/keyspaces.md#prefix-rules). Pure.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "base/types.h"

namespace cairn::server {

struct DatabaseZero {
  // Where the keys go whose longest rule has this prefix.
  struct Route {
    std::string prefix;
    KeyspaceId keyspace;
    uint32_t number = 0;  // The number that SELECT takes for `keyspace`.
    // False: one of the rules that lead here promised that FLUSHDB and the users of database 0 do not reach the keys.
    bool is_confirmed = true;
    bool has_leader = true;  // False: the keyspace is eventually consistent.
    bool is_hidden = false;  // The user who lists keys has no access to these.
    // The rule takes no key yet, as far as this node knows. But it may have become active, so listings look there too.
    bool is_pending = false;
  };
  // A longer prefix comes after the one that it refines. There are no routes below kDatabaseZeroLevel.
  std::vector<Route> routes;
  uint64_t switches = 0;             // How many key moves have switched.
  bool has_other_databases = false;  // `default` is whole, and so also holds the databases 1 to 15.

  const Route* route_of(std::string_view key) const;  // Null: no active rule takes the key.
  KeyspaceId keyspace_of(std::string_view key) const;
  // Whether a listing shows a key that it has found in `keyspace`. A keyspace may also hold keys that were written
  // under its own number, and the old rows of keys that have moved.
  bool shows(KeyspaceId keyspace, std::string_view key) const;
  // Returns the keyspaces that may hold keys which begin with `head`, in the order of their ids.
  std::vector<KeyspaceId> keyspaces_of_prefix(std::string_view head) const;
  // The same for the keys that match a glob pattern.
  std::vector<KeyspaceId> keyspaces_of_pattern(std::string_view pattern) const;
  bool stays_in_default(std::string_view pattern) const;  // No rule takes a key that matches the pattern.
  bool has_leader(KeyspaceId keyspace) const;
  // Returns a copy for a user who may use only the databases for which `allows(number)` holds.
  template <class Allows>
  DatabaseZero as_seen_by(Allows allows) const {
    DatabaseZero seen = *this;
    for (Route& route : seen.routes) route.is_hidden = !route.is_confirmed && !allows(route.number);
    return seen;
  }
};

// All keys that match the glob pattern begin with these bytes.
inline std::string_view literal_head_of(std::string_view pattern) {
  return pattern.substr(0, pattern.find_first_of("*?[\\"));
}

// Whether the keyspace orders its keys by slot and hash, as `default` does. A key has the same position in all of
// those.
bool has_positions(KeyspaceId keyspace);

inline constexpr std::string_view kKeysWithoutLeader =
    "CROSSSLOT a prefix rule puts some of the keys into an eventually consistent keyspace, which has no transactions";

}  // namespace cairn::server
