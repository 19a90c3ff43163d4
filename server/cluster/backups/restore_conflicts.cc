#include "server/cluster/backups/restore_conflicts.h"

#include <algorithm>

#include "server/cluster/state/directory.h"
#include "server/cluster/state/key_move.h"
#include "server/commands/databases.h"

namespace cairn::server {

std::optional<KeyspaceId> auto_created_replacement_of(const Directory& saved, KeyspaceId id, const Directory& live) {
  const KeyspaceRecord& wanted = saved.keyspace(id);
  if (wanted.number == 0 || wanted.number >= kDatabases || live.keyspace_named(wanted.name)) return std::nullopt;
  const std::string usual_name =
      "db" + std::to_string(wanted.number);  // plan_keyspace_for_database() gives these names.
  for (const auto& [other, record] : live.keyspaces()) {
    if (record.number != wanted.number) continue;
    const bool has_usual_name = record.name == usual_name || record.name.starts_with(usual_name + "-");
    if (has_usual_name && record.rules.empty() && !saved.keyspace_named(record.name)) return other;
  }
  return std::nullopt;
}

KeyspaceId keyspace_of_prefix(const Directory& live, std::string_view prefix) {
  KeyspaceId owner;
  size_t longest = 0;
  for (const auto& [id, record] : live.keyspaces()) {
    for (const PrefixRule& rule : record.rules) {
      if (!rule.active() || !prefix.starts_with(rule.prefix) || rule.prefix.size() < longest) continue;
      longest = rule.prefix.size();
      owner = id;
    }
  }
  return owner;
}

std::optional<KeyspaceId> keyspace_of_database(const Directory& live, uint64_t database) {
  if (database < (live.whole() ? kDatabases : 1U)) return KeyspaceId{};
  for (const auto& [id, record] : live.keyspaces()) {
    if (record.number == database) return id;
  }
  return std::nullopt;
}

KeyspaceId keyspace_of_key(const Directory& live, KeyspaceId selected, std::string_view key) {
  for (const auto& [id, record] : live.keyspaces()) {
    const auto takes_key = [&](const PrefixRule& rule) {
      return rule.active() && rule.from == selected && key.starts_with(rule.prefix);
    };
    if (std::ranges::any_of(record.rules, takes_key)) return keyspace_of_key(live, id, key);
  }
  return selected;
}

std::vector<LaterRule> prefix_rules_added_since_backup(const Directory& saved, KeyspaceId id, const Directory& live,
                                                       KeyspaceId target) {
  std::vector<LaterRule> later;
  for (const auto& [taker, record] : live.keyspaces()) {
    for (const PrefixRule& rule : record.rules) {
      const auto is_it = [&](const PrefixRule& old) {
        return old.prefix == rule.prefix && old.from == id && old.active();
      };
      const auto has_it = [&](const auto& old) { return std::ranges::any_of(old.second.rules, is_it); };
      if (rule.from == target && std::ranges::none_of(saved.keyspaces(), has_it))
        later.push_back({rule.prefix, record.name});
    }
  }
  return later;
}

std::optional<std::string> prefix_moved_in_since_backup(const Directory& saved, KeyspaceId id, const Directory& live,
                                                        KeyspaceId target) {
  if (saved.key_moves().switches == live.key_moves().switches) return std::nullopt;
  for (const Directory* directory : {&saved, &live}) {
    for (const auto& [taker, record] : directory->keyspaces()) {
      for (const PrefixRule& rule : record.rules) {
        if (keyspace_of_prefix(live, rule.prefix) == target && keyspace_of_prefix(saved, rule.prefix) != id)
          return rule.prefix;
      }
    }
  }
  return std::nullopt;
}

std::vector<uint64_t> databases_to_save_in_full(const BackupJob& job, std::vector<uint64_t> fenced,
                                                const Directory& directory) {
  for (const auto& [id, record] : directory.keyspaces()) {
    if (consensus::is_convergent(id) && job.has_created(record.name)) std::erase(fenced, record.number);
  }
  return fenced;
}

}  // namespace cairn::server
