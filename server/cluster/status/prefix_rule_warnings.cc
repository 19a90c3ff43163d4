#include "server/cluster/status/prefix_rule_warnings.h"

#include <fmt/format.h>

#include <algorithm>

#include "server/cluster/state/directory.h"
#include "server/commands/databases.h"

namespace cairn::server {

std::vector<HealthMessage> prefix_rule_warnings(const Directory& directory) {
  std::vector<HealthMessage> warnings;
  // Below this level the remedies are refused, and a rolling upgrade may be waiting for a status without warnings.
  if (directory.level() < kRuleUpkeepLevel) return warnings;
  for (const auto& [id, record] : directory.keyspaces()) {
    if (record.rules.empty()) continue;
    if (const auto old = std::ranges::find(record.rules, false, &PrefixRule::is_confirmed); old != record.rules.end()) {
      const std::string source = is_default(old->from) ? "default" : directory.keyspace(old->from).name;
      warnings.push_back(
          {"prefix_unconfirmed", false,
           fmt::format(
               "the prefix rule {} of keyspace {} is from an earlier version, so FLUSHDB in keyspace {} is refused",
               sharding::quoted(old->prefix), record.name, source),
           fmt::format("`cairnd keyspace confirm-prefixes {}` says what changes, and confirms the rule.",
                       record.name)});
    }
    if (record.number < kDatabases) {
      warnings.push_back(
          {"prefix_keyspace_number", false,
           fmt::format("keyspace {} has the keys with the prefix {}, and is also database {}, which another "
                       "application may select, fill or flush",
                       record.name, sharding::quoted(record.rules.front().prefix), record.number),
           fmt::format("`cairnd keyspace renumber {}` gives it a number from {} upward.", record.name, kDatabases)});
    }
  }
  return warnings;
}

}  // namespace cairn::server
