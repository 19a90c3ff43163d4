// The steps of a restore: check, make or empty keyspaces, write keys, prove them, and then libraries, users and
// indexes.
#include <fmt/format.h>
#include <fmt/ranges.h>

#include "base/text.h"
#include "server/backup/cipher.h"
#include "server/backup/job/restore_client.h"
#include "server/backup/job/restore_prefixes.h"
#include "server/backup/job/restore_proof.h"
#include "server/backup/job/restore_room.h"
#include "server/backup/job/store_outages.h"
#include "server/backup/reading.h"
#include "server/backup/restore_sink.h"
#include "server/call/internal_commands.h"
#include "server/client/retry.h"
#include "server/cluster/planner/index_grants.h"
#include "server/cluster/planner/planner_facts.h"
#include "server/cluster/state/replication_rules.h"
#include "server/cluster/wire/requests.h"
#include "server/commands/acl/user_table.h"
#include "server/commands/databases.h"
#include "server/commands/dump/rdb_value.h"
#include "server/commands/import.h"
#include "server/commands/rows/feed.h"
#include "server/commands/rows/level_message.h"
#include "server/commands/scripting/function_libraries.h"
#include "server/coordination/cut/replica_coverage.h"
#include "server/coordination/shared/system_row_store.h"
#include "server/node/node_admin.h"
#include "server/resp/messages.h"
#include "server/session/users/users.h"

namespace cairn::server::backup {
namespace {

constexpr uint64_t kGrantLookMs = 100, kGrantTries = 300;

template <class... Args>
Error restore_rejected_error(fmt::format_string<Args...> format, Args&&... args) {
  return {ErrorCode::kInvalidArgument, fmt::format(format, std::forward<Args>(args)...)};
}

// Keeps a leader that was paused from changing the system range after its job has ended. Requires: the directory is
// current.
bool is_job_step_still_pending(const NodeParts& node, const BackupJob& job) {
  return node.catalog().job_still_awaits_step(job, std::nullopt);
}
constexpr std::string_view kJobInDoubt = "TRYAGAIN this node cannot tell whether the job goes on";

// Explains why an object of the backup `id` is missing. If the store lists other backups but not this one, it was
// deleted, and waiting would not help.
Error explain_missing_backup_object(const Store& store, const std::string& id, Error not_found) {
  const Result<Listing> backups = store.objects().list("backups");
  if (!backups || backups->empty() || backups->contains(id)) return not_found;
  return restore_rejected_error(
      "backup {} was deleted from the store {} meanwhile, perhaps by the schedule of another cluster", id,
      store.name());
}

using RestoredNames = std::map<KeyspaceId, std::string>;  // Maps each restored keyspace of a backup to its new name.

std::vector<uint64_t> numbers_of_existing_keyspaces(const RestoredNames& names, const Directory& live) {
  std::vector<uint64_t> numbers;
  for (const auto& [saved, name] : names) {
    if (const auto id = live.keyspace_named(name)) numbers.push_back(live.keyspace(*id).number);
  }
  return numbers;
}

std::vector<KeyspaceGap> gaps_of_keyspaces(const RestoredNames& names, const Manifest& manifest) {
  std::vector<KeyspaceGap> gaps = manifest.cut.gaps;
  std::erase_if(gaps, [&](const KeyspaceGap& gap) { return !names.contains(gap.keyspace); });
  return gaps;
}

class Restoration {
 public:
  Restoration(BackupTask& backup_task, const Store& store, const Manifest& manifest)
      : backup_task_(backup_task),
        store_(store),
        manifest_(manifest),
        reader_(manifest, scratch_dir(backup_task.data_dir), std::bind_front(&Restoration::get_chunk, this),
                store.go_on()) {}

  Result<CatalogEdit> step() {
    CAIRN_TRY(saved_, reader_.load_cluster_metadata());
    CAIRN_TRY_VOID(choose());
    CAIRN_TRY_VOID(look());
    switch (backup_task_.job.stage) {
      case BackupJob::Stage::kOpen: return check();
      case BackupJob::Stage::kMeasure: return measure();
      case BackupJob::Stage::kAdmit: return make_keyspaces();
      case BackupJob::Stage::kEmpty: return empty_keyspaces();
      case BackupJob::Stage::kCopy: return write_keys();
      case BackupJob::Stage::kProve: return prove();
      case BackupJob::Stage::kFinish: break;
    }
    return finish();
  }

 private:
  bool is_whole_backup() const { return order_.keyspace.empty(); }
  const std::string& name_of(KeyspaceId saved) const { return names_.at(saved); }
  // All workers and the final verification use this time, so that they skip the same expired keys.
  uint64_t now_ms() const { return std::max(backup_task_.job.began_ms, manifest_.cut.wall_ms); }

  Result<std::string> get_chunk(const std::string& name) {
    return outlast_outage(backup_task_, [&]() -> Result<std::string> {
      Result<std::string> chunk = store_.get_chunk(name);
      if (chunk || chunk.error().code != ErrorCode::kNotFound) return chunk;
      if (!store_.get("backups/" + manifest_.id))
        return explain_missing_backup_object(store_, manifest_.id, chunk.error());
      // The store is reachable, but may have just recovered. Try once more before declaring the chunk missing.
      chunk = store_.get_chunk(name);
      if (chunk || chunk.error().code != ErrorCode::kNotFound) return chunk;
      store_.mark_chunk_as_corrupt(name);
      return Error{ErrorCode::kCorruption, fmt::format("chunks/{} is missing", name)};
    });
  }

