#include "server/cluster/planner/prefix_handover.h"

#include <fmt/format.h>

#include <algorithm>

#include "server/cluster/backups/restore_conflicts.h"
#include "server/cluster/planner/feed_grants.h"
#include "server/cluster/planner/index_grants.h"
#include "server/cluster/planner/keyspace_grants.h"
#include "server/cluster/state/directory.h"

namespace cairn::server {
namespace {

template <class... Args>
Error handover_refusal(fmt::format_string<Args...> format, Args&&... args) {
  return {ErrorCode::kInvalidArgument, fmt::format(format, std::forward<Args>(args)...)};
}

std::string name_in_handover(const Directory& directory, KeyspaceId keyspace) {
  return is_default(keyspace) ? "default" : directory.keyspace(keyspace).name;
}

// A range refuses all keys with a fenced prefix, and cannot make an exception for a longer one.
Result<void> check_target_can_serve(const Directory& directory, const std::string& prefix, KeyspaceId target) {
  for (const std::string& fenced : fenced_prefixes_of(directory, target)) {
    if (!prefix.starts_with(fenced) || prefix == fenced) continue;
    return handover_refusal("keyspace {} has given away all keys with the prefix {}; move that prefix back first",
                            name_in_handover(directory, target), sharding::quoted(fenced));
  }
  for (const PrefixRule& rule : directory.keyspace(target).rules) {
    if (!rule.prefix.starts_with(prefix)) continue;
    return handover_refusal("keyspace {} has the longer prefix {}; move that one out first",
                            name_in_handover(directory, target), sharding::quoted(rule.prefix));
  }
  return {};
}

// Users of database 0 and its FLUSHDB would otherwise reach the keys without the operator's consent.
Result<void> check_rule_is_confirmed(const KeyspaceRecord& source, const std::string& prefix) {
  const auto rule = std::ranges::find(source.rules, prefix, &PrefixRule::prefix);
  if (rule == source.rules.end() || rule->is_confirmed) return {};
  return handover_refusal("the rule is from an earlier release; run `cairnd keyspace confirm-prefixes {}` first",
                          source.name);
}

Result<void> check_handover_of(const Directory& directory, const std::string& prefix, KeyspaceId source,
                               KeyspaceId target) {
  CAIRN_TRY_VOID(check_rule_is_confirmed(directory.keyspace(source), prefix));
  CAIRN_TRY_VOID(check_target_can_serve(directory, prefix, target));
  for (const KeyspaceId keyspace : {source, target}) {
    if (const search::Definition* index = index_conflicting_with_prefix(directory, keyspace, prefix)) {
      return handover_refusal(
          "the index {} of keyspace {} covers the prefix {}. Drop it with FT.DROPINDEX, and create it again afterwards",
          sharding::quoted(index->name), name_in_handover(directory, keyspace), sharding::quoted(prefix));
    }
  }
  const std::string why = check_feeds_allow_prefix_rule(directory, source, prefix);
  return why.empty() ? Result<void>() : handover_refusal("{}", why);
}

Result<void> check_number_of_rules(const Directory& directory, std::span<const std::string> prefixes,
                                   KeyspaceId source) {
  const KeyspaceRecord& giver = directory.keyspace(source);
  size_t rules = 0;
  for (const std::string& prefix : prefixes)
    rules += std::ranges::contains(giver.rules, prefix, &PrefixRule::prefix) ? 0 : 1;
  for (const auto& [id, record] : directory.keyspaces()) rules += record.rules.size();
  if (rules > kPrefixRulesMax) return handover_refusal("a cluster has at most {} prefix rules", kPrefixRulesMax);
  if (giver.former_prefixes.size() + prefixes.size() > kPrefixRulesMax)
    return handover_refusal("a keyspace can give up at most {} prefix rules", kPrefixRulesMax);
  return {};
}

}  // namespace

Result<KeyspaceId> source_of_handover(const Directory& directory, std::span<const std::string> prefixes,
                                      KeyspaceId target) {
  if (prefixes.empty()) return handover_refusal("name the keys that shall move, with at least one prefix");
  if (target == kCursorKeyspace) return handover_refusal("the keyspace cursors holds no keys of clients");
  const KeyspaceId source = keyspace_of_prefix(directory, prefixes.front());
  for (size_t i = 0; i < prefixes.size(); ++i) {
    CAIRN_TRY_VOID(check_prefix_length(prefixes[i]));
    if (i > 0 && prefixes[i].starts_with(prefixes[i - 1]))
      return handover_refusal("the prefix {} is named twice", sharding::quoted(prefixes[i - 1]));
    if (keyspace_of_prefix(directory, prefixes[i]) != source)
      return handover_refusal("the prefixes belong to different keyspaces; move those of each in a job of its own");
  }
  if (source == target) {
    return handover_refusal("the keys with the prefix {} are in keyspace {} already",
                            sharding::quoted(prefixes.front()), name_in_handover(directory, target));
  }
  for (const KeyspaceId keyspace : {source, target}) {
    if (!consensus::is_convergent(keyspace)) continue;
    return handover_refusal(
        "keyspace {} has no leader, so its writes cannot be paused. Copy the keys with `cairnd export` and `cairnd "
        "import`",
        name_in_handover(directory, keyspace));
  }
  for (const std::string& prefix : prefixes) CAIRN_TRY_VOID(check_handover_of(directory, prefix, source, target));
  CAIRN_TRY_VOID(check_number_of_rules(directory, prefixes, source));
  return source;
}

std::map<KeyspaceId, KeyspaceRecord> keyspaces_after_handover(const Directory& directory,
                                                              std::span<const std::string> prefixes, KeyspaceId source,
                                                              KeyspaceId target) {
  std::map<KeyspaceId, KeyspaceRecord> all = directory.keyspaces();
  KeyspaceRecord &giver = all[source], &taker = all[target];
  for (const std::string& prefix : prefixes) {
    PrefixRule moved{prefix, source, PrefixRule::State::kActive, true};
    if (const auto rule = std::ranges::find(giver.rules, prefix, &PrefixRule::prefix); rule != giver.rules.end()) {
      moved = *rule;
      giver.rules.erase(rule);
      giver.former_prefixes.push_back(prefix);
    }
    for (auto& [id, record] : all) {
      for (PrefixRule& inner : record.rules) {
        if (inner.from == source && inner.prefix.starts_with(prefix)) inner.from = target;
      }
    }
    if (moved.from != target) taker.rules.push_back(moved);
    std::erase_if(taker.former_prefixes, [&](const std::string& former) { return former.starts_with(prefix); });
  }
  std::erase_if(all, [&](const auto& one) { return one.second == directory.keyspace(one.first); });
  return all;
}

}  // namespace cairn::server
