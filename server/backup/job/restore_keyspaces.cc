// The stage in which a restore creates keyspaces and prefix rules, and fences them.
#include "server/backup/job/restoration.h"
#include "server/backup/job/restore_prefixes.h"
#include "server/commands/rows/level.h"
#include "server/node/node_admin.h"

namespace cairn::server::backup {
namespace {

class RestoreKeyspaces : Restoration {
 public:
  using Restoration::Restoration;

  Result<CatalogEdit> step() {
    CAIRN_TRY_VOID(load_metadata());
    return make_keyspaces();
  }

 private:
  // A replaced keyspace keeps its current settings. An old size limit or retention could delete keys that are not
  // backed up yet, and may be the very mistake being undone.
  Result<void> restore_default_settings() {
    if (order_.replace || live_.keyspace() != KeyspaceRecord()) return {};
    const KeyspaceRecord record = saved_default_settings();
    return request_until_visible(
        "the keyspace default", [&] { return live_.keyspace() == record; },
        [record](const NodeParts& node, auto done) {
          node.admin.store_default_keyspace_settings(record, std::move(done));
        });
  }

  // Builds the request for a prefix rule. Once the restore has fenced the keyspace, the request must carry the fence's
  // number.
  Request rule_request(const std::string& prefix, KeyspaceId saved, KeyspaceId taker) const {
    KeyspaceRecord record = live_.keyspace(taker);
    record.rules = saved_.keyspace(saved).rules;
    std::erase_if(record.rules, [&](const PrefixRule& rule) { return rule.prefix != prefix; });
    const bool is_behind_fence = is_admitted() && live_.import_of(keyspace_of_prefix(live_, prefix)) != 0;
    return {
        .kind = Request::Kind::kChangeKeyspace, .serial = is_behind_fence ? own_fence() : 0, .text = record.encode()};
  }

  // Creates the missing prefix rules, up to the first that must wait for the fence because its keyspace is missing or
  // conflicting keys exist. Waiting rules are still checked now, so that they cannot fail after the data is deleted.
  Result<void> create_missing_prefix_rules() {
    bool waits = false;
    for (const auto& [prefix, saved] : missing_rules()) {
      CAIRN_TRY(const KeyspaceId id, live_id(saved));
      const std::string what = "the prefix " + sharding::quoted(prefix);
      const Request request = rule_request(prefix, saved, id);
      waits = waits || stand_in(saved).has_value();
      Result<void> is_free;
      bool was_asked = removes_strays();  // Otherwise the check has just looked for strays.
      const auto is_settled = [&, &wanted = prefix, taker = saved] {
        const PrefixRule rule = live_rule(taker, wanted);
        if (rule.prefix.empty() && std::exchange(was_asked, true)) is_free = check_prefix_free(wanted, taker);
        return rule.active() || (!is_free && is_free.error().code == ErrorCode::kInUse);
      };
      if (!waits) CAIRN_TRY_VOID(request_until_visible(what, is_settled, asking(request)));
      if (!waits && live_rule(saved, prefix).active()) continue;
      if (!waits && !removes_strays()) return is_free;
      waits = true;
      if (const Result<void> granted = check_grant(request); !granted) return with_context(granted.error(), what);
    }
    return {};
  }

  // A keyspace that occupies the saved one's place is replaced only after it is fenced against client writes.
  Result<void> make_keyspace(KeyspaceId saved) {
    KeyspaceRecord record = record_for(saved);
    CAIRN_TRY(const bool displaces, displaces_stand_in(saved));
    if (displaces && !is_admitted()) return {};
    if (is_admitted() && !displaces && stand_in(saved))
      return restore_rejected_error("a client has just written to database {}. Give --replace",
                                    saved_.keyspace(saved).number);
    if (displaces) record.number = saved_.keyspace(saved).number;
    const Result<void> made = request_until_visible(
        "the keyspace " + record.name, [&] { return live_.keyspace_named(record.name).has_value(); },
        asking(
            {.kind = Request::Kind::kCreateKeyspace, .serial = displaces ? own_fence() : 0, .text = record.encode()}));
    // A client may have just created a keyspace in this place, which is then replaced later.
    return !made && !is_admitted() && displaces_stand_in(saved).value_or(false) ? Result<void>() : made;
  }

  // This stage runs again after fencing, and then creates what it cannot create yet. Until then the fence also covers
  // keyspaces that may hold conflicting keys.
  Result<CatalogEdit> make_keyspaces() {
    std::vector<std::string> created;
    for (const auto& [id, name] : names_) {
      const bool existed = live_.keyspace_named(name).has_value();
      CAIRN_TRY_VOID(make_keyspace(id));
      if (order_.replace && !existed && live_.keyspace_named(name)) created.push_back(name);
    }
    if (is_whole_backup()) CAIRN_TRY_VOID(restore_default_settings());
    CAIRN_TRY_VOID(create_missing_prefix_rules());
    std::set<uint64_t> fenced;
    bool has_stand_ins = false;
    for (const auto& [id, name] : names_) {
      CAIRN_TRY(const auto databases, databases_of(id));
      for (const auto& [saved, live] : databases) fenced.insert(live);
      has_stand_ins = has_stand_ins || stand_in(id).has_value();
    }
    const std::vector<uint64_t> targets(fenced.begin(), fenced.end());
    std::vector<std::string> prefixes;
    std::vector<uint64_t> prefix_databases;
    for (const auto& [prefix, id] : missing_rules()) {
      prefixes.push_back(prefix);
      const uint64_t database = live_.keyspace(keyspace_of_prefix(live_, prefix)).number;
      if (fenced.insert(database).second) prefix_databases.push_back(database);
    }
    if (BackupJob job = backup_task_.job; job.must_save_first()) {
      job.record_created_keyspaces(created);
      CAIRN_TRY_VOID(
          check_replicas_for_safety_backup(databases_to_save_in_full(job, {fenced.begin(), fenced.end()}, live_)));
    }
    CAIRN_TRY(const config::NamedStore first, find_store(backup_task_.settings, ""));
    return CatalogEdit([fenced, created, has_stand_ins, targets, prefixes, prefix_databases, level = backup_task_.level,
                        first = first.name, now_ms = backup_task_.node.clock.wall_ms()](BackupCatalog& catalog) {
      if (!catalog.job) return;
      catalog.job->record_created_keyspaces(created);
      if (level >= kLoadsLevel) catalog.job->prepare_undo(targets, prefixes, prefix_databases);
      catalog.job->fence_databases_and_begin_copy({fenced.begin(), fenced.end()});
      const std::string* flush_store = catalog.store_for_pre_flush_backup();
      if (catalog.job->must_save_first()) {
        catalog.job->pause_restore_for_safety_backup(flush_store != nullptr ? *flush_store : first, now_ms);
      } else if (has_stand_ins) {
        catalog.job->start_next_attempt({});
      }
    });
  }
};

}  // namespace

Result<CatalogEdit> make_restored_keyspaces(BackupTask& backup_task, const Store& store, const Manifest& manifest) {
  return RestoreKeyspaces(backup_task, store, manifest).step();
}

}  // namespace cairn::server::backup