  Result<void> choose() {
    for (const auto& [id, record] : saved_.keyspaces()) {
      const std::string name = is_default(id) ? "default" : record.name;
      if (id != kCursorKeyspace && (is_whole_backup() || name == order_.keyspace))
        names_[id] = order_.as.empty() ? name : order_.as;
    }
    if (names_.empty()) return restore_rejected_error("backup {} has no keyspace {}", manifest_.id, order_.keyspace);
    return {};
  }

  Result<void> look() {
    CAIRN_TRY(live_,
              backup_task_.on_loop<Directory>([](const NodeParts& node, auto done) { done(node.admin.directory()); }));
    return {};
  }

  // Returns the record for creating the keyspace. Its prefix rules are left out, and added one by one later.
  KeyspaceRecord record_for(KeyspaceId id) const {
    KeyspaceRecord record = saved_.keyspace(id);
    record.rules.clear();
    record.name = name_of(id);
    const auto number = [](const auto& keyspace) { return keyspace.second.number; };
    if (!order_.as.empty() || (!is_whole_backup() && std::ranges::count(live_.keyspaces(), record.number, number) != 0))
      record.number = 0;
    if (is_default(id) && saved_.whole()) record.sharding = Sharding::kWhole;
    return record;
  }

  // Maps the backup's database numbers to the cluster's. Requires: the keyspace exists in the cluster.
  Result<std::map<uint64_t, uint64_t>> databases_of(KeyspaceId saved) const {
    CAIRN_TRY(const KeyspaceId id, live_id(saved));
    std::map<uint64_t, uint64_t> databases{{saved_.keyspace(saved).number, live_.keyspace(id).number}};
    if (is_default(saved) && is_default(id) && saved_.whole()) {
      for (uint64_t database = 1; database < kDatabases; ++database) databases[database] = database;
    }
    return databases;
  }

  // Returns the cluster's id for a saved keyspace. Until that is created, it is the id of the keyspace that occupies
  // its place (its "stand-in").
  Result<KeyspaceId> live_id(KeyspaceId saved) const {
    const auto id = stand_in(saved).or_else([&] { return live_.keyspace_named(name_of(saved)); });
    if (!id) return restore_rejected_error("the keyspace {} was deleted meanwhile", name_of(saved));
    return *id;
  }

  // Whether the restore may remove conflicting keyspaces and keys. An older planner would refuse that while they are
  // fenced.
  bool may_remove_conflicts() const { return order_.as.empty() && backup_task_.level >= kLiveUndoLevel; }
  bool is_admitted() const { return backup_task_.job.restored.admitted; }
  uint64_t own_fence() const { return import_number(backup_task_.job.restore_write_fence().import); }
  std::optional<KeyspaceId> stand_in(KeyspaceId saved) const {
    return may_remove_conflicts() ? auto_created_replacement_of(saved_, saved, live_) : std::nullopt;
  }

  // Whether the saved keyspace will replace one that occupies its place. Without --replace, that one must hold nothing
  // that would be lost.
  Result<bool> displaces_stand_in(KeyspaceId saved) {
    const std::optional<KeyspaceId> id = stand_in(saved);
    if (!id) return false;
    const uint64_t fence = live_.import_of(*id);
    if (fence != (is_admitted() ? own_fence() : 0) || Feed::decode(live_.feed(*id)).is_on()) return false;
    if (order_.replace) return true;
    CAIRN_TRY(const std::string size, client_.send_and_await_reply(live_.keyspace(*id).number, {"DBSIZE"}));
    CAIRN_TRY_VOID(transfer::flatten_reply(size));
    return size == ":0\r\n" && live_.indexes(*id).record.indexes.empty();
  }

  // The databases of a saved `default` may be other keyspaces in this cluster. Those are never replaced.
  bool replaces(KeyspaceId live, uint64_t database) const {
    return order_.replace && (database == live_.keyspace(live).number || (is_default(live) && live_.whole()));
  }

  Result<void> check_empty(KeyspaceId saved, KeyspaceId live) {
    if (consensus::is_convergent(live) && !consensus::is_convergent(saved))
      return restore_rejected_error(
          "the keyspace {} of the cluster is eventually consistent, and that of the backup is not", name_of(saved));
    CAIRN_TRY(const auto databases, databases_of(saved));
    for (const auto& [from, database] : databases) {
      if (replaces(live, database)) continue;
      CAIRN_TRY(const std::string size, client_.send_and_await_reply(database, {"DBSIZE"}));
      CAIRN_TRY_VOID(transfer::flatten_reply(size));
      if (size == ":0\r\n") continue;
      return restore_rejected_error("the keyspace {} (database {}) has keys. {}, or restore with --keyspace and --as",
                                    name_of(saved), database, order_.replace ? "Empty it" : "Give --replace");
    }
    return {};
  }

