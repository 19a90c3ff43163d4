// Decides the requests that create, change or delete keyspaces, and advances their prefix rules
// (docs/using/keyspaces.md). Pure.
#pragma once

#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "base/result.h"
#include "server/cluster/state/keyspace_record.h"

namespace cairn::server {

inline constexpr uint32_t kUsualRanges = 16;  // A hash keyspace begins with this many unless another number is named.

class Directory;
class RangeChangeOrders;
struct DirectoryChange;
struct PlannerFacts;
struct Request;

inline constexpr size_t kKeyspacesMax = 256, kPrefixRulesMax = 256, kPrefixBytesMax = 256;
inline constexpr uint32_t kNewRangesMax = 1024;

Result<void> check_keyspace_name(std::string_view name);  // Checks only the form of the name, not whether it is free.

// A choice that no cluster accepts. `field` is its name in the admin API.
struct KeyspaceMistake {
  std::string field, text;
};
// Checks the name and the sharding of a new keyspace, and the choices that depend on the sharding.
std::optional<KeyspaceMistake> check_name_and_sharding(const KeyspaceRecord& wanted);
Result<void> check_prefix_length(std::string_view prefix);  // Checks only the length.

// As plan_operator_request(), for the requests that name a keyspace.
Result<DirectoryChange> plan_keyspace_request(const Request& request, const PlannerFacts& facts);
// Changes the size limit of a keyspace, also of `default`, and nothing else (Request::Kind::kLimitKeyspace).
Result<DirectoryChange> plan_size_limit_change(const Request& request, const Directory& directory);
// Creates a keyspace for a database number that has none (Request::Kind::kCreateKeyspaceForNumber). The change is empty
// if the number has one.
Result<DirectoryChange> plan_keyspace_for_database(uint64_t number, const PlannerFacts& facts);

// Adds the deletion of a keyspace to the change, without any check.
void remove_keyspace_and_ranges(const Directory& directory, KeyspaceId keyspace, RangeChangeOrders& edits);

// The sorted key prefixes that the ranges of the keyspace have to refuse.
std::vector<std::string> fenced_prefixes_of(const Directory& directory, KeyspaceId keyspace);
std::map<KeyspaceId, std::vector<std::string>> fenced_prefixes_by_keyspace(const Directory& directory);
// Plans an update of each range that does not yet refuse exactly the key prefixes which rules send to other keyspaces,
// or whose indexes, feed or number differ from those of its keyspace.
void propagate_keyspace_rules_to_ranges(const Directory& directory, RangeChangeOrders& edits);
// Whether all ranges of the keyspace refuse exactly those key prefixes that rules send to other keyspaces, and
// have its feed and its number.
bool are_rules_applied_to_all_ranges(const Directory& directory, KeyspaceId keyspace);
// A prefix rule that waits for a search for existing keys, with the keyspace that has the rule.
std::optional<std::pair<KeyspaceId, PrefixRule>> next_prefix_rule_to_check(const Directory& directory);
// Ends the search for a prefix rule. If a key was `has_existing_key` in the old keyspace, the rule is dropped.
// Otherwise it gets its next state.
DirectoryChange advance_or_drop_prefix_rule(const Directory& directory, KeyspaceId keyspace, const PrefixRule& rule,
                                            bool has_existing_key);

}  // namespace cairn::server
