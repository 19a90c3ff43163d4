// Keyspaces that come, change and go, and their prefix rules (docs/using/keyspaces.md). Pure.
#pragma once

#include <optional>
#include <string>
#include <string_view>
#include <utility>

#include "base/result.h"
#include "server/cluster/planner/planner_facts.h"
#include "server/cluster/wire/requests.h"

namespace cairn::server {

inline constexpr uint32_t kUsualRanges = 16;  // A hash keyspace begins with so many unless another number is named.

class RangeEdits;

inline constexpr size_t kKeyspacesMax = 256, kPrefixRulesMax = 256, kPrefixBytesMax = 256;
inline constexpr uint32_t kNewRangesMax = 1024;

Result<void> check_keyspace_name(std::string_view name);  // its form only

// As grant(), for the requests that name a keyspace.
Result<DirectoryChange> grant_keyspace(const Request& request, const PlannerFacts& facts);
// The same for Request::Kind::kFillVacancy. The change is empty if the number has a keyspace.
Result<DirectoryChange> fill_vacancy(uint64_t number, const PlannerFacts& facts);

// Orders for the ranges whose fences are not those of the rules, or whose indexes are not those of their keyspace.
void follow_rules(const Directory& directory, RangeEdits& edits);
bool fences_stand(const Directory& directory, KeyspaceId keyspace);  // all its ranges have those of the rules
// A rule that waits for a search. First: its keyspace.
std::optional<std::pair<KeyspaceId, PrefixRule>> rule_to_check(const Directory& directory);
// `found`: the old keyspace has such a key, so the rule goes. Else it gets its next state.
DirectoryChange conclude_rule(const Directory& directory, KeyspaceId keyspace, const PrefixRule& rule, bool found);

}  // namespace cairn::server