  Result<void> check_indexes(KeyspaceId saved, KeyspaceId live) const {
    for (const IndexRecord::Index& index : saved_.indexes(saved).record.indexes) {
      const IndexRecord::Index* present = live_.indexes(live).record.find(index.definition.name);
      if (present == nullptr) continue;
      search::Definition wanted = index.definition, there = present->definition;
      // These options change no answer, and an index from below kIndexOptionsLevel has lost them.
      wanted.clear_inert_options();
      there.clear_inert_options();
      wanted.id = present->definition.id;
      wanted.folding = present->definition.folding;
      if (wanted != there)
        return restore_rejected_error("the keyspace {} has another index {}. Drop it", name_of(saved),
                                      sharding::quoted(wanted.name));
    }
    return {};
  }

  Result<void> check_existing(KeyspaceId saved, KeyspaceId live) {
    if (live == kCursorKeyspace) return restore_rejected_error("SCAN needs the keyspace {}", name_of(saved));
    if (live_.import_of(live) != 0)
      return restore_rejected_error("the keyspace {} follows an import; `cairnd import --abort` ends that",
                                    name_of(saved));
    if (order_.replace && live_.level() < kFeedGapsLevel && Feed::decode(live_.feed(live)).is_on())
      return restore_rejected_error("the keyspace {0} has a feed; `cairnd keyspace set {0} --feed off` ends that",
                                    name_of(saved));
    // Applications SELECT a keyspace by number, so the number must match. An unsharded `default` owns the low numbers
    // as databases.
    const uint32_t number = saved_.keyspace(saved).number;
    if (is_whole_backup() && live_.keyspace(live).number != number && !(live_.whole() && number < kDatabases)) {
      return restore_rejected_error("the keyspace {} has the number {}, and in the backup {}. Create it with --number",
                                    name_of(saved), live_.keyspace(live).number, number);
    }
    if (!order_.replace) CAIRN_TRY_VOID(check_indexes(saved, live));
    return check_empty(saved, live);
  }

  // Returns the prefixes whose rules the restore has still to make, each with its saved keyspace. A rule may refine a
  // shorter one, which comes first.
  std::map<std::string, KeyspaceId> missing_rules() const {
    std::map<std::string, KeyspaceId> missing;
    for (const auto& [id, name] : names_) {
      for (const PrefixRule& rule : saved_.keyspace(id).rules) {
        if (order_.as.empty() && rule.active() && !live_rule(id, rule.prefix).active()) missing[rule.prefix] = id;
      }
    }
    return missing;
  }

  // The prefix of the result is empty if the keyspace has no such rule.
  PrefixRule live_rule(KeyspaceId saved, const std::string& prefix) const {
    const auto id = live_.keyspace_named(name_of(saved));
    if (!id) return {};
    const std::vector<PrefixRule>& rules = live_.keyspace(*id).rules;
    const auto found = std::ranges::find(rules, prefix, &PrefixRule::prefix);
    return found != rules.end() ? *found : PrefixRule();
  }

  // Fails with kInUse if keys with the prefix ("strays") exist in the keyspace that owns it now. A new rule moves no
  // keys, so it would hide them.
  Result<void> check_prefix_free(const std::string& prefix, KeyspaceId saved) const {
    const KeyspaceId from = keyspace_of_prefix(live_, prefix);
    using Found = std::optional<std::string>;
    CAIRN_TRY(const Found key, backup_task_.on_loop<Found>([from, prefix](const NodeParts& node, auto done) {
      node.admin.find_key_with_prefix(from, prefix, done);
    }));
    if (!key) return {};
    return Error{ErrorCode::kInUse,
                 fmt::format("the keyspace {} holds keys with the prefix {} of {}, such as {}. {}, or restore with "
                             "--keyspace and --as",
                             is_default(from) ? "default" : live_.keyspace(from).name, sharding::quoted(prefix),
                             name_of(saved), sharding::quoted(*key),
                             may_remove_conflicts() && !order_.replace ? "Give --replace" : "Delete them")};
  }
  bool removes_strays() const { return may_remove_conflicts() && backup_task_.job.must_save_first(); }

  Result<std::vector<NodeId>> reachable_nodes() const {
    CAIRN_TRY(const auto peers, backup_task_.on_loop<std::vector<PeerView>>(
                                    [](const NodeParts& node, auto done) { done(node.admin.peers()); }));
    std::vector<NodeId> nodes;
    for (const PeerView& peer : peers) {
      if (peer.reachable) nodes.push_back(peer.record.id);
    }
    return nodes;
  }

  // The safety backup would fail without a replica too, but only after the keyspaces have been read-only for a minute.
  Result<void> check_replicas_for_safety_backup(const std::vector<uint64_t>& databases) const {
    CAIRN_TRY(const std::vector<NodeId> nodes, reachable_nodes());
    for (const auto& [id, range] : live_.ranges()) {
      if (id == kSystemRange || std::ranges::count(databases, range.number) == 0) continue;
      if (const Result<void> enough = check_replicas_for_replacement(range, nodes, live_); !enough) {
        return restore_rejected_error("nothing was replaced, because {}{}", enough.error().message,
                                      names_.size() > 1 ? ". With --keyspace you can replace the other keyspaces" : "");
      }
    }
    return {};
  }

