// The prefix rules of a cluster as an importer sees them, with keyspaces given by their numbers.
#pragma once

#include <cstdint>
#include <set>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "base/result.h"

namespace cairn::server {
struct CommandSpec;
}

namespace cairn::server::transfer {

class Target;

class PrefixRules {
 public:
  // The error is kUnsupported if the user may not list the rules.
  static Result<PrefixRules> fetch(Target& target);

  // The keyspace that stores the key for a client that has selected `database`.
  uint64_t holder_of(uint64_t database, std::string_view key) const;
  // The other keyspaces that such a client reaches.
  std::set<uint64_t> holders_behind(uint64_t database) const;
  // Refuses a command that may use keys of several keyspaces, because an import applies each write in one of them.
  Result<void> check_stays_in_one_keyspace(uint64_t database, const CommandSpec& spec,
                                           std::span<const std::string> words) const;

 private:
  struct Rule {
    std::string prefix;
    uint64_t from = 0, to = 0;
  };
  std::vector<Rule> rules_;  // A longer prefix comes after the one that it refines.
};

}  // namespace cairn::server::transfer
