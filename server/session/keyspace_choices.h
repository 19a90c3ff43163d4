// Which keyspace the keys of a connection belong to (docs/keyspaces.md). Pure.
#pragma once

#include <cstdint>
#include <map>
#include <string>
#include <string_view>
#include <vector>

#include "base/types.h"

namespace cairn::server {

// What SELECT has chosen.
struct Selection {
  uint32_t number = 0;
  KeyspaceId keyspace = {};
  uint8_t database = 0;
};

struct KeyspaceChoices {
  struct Rule {
    std::string prefix;
    KeyspaceId from, to;
  };
  std::map<uint32_t, KeyspaceId> by_number;  // without `default`
  std::vector<Rule> rules;                   // by prefix, so a longer one comes behind the one that it refines

  KeyspaceId keyspace_of(const Selection& selected, std::string_view key) const {
    KeyspaceId keyspace = selected.keyspace;
    for (const Rule& rule : rules) {
      if (rule.from == keyspace && selected.database == 0 && key.starts_with(rule.prefix)) keyspace = rule.to;
    }
    return keyspace;
  }
};

}  // namespace cairn::server