  // A range is not written again, so its keys must outlive their leader, whatever the durability of the keyspace is. A
  // replacement must reach every replica that may take writes alone. One that missed it would apply later writes to the
  // old values, and those writes could vanish when it catches up.
  Consistency consistency_of_writes(KeyspaceId keyspace) const {
    if (!consensus::is_convergent(keyspace)) return Consistency::kQuorum;
    const bool had_keys = order_.replace && !backup_task_.job.has_created(live_.keyspace(keyspace).name);
    return had_keys && takes_minority_writes(live_, keyspace) ? Consistency::kAll : Consistency::kDefault;
  }

  Result<void> check_grant(const Request& request) const {
    const auto change = backup_task_.on_loop<DirectoryChange>(
        [request](const NodeParts& node, auto done) { done(node.admin.plan_request_without_applying(request)); });
    return change ? Result<void>() : change.error();
  }

  Result<void> check_absent(KeyspaceId saved) {
    KeyspaceRecord record = record_for(saved);
    CAIRN_TRY(const bool displaces, displaces_stand_in(saved));
    if (displaces) record.number = 0;
    const Result<void> granted = check_grant({.kind = Request::Kind::kCreateKeyspace, .text = record.encode()});
    if (granted) return {};
    return restore_rejected_error("the keyspace {} cannot be made as it was: {}. {}", record.name,
                                  granted.error().message,
                                  stand_in(saved) && !order_.replace ? "Give --replace" : "Create it yourself first");
  }

  Result<void> check_replacement_despite(const KeyspaceGap& gap) const {
    if (!order_.replace || gap.missing_ranges.empty() || !live_.keyspace_named(name_of(gap.keyspace))) return {};
    const auto is_of_keyspace = [&](const CutPart& part) { return part.range.keyspace_id == gap.keyspace; };
    if (std::ranges::none_of(chosen_parts(), is_of_keyspace)) {
      return restore_rejected_error(
          "backup {} has nothing of the keyspace {}, and would only empty it. With --keyspace you can replace the "
          "other keyspaces",
          manifest_.id, gap.name);
    }
    if (order_.allows_missing_ranges || backup_task_.level < kMissingRangesLevel) return {};
    return restore_rejected_error(
        "in backup {}, {}, so --replace would delete those keys. Choose another backup or --keyspace, or give "
        "--allow-missing-ranges",
        manifest_.id, describe_gaps(std::span(&gap, 1)));
  }

  Result<void> check_all() {
    if (saved_.level() >= kRestoreInPartsLevel && live_.level() < kRestoreInPartsLevel) {
      return restore_rejected_error(
          "{}", level_too_low("a backup that may have JSON documents and Bloom filters", kRestoreInPartsLevel));
    }
    if (saved_.level() >= kSparseStringsLevel && live_.level() < kSparseStringsLevel) {
      return restore_rejected_error(
          "{}", level_too_low("a backup that may have sparse bitmaps and packed hashes", kSparseStringsLevel));
    }
    if (!is_whole_backup() && chosen_parts().empty())
      return restore_rejected_error("backup {} has nothing of that keyspace: {}", manifest_.id,
                                    describe_gaps(gaps_of_keyspaces(names_, manifest_)));
    for (const KeyspaceGap& gap : gaps_of_keyspaces(names_, manifest_)) CAIRN_TRY_VOID(check_replacement_despite(gap));
    CAIRN_TRY_VOID(manifest_.check_chunks_present(store_));
    if (order_.replace) CAIRN_TRY_VOID(check_replicas_for_safety_backup(numbers_of_existing_keyspaces(names_, live_)));
    for (const auto& [id, name] : names_) {
      // The record of `default` is written directly and not through the planner, so check the format level here.
      if (is_default(id) && is_whole_backup() && !order_.replace && live_.keyspace() == KeyspaceRecord()) {
        if (const std::string why = check_leader_zones_setting(saved_.keyspace(), live_.level()); !why.empty())
          return restore_rejected_error("the keyspace default cannot be made as it was: {}", why);
      }
      const auto live = live_.keyspace_named(name);
      CAIRN_TRY_VOID(live ? check_existing(id, *live) : check_absent(id));
    }
    for (const auto& [prefix, id] : missing_rules()) {
      CAIRN_TRY_VOID(check_no_overlap(prefix, id));
      if (!removes_strays()) CAIRN_TRY_VOID(check_prefix_free(prefix, id));
    }
    return {};
  }

  // The planner would refuse such a rule only after the restore has made its keyspace.
  Result<void> check_no_overlap(const std::string& prefix, KeyspaceId saved) const {
    for (const auto& [id, record] : live_.keyspaces()) {
      for (const PrefixRule& rule : record.rules) {
        if (!rule.prefix.starts_with(prefix) || (rule.prefix == prefix && record.name == name_of(saved))) continue;
        return restore_rejected_error(
            "the prefix {} of {} overlaps with the prefix {} of keyspace {}. Restore with --keyspace and --as",
            sharding::quoted(prefix), name_of(saved), sharding::quoted(rule.prefix), record.name);
      }
    }
    return {};
  }

