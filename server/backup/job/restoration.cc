#include "server/backup/job/restoration.h"
#include "server/backup/job/restore_prefixes.h"
#include "server/backup/job/store_outages.h"
#include "server/client/retry.h"
#include "server/cluster/planner/planner_facts.h"
#include "server/cluster/state/primary_zone.h"
#include "server/cluster/zones/two_zones.h"
#include "server/commands/databases.h"
#include "server/commands/import.h"
#include "server/commands/rows/feed.h"
#include "server/coordination/cut/replica_coverage.h"
#include "server/coordination/shared/system_row_store.h"
#include "server/node/node_admin.h"
#include "server/resp/messages.h"

namespace cairn::server::backup {

bool is_job_step_still_pending(const NodeParts& node, const BackupJob& job) {
  return node.catalog().job_still_awaits_step(job, std::nullopt);
}

Error explain_missing_backup_object(const Store& store, const std::string& id, Error not_found) {
  const Result<Listing> backups = store.objects().list("backups");
  if (!backups || backups->empty() || backups->contains(id)) return not_found;
  return restore_rejected_error(
      "backup {} was deleted from the store {} meanwhile, perhaps by the schedule of another cluster", id,
      store.name());
}

std::vector<KeyspaceGap> gaps_of_keyspaces(const RestoredNames& names, const Manifest& manifest) {
  std::vector<KeyspaceGap> gaps = manifest.cut.gaps;
  std::erase_if(gaps, [&](const KeyspaceGap& gap) { return !names.contains(gap.keyspace); });
  return gaps;
}

// A replacement must reach every replica that may take writes alone. One that missed it would apply later writes to the
// old values, and those writes could vanish when it catches up.
Consistency consistency_of_restore(const BackupJob& job, const Directory& live, KeyspaceId keyspace) {
  if (!consensus::is_convergent(keyspace)) return Consistency::kQuorum;
  const bool had_keys = job.order.replace && !job.has_created(live.keyspace(keyspace).name);
  return had_keys && takes_minority_writes(live, keyspace) ? Consistency::kAll : Consistency::kDefault;
}

Restoration::Restoration(BackupTask& backup_task, const Store& store, const Manifest& manifest)
    : backup_task_(backup_task),
      store_(store),
      manifest_(manifest),
      reader_(manifest, scratch_dir(backup_task.data_dir), std::bind_front(&Restoration::get_chunk, this),
              store.go_on()) {}

Result<void> Restoration::load_metadata() {
  CAIRN_TRY(saved_, reader_.load_cluster_metadata());
  CAIRN_TRY_VOID(choose());
  return look();
}

Result<std::string> Restoration::get_chunk(const std::string& name) {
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

bool Restoration::is_written_by_undo(uint64_t database) const {
  const BackupJob& job = backup_task_.job;
  return std::ranges::count(job.restored.targets, database) +
             std::ranges::count(job.replacement.prefix_databases, database) !=
         0;
}

Result<void> Restoration::choose() {
  for (const auto& [id, record] : saved_.keyspaces()) {
    const std::string name = is_default(id) ? "default" : record.name;
    if (id != kCursorKeyspace &&
        (is_undo() ? is_written_by_undo(record.number) : is_whole_backup() || name == order_.keyspace))
      names_[id] = order_.as.empty() ? name : order_.as;
  }
  if (names_.empty()) return restore_rejected_error("backup {} has no keyspace {}", manifest_.id, order_.keyspace);
  return {};
}

Result<void> Restoration::look() {
  CAIRN_TRY(live_,
            backup_task_.on_loop<Directory>([](const NodeParts& node, auto done) { done(node.admin.directory()); }));
  return {};
}

KeyspaceRecord Restoration::record_for(KeyspaceId id) const {
  KeyspaceRecord record = saved_.keyspace(id);
  record.rules.clear();
  record.former_prefixes.clear();
  record.name = name_of(id);
  const auto number = [](const auto& keyspace) { return keyspace.second.number; };
  if (!order_.as.empty() || (!is_whole_backup() && std::ranges::count(live_.keyspaces(), record.number, number) != 0))
    record.number = 0;
  // Zones that only repeat those of the saved `default` meant the primary zone, which may be another one now.
  if (record.leader_zones == saved_.keyspace().leader_zones && !TwoZones(live_).inherited_zones().empty())
    record.leader_zones.clear();
  if (is_default(id) && saved_.whole()) record.sharding = Sharding::kWhole;
  // Without this, a keyspace that an old backup records without a policy would get the policy of a new one.
  if (record.replication.protocol != consensus::Protocol::kRaft) record.rebalancing = saved_.rebalancing(id);
  return record;
}

Result<std::map<uint64_t, uint64_t>> Restoration::databases_of(KeyspaceId saved) const {
  CAIRN_TRY(const KeyspaceId id, live_id(saved));
  std::map<uint64_t, uint64_t> databases{{saved_.keyspace(saved).number, live_.keyspace(id).number}};
  if (is_default(saved) && is_default(id) && saved_.whole()) {
    for (uint64_t database = 1; database < kDatabases; ++database) databases[database] = database;
  }
  if (is_undo()) std::erase_if(databases, [this](const auto& one) { return !is_written_by_undo(one.first); });
  return databases;
}

Result<KeyspaceId> Restoration::live_id(KeyspaceId saved) const {
  const auto id = is_undo() ? keyspace_of_database(live_, saved_.keyspace(saved).number)
                            : stand_in(saved).or_else([&] { return live_.keyspace_named(name_of(saved)); });
  if (!id) return restore_rejected_error("the keyspace {} was deleted meanwhile", name_of(saved));
  return *id;
}

uint64_t Restoration::own_fence() const { return import_number(backup_task_.job.restore_write_fence().import); }

std::optional<KeyspaceId> Restoration::stand_in(KeyspaceId saved) const {
  return may_remove_conflicts() ? auto_created_replacement_of(saved_, saved, live_) : std::nullopt;
}

Result<bool> Restoration::displaces_stand_in(KeyspaceId saved) {
  const std::optional<KeyspaceId> id = stand_in(saved);
  if (!id) return false;
  const uint64_t fence = live_.import_of(*id);
  if (fence != (is_admitted() ? own_fence() : 0) || Feed::decode(live_.feed(*id)).is_on()) return false;
  if (order_.replace) return true;
  CAIRN_TRY(const std::string size, client_.send_and_await_reply(live_.keyspace(*id).number, {"DBSIZE"}));
  CAIRN_TRY_VOID(transfer::flatten_reply(size));
  return size == ":0\r\n" && live_.indexes(*id).record.indexes.empty();
}

bool Restoration::replaces(KeyspaceId live, uint64_t database) const {
  return order_.replace && (database == live_.keyspace(live).number || (is_default(live) && live_.whole()));
}

std::map<std::string, KeyspaceId> Restoration::missing_rules() const {
  std::map<std::string, KeyspaceId> missing;
  for (const auto& [id, name] : names_) {
    for (const PrefixRule& rule : saved_.keyspace(id).rules) {
      if (order_.as.empty() && rule.active() && !live_rule(id, rule.prefix).active()) missing[rule.prefix] = id;
    }
  }
  return missing;
}

PrefixRule Restoration::live_rule(KeyspaceId saved, const std::string& prefix) const {
  const auto id = live_.keyspace_named(name_of(saved));
  if (!id) return {};
  const std::vector<PrefixRule>& rules = live_.keyspace(*id).rules;
  const auto found = std::ranges::find(rules, prefix, &PrefixRule::prefix);
  return found != rules.end() ? *found : PrefixRule();
}

Result<void> Restoration::check_prefix_free(const std::string& prefix, KeyspaceId saved) const {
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

Result<std::vector<NodeId>> Restoration::reachable_nodes() const {
  CAIRN_TRY(const auto peers, backup_task_.on_loop<std::vector<PeerView>>(
                                  [](const NodeParts& node, auto done) { done(node.admin.peers()); }));
  std::vector<NodeId> nodes;
  for (const PeerView& peer : peers) {
    if (peer.reachable) nodes.push_back(peer.record.id);
  }
  return nodes;
}

Result<void> Restoration::check_replicas_for_safety_backup(const std::vector<uint64_t>& databases) const {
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

Result<void> Restoration::check_grant(const Request& request) const {
  const auto change = backup_task_.on_loop<DirectoryChange>(
      [request](const NodeParts& node, auto done) { done(node.admin.plan_request_without_applying(request)); });
  return change ? Result<void>() : change.error();
}

std::vector<CutPart> Restoration::chosen_parts() const {
  std::vector<CutPart> parts;
  std::ranges::copy_if(manifest_.cut.parts, std::back_inserter(parts), [&](const CutPart& part) {
    return part.range.id != kSystemRange && names_.contains(part.range.keyspace_id);
  });
  return parts;
}

std::vector<CutPart> Restoration::begin_own_parts() {
  const std::vector<RangeId>& own = backup_task_.job.shares.at(backup_task_.share).ranges;
  std::vector<CutPart> parts = chosen_parts();
  std::erase_if(parts, [&](const CutPart& part) {
    return std::ranges::count(own, part.range.id) == 0 || backup_task_.job.has_restored(part.range.id);
  });
  backup_task_.bytes = 0;
  for (const CutPart& part : parts) backup_task_.bytes += manifest_.bytes_of_range(part.range.id);
  return parts;
}

Result<void> Restoration::request_until_visible(const std::string& what, const std::function<bool()>& shows,
                                                const Ask& ask) {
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

Restoration::Ask Restoration::asking(const Request& request) {
  return [request](const NodeParts& node, auto done) {
    node.admin.submit_operator_request(request, false, std::move(done));
  };
}

KeyspaceRecord Restoration::saved_default_settings() const {
  KeyspaceRecord record = saved_.keyspace();
  if (!stored_primary_zones(live_).empty()) record.leader_zones.clear();
  if (live_.whole()) {
    record.rebalancing.reset();
    record.ranges_min = 0;
  }
  return record;
}

}  // namespace cairn::server::backup