  Result<CatalogEdit> check() {
    if (backup_task_.job.attempt > BackupJob::kRestoreAttemptsMax)
      return Error{ErrorCode::kUnavailable, backup_task_.job.trouble};
    if (!is_admitted()) CAIRN_TRY_VOID(check_all());
    CAIRN_TRY(const std::vector<NodeId> nodes, reachable_nodes());
    std::vector<BackupJob::Part> parts{{kSystemRange, nodes, 0}};  // This part makes every node check its disk space.
    for (const CutPart& part : chosen_parts()) parts.push_back({part.range.id, nodes});
    return CatalogEdit([parts, id = manifest_.id](BackupCatalog& catalog) {
      if (!catalog.job) return;
      catalog.job->order.backup = id;
      catalog.job->start_measuring_parts(0, parts);
    });
  }

  std::vector<CutPart> chosen_parts() const {
    std::vector<CutPart> parts;
    std::ranges::copy_if(manifest_.cut.parts, std::back_inserter(parts), [&](const CutPart& part) {
      return part.range.id != kSystemRange && names_.contains(part.range.keyspace_id);
    });
    return parts;
  }

  // Returns the ranges that this node has still to write, and makes their size the total of its progress.
  std::vector<CutPart> begin_own_parts() {
    const std::vector<RangeId>& own = backup_task_.job.shares.at(backup_task_.share).ranges;
    std::vector<CutPart> parts = chosen_parts();
    std::erase_if(parts, [&](const CutPart& part) {
      return std::ranges::count(own, part.range.id) == 0 || backup_task_.job.has_restored(part.range.id);
    });
    backup_task_.bytes = 0;
    for (const CutPart& part : parts) backup_task_.bytes += manifest_.bytes_of_range(part.range.id);
    return parts;
  }

  RestoreLoad load() const {
    const uint64_t nodes = live_.nodes().size();
    RestoreLoad load;
    for (const CutPart& part : chosen_parts()) {
      if (backup_task_.job.has_restored(part.range.id)) continue;
      const KeyspaceId id = part.range.keyspace_id;
      const auto live = live_.keyspace_named(name_of(id));
      const uint64_t own = live ? live_.replication_factor(*live) : saved_.keyspace(id).replication_factor;
      const uint64_t copies = std::min<uint64_t>(nodes, own != 0 ? own : live_.replication_factor());
      const uint64_t bytes = manifest_.bytes_of_range(part.range.id);
      load.row_bytes += bytes / (part.convergent() ? part.holders.size() : 1) * copies / nodes;
      load.download_bytes = std::max(load.download_bytes, bytes);
    }
    for (const auto& [saved, name] : names_) {
      const auto live = live_.keyspace_named(name);
      if (!backup_task_.job.must_save_first() || !live) continue;
      for (const auto& span : live_.range_map().spans(*live)) load.replaced.push_back(span.range);
    }
    return load;
  }

  // With --replace, all saved keys are read once before anything is deleted. The safety backup would not help after a
  // corrupt chunk, because it shares the chunks of unchanged tables. Every restore reads the keys that a newer prefix
  // rule might affect.
  Result<CatalogEdit> measure() {
    const std::vector<CutPart> parts = begin_own_parts();
    CAIRN_TRY_VOID(check_free_space_for_restore(backup_task_, load()));
    if (is_admitted()) return end_of_share(backup_task_);
    for (const CutPart& part : parts) {
      const KeyspaceId id = part.range.keyspace_id;
      const auto live = live_.keyspace_named(name_of(id));
      LaterRuleCheck keys(part.range.number,
                          live ? prefix_rules_added_since_backup(saved_, id, live_, *live) : std::vector<LaterRule>());
      if (!order_.replace && !keys.has_rules()) continue;
      if (const Result<Census> read = reader_.read_range_into_sink(part, now_ms(), saved_, keys); !read)
        return with_context(read.error(), "backup " + manifest_.id);
      backup_task_.moved += manifest_.bytes_of_range(part.range.id);
    }
    return end_of_share(backup_task_);
  }

  // Repeats a request until the cluster's metadata shows its effect, because replies can be lost.
  using Ask = std::function<void(const NodeParts&, std::function<void(std::string)>)>;
  Result<void> request_until_visible(const std::string& what, const std::function<bool()>& shows, const Ask& ask) {
    for (uint64_t tries = 0; !shows(); ++tries) {
      const auto ask_in_time = [ask, job = backup_task_.job](const NodeParts& node, auto done) {
        const bool may_ask = node.shared.check_freshness_and_renew_lease() == ClusterWideValues::Currency::kCurrent &&
                             is_job_step_still_pending(node, job);
        may_ask ? ask(node, done) : done(error_reply(kJobInDoubt));
      };
      CAIRN_TRY(const std::string reply, backup_task_.on_loop<std::string>(ask_in_time));
      CAIRN_TRY_VOID(look());
      if (shows()) break;
      if ((reply.starts_with('-') && !is_passing(reply)) || tries == kGrantTries)
        return restore_rejected_error("{}: {}", what, reply.empty() ? "it does not come about" : first_line_of(reply));
      CAIRN_TRY_VOID(sleep_unless_cancelled(kGrantLookMs, store_.go_on()));
      CAIRN_TRY_VOID(look());
    }
    return {};
  }
  static Ask asking(const Request& request) {
    return [request](const NodeParts& node, auto done) {
      node.admin.submit_operator_request(request, false, std::move(done));
    };
  }

  // Returns the settings of the saved `default` that are valid for the cluster's `default`.
  KeyspaceRecord saved_default_settings() const {
    KeyspaceRecord record = saved_.keyspace();
    if (live_.whole()) {
      record.rebalancing.reset();
      record.ranges_min = 0;
    }
    return record;
  }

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
  Request rule_request(const std::string& prefix, KeyspaceId taker) const {
    KeyspaceRecord record = live_.keyspace(taker);
    record.rules = {{prefix}};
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
      const Request request = rule_request(prefix, id);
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
    for (const auto& [prefix, id] : missing_rules())
      fenced.insert(live_.keyspace(keyspace_of_prefix(live_, prefix)).number);
    if (backup_task_.level < kFencedRestoresLevel) fenced.clear();
    if (BackupJob job = backup_task_.job; job.must_save_first()) {
      job.record_created_keyspaces(created);
      CAIRN_TRY_VOID(
          check_replicas_for_safety_backup(databases_to_save_in_full(job, {fenced.begin(), fenced.end()}, live_)));
    }
    CAIRN_TRY(const config::NamedStore first, find_store(backup_task_.settings, ""));
    return CatalogEdit([fenced, created, has_stand_ins, first = first.name,
                        now_ms = backup_task_.node.clock.wall_ms()](BackupCatalog& catalog) {
      if (!catalog.job) return;
      catalog.job->record_created_keyspaces(created);
      catalog.job->fence_databases_and_begin_copy({fenced.begin(), fenced.end()});
      const std::string* flush_store = catalog.store_for_pre_flush_backup();
      if (catalog.job->must_save_first()) {
        catalog.job->pause_restore_for_safety_backup(flush_store != nullptr ? *flush_store : first, now_ms);
      } else if (has_stand_ins) {
        catalog.job->start_next_attempt({});
      }
    });
  }

  // FLUSHDB drops the indexes too. It brings the epoch of the fence to each range, as the writes do.
  Result<CatalogEdit> empty_keyspaces() {
    for (const auto& [saved, name] : names_) {
      CAIRN_TRY(const KeyspaceId live, live_id(saved));
      CAIRN_TRY(const auto databases, databases_of(saved));
      client_.set_consistency(consistency_of_writes(live));
      for (const auto& [from, database] : databases) {
        if (!replaces(live, database)) continue;
        CAIRN_TRY(const std::string reply, client_.send_and_await_reply(database, {"FLUSHDB"}));
        if (reply.starts_with('-'))
          return restore_rejected_error("the keyspace {} cannot be emptied: {}", name, first_line_of(reply));
      }
    }
    client_.set_consistency(Consistency::kQuorum);
    for (const auto& [prefix, saved] : missing_rules()) {
      const uint64_t database = live_.keyspace(keyspace_of_prefix(live_, prefix)).number;
      CAIRN_TRY_VOID(delete_keys_with_prefix(client_, database, prefix));
    }
    return CatalogEdit([](BackupCatalog& catalog) {
      if (catalog.job) catalog.job->restart_after_keyspaces_emptied();
    });
  }

  Result<CatalogEdit> write_keys() {
    for (const CutPart& part : begin_own_parts()) {
      CAIRN_TRY(Census written, write_range(part));
      backup_task_.news.add_range(part.range.id, std::move(written));
      backup_task_.moved += manifest_.bytes_of_range(part.range.id);
    }
    return end_of_share(backup_task_);
  }

  // Restores one range, and returns the key counts and digests of what it wrote, by target database.
  Result<Census> write_range(const CutPart& part) {
    CAIRN_TRY(const KeyspaceId id, live_id(part.range.keyspace_id));
    CAIRN_TRY(const auto databases, databases_of(part.range.keyspace_id));
    CAIRN_TRY(const std::string run, random_bytes(12));
    const bool convergent = consensus::is_convergent(id);
    client_.set_consistency(consistency_of_writes(id));
    RestoreSink sink(client_, databases, convergent, backup_task_.level, backup_task_.node.clock,
                     "restore-" + to_hex(run));
    Census census;
    CAIRN_TRY_VOID(sink.restore_range([&]() -> Result<void> {
      CAIRN_TRY(census, reader_.read_range_into_sink(part, now_ms(), saved_, sink));
      return {};
    }));
    return census.select_and_renumber_databases(databases);
  }

  // A failed verification ends the job at once, so that a new leader cannot finish it as successful.
  Result<CatalogEdit> prove() {
    if (const Result<void> proved = verify_restored_keys(backup_task_, now_ms()); !proved) {
      CAIRN_TRY_VOID(backup_task_.go_on());
      return finish({proved.error().message});
    }
    CAIRN_TRY_VOID(look());
    CAIRN_TRY(const std::string exceeded, describe_exceeded_size_limits(backup_task_, live_));
    return CatalogEdit([exceeded](BackupCatalog& catalog) {
      if (!catalog.job) return;
      catalog.job->unfence_and_enter_finish_stage();
      if (!exceeded.empty()) catalog.job->trouble = exceeded;  // finish() may run on another node.
    });
  }

  Result<void> make_index(KeyspaceId saved, const search::Definition& definition) {
    CAIRN_TRY(const KeyspaceId id, live_id(saved));
    const std::string what = "the index " + sharding::quoted(definition.name);
    const auto found = [&] { return live_.indexes(id).record.find(definition.name); };
    CAIRN_TRY_VOID(request_until_visible(
        what, [&] { return found() != nullptr; },
        asking({.kind = Request::Kind::kCreateIndex, .slot = id.value, .text = definition.encode()})));
    while (found() != nullptr && found()->percent < IndexRecord::kBuilt && found()->failure.empty()) {
      CAIRN_TRY_VOID(sleep_unless_cancelled(kGrantLookMs, store_.go_on()));
      CAIRN_TRY_VOID(look());
    }
    if (found() == nullptr || found()->failure.empty()) return {};
    return restore_rejected_error("{} has failed, because {}", what, found()->failure);
  }

  // The backup may hold an FT.ALTER that was still being built. If that fails, it is undone here too.
  Result<void> make_index_or_predecessor(KeyspaceId saved, const IndexRecord::Index& index, std::string& remarks) {
    Result<void> made = make_index(saved, index.definition);
    if (made || !index.predecessor) return made;
    CAIRN_TRY(const KeyspaceId id, live_id(saved));
    const auto failed_id = [&]() -> uint32_t {
      const IndexRecord::Index* present = live_.indexes(id).record.find(index.definition.name);
      return present != nullptr && !present->failure.empty() ? present->definition.id : 0;
    };
    if (failed_id() == 0) return made;
    CAIRN_TRY_VOID(request_until_visible(
        "the drop of the index " + sharding::quoted(index.definition.name), [&] { return failed_id() == 0; },
        asking({.kind = Request::Kind::kDropIndex, .slot = id.value, .serial = failed_id()})));
    remarks += "; an unfinished FT.ALTER is undone: " + made.error().message;
    return make_index(saved, *index.predecessor);
  }

  Result<void> make_alias(KeyspaceId saved, const std::string& alias, const std::string& index) {
    CAIRN_TRY(const KeyspaceId id, live_id(saved));
    const auto is_there = [&] {
      const IndexRecord::Index* holder = live_.indexes(id).record.find_by_name_or_alias(alias);
      return holder != nullptr && holder->definition.name == index;
    };
    const std::array<std::string_view, 3> words{"FT.ALIASADD", alias, index};
    return request_until_visible("the alias " + sharding::quoted(alias), is_there,
                                 asking(make_index_change_request(id, words)));
  }

  const std::string& saved_row(ClusterWideValues::Name name) const {
    return saved_.shared(static_cast<char>(name)).bytes;
  }

  // Changes a row of the system range, and retries after transient errors.
  Result<void> change_row(std::string_view what, const Ask& ask) {
    for (uint64_t tries = 0;; ++tries) {
      CAIRN_TRY(const std::string reply,
                backup_task_.on_loop<std::string>([ask](const NodeParts& node, auto done) { ask(node, done); }));
      if (reply.starts_with('+')) return {};
      if (!is_passing(reply) || reply.contains(kLoginUnconfirmed) || tries == kGrantTries)
        return restore_rejected_error("{}: {}", what, first_line_of(reply));
      CAIRN_TRY_VOID(sleep_unless_cancelled(kGrantLookMs, store_.go_on()));
    }
  }
  // The change runs when the directory is current, and its row is swapped only if nobody has changed it since.
  Ask guarded_change(ClusterWideValues::Name name, const ClusterWideValues::Change& change) const {
    return [name, change, job = backup_task_.job](const NodeParts& node, auto done) {
      const auto in_time = [&node, change, job](std::string_view present) {
        return is_job_step_still_pending(node, job) ? change(present)
                                                    : Error{ErrorCode::kInUse, std::string(kJobInDoubt)};
      };
      node.shared.change(name, in_time, [done](std::string_view reply) { done(std::string(reply)); });
    };
  }

  Result<void> load_libraries() {
    const auto add = [saved =
                          saved_row(ClusterWideValues::Name::kLibraries)](std::string_view row) -> Result<std::string> {
      FunctionLibraries libraries = FunctionLibraries::decode(row);
      const FunctionLibraries added = FunctionLibraries::decode(saved);
      for (const auto& [name, library] : added.all()) CAIRN_TRY_VOID(libraries.add(library, true));
      std::string next = libraries.encode();
      if (next.size() > FunctionLibraries::kBytesMax)
        return restore_rejected_error("ERR with those of the cluster they are too large");
      return next;
    };
    if (saved_row(ClusterWideValues::Name::kLibraries).empty()) return {};
    return change_row("the functions", guarded_change(ClusterWideValues::Name::kLibraries, add));
  }

  // Sets a cluster-wide parameter of CONFIG SET. Does nothing if `value` is empty.
  Result<void> set_parameter(const char* parameter, ClusterWideValues::Name name, std::string value) {
    const auto set = [value](std::string_view /*row*/) { return Result<std::string>(value); };
    return value.empty() ? Result<void>() : change_row(parameter, guarded_change(name, set));
  }

  // Returns the saved database numbers that mean something else in this cluster. A restored ACL rule `db=` must not
  // grant access to those.
  std::vector<uint32_t> reassigned_database_numbers() const {
    std::vector<uint32_t> numbers;
    for (const auto& [id, record] : saved_.keyspaces()) {
      if (record.number == 0) continue;
      const auto live = live_.keyspace_named(record.name);
      if (!live || live_.keyspace(*live).number != record.number) numbers.push_back(record.number);
    }
    return numbers;
  }

  Result<void> make_users() {
    const auto edit = [users = acl::UserTable::decode(saved_row(ClusterWideValues::Name::kUsers)),
                       foreign = reassigned_database_numbers()](acl::UserTable& table) {
      for (const auto& [name, saved] : users.users()) {
        acl::User user = *saved;
        for (acl::Selector& selector : user.selectors) {
          for (const uint32_t number : foreign) selector.remove_allowed_database(number);
        }
        user.born = table.find(name) != nullptr ? table.find(name)->born : table.version();
        table.put(std::move(user));
      }
      return Result<void>();
    };
    return change_row("the users", [edit, job = backup_task_.job](const NodeParts& node, auto done) {
      const auto in_time = [&node, edit, job](acl::UserTable& table) {
        return is_job_step_still_pending(node, job) ? edit(table) : Error{ErrorCode::kInUse, std::string(kJobInDoubt)};
      };
      node.admin.users().store->edit_user_table(in_time, [done](std::string_view reply) { done(std::string(reply)); });
    });
  }

  // Clients that select the old number would not find the keys, so the result says it.
  std::string changed_number_warning(KeyspaceId saved) const {
    const auto live = live_.keyspace_named(name_of(saved));
    const uint32_t number = saved_.keyspace(saved).number;
    if (!order_.as.empty() || !live || live_.keyspace(*live).number == number) return {};
    return fmt::format("; {} has the number {}, and had {}", name_of(saved), live_.keyspace(*live).number, number);
  }

  // A failure in one of these steps is reported, but does not stop the others. Indexes come last, because they take
  // longest.
  Result<CatalogEdit> finish(std::vector<std::string> flaws = {}) {
    std::vector<std::string> names;
    std::string remarks;
    const auto note = [&](const Result<void>& done) {
      if (!done) flaws.push_back(done.error().message);
      return done.has_value();
    };
    if (const std::string lacks = backup_task_.job.restored.census.describe_unreadable_keys(); !lacks.empty())
      flaws.push_back("it lacks " + lacks);
    if (const std::vector<KeyspaceGap> gaps = gaps_of_keyspaces(names_, manifest_); lacks_ranges(gaps)) {
      flaws.push_back("it " + describe_completeness(gaps));
    } else if (!gaps.empty()) {
      remarks += "; it " + describe_completeness(gaps);
    }
    if (is_whole_backup()) {
      note(load_libraries());
      using enum ClusterWideValues::Name;
      note(set_parameter("notify-keyspace-events", kEventClasses, saved_row(kEventClasses)));
      // The applications of the saved cluster expect its Redis version.
      const RedisVersion version = recorded_redis_version(saved_row(kRedisVersion));
      if (version != recorded_redis_version(live_.shared(static_cast<char>(kRedisVersion)).bytes))
        note(set_parameter("redis-version", kRedisVersion, std::string(setting_name(version))));
      if (live_.keyspace() != saved_default_settings())
        remarks += "; default keeps its choices, and the backup has others";
    }
    if (order_.users && (saved_row(ClusterWideValues::Name::kUsers).empty() || note(make_users())))
      remarks += "; and the users";
    for (const auto& [id, name] : names_) {
      names.push_back(name);
      remarks += changed_number_warning(id);
      for (const IndexRecord::Index& index : saved_.indexes(id).record.indexes) {
        if (index.failure.empty()) {
          note(make_index_or_predecessor(id, index, remarks));
          for (const std::string& alias : index.aliases) note(make_alias(id, alias, index.definition.name));
        } else {
          remarks += fmt::format("; without the index {}, which had failed", sharding::quoted(index.definition.name));
        }
      }
    }
    if (backup_task_.job.trouble.starts_with(kExceedsSizeLimit)) remarks += "; " + backup_task_.job.trouble;
    const uint64_t keys = backup_task_.job.restored.census.total_keys();
    const std::string text = fmt::format("backup {} is restored: {}, with {} key{}{}", manifest_.id,
                                         fmt::join(names, ", "), keys, keys == 1 ? "" : "s", remarks);
    if (flaws.empty()) return end_of_job(backup_task_, text);
    return end_of_job(backup_task_, restore_rejected_error("{}. But {}", text, fmt::join(flaws, "; ")));
  }

  BackupTask& backup_task_;
  const BackupOrder& order_ = backup_task_.job.order;
  const Store& store_;
  const Manifest& manifest_;
  BackupReader reader_;
  RestoreClient client_{backup_task_};
  Directory saved_, live_;
  RestoredNames names_;
};

}  // namespace

Result<CatalogEdit> run_restore_step(BackupTask& backup_task) {
  CAIRN_TRY(const Store store, outlast_outage(backup_task, [&] { return backup_task.open_store(false); }));
  const auto find_manifest = [&, &id = backup_task.job.order.backup]() -> Result<Manifest> {
    Result<Manifest> found = Manifest::read_by_id_or_latest(store, id);
    if (found || found.error().code != ErrorCode::kNotFound || !backup_task.job.restored.admitted) return found;
    return explain_missing_backup_object(store, id, found.error());
  };
  CAIRN_TRY(const Manifest manifest, outlast_outage(backup_task, find_manifest));
  return Restoration(backup_task, store, manifest).step();
}

}  // namespace cairn::server::backup
