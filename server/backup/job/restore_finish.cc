// The last stages of a restore: it verifies the keys, and then restores indexes, libraries, users and feeds.
#include <fmt/ranges.h>
#include "server/backup/job/restoration.h"
#include "server/backup/job/restore_proof.h"
#include "server/backup/job/restore_room.h"
#include "server/client/retry.h"
#include "server/cluster/backups/restore_conflicts.h"
#include "server/cluster/planner/index_grants.h"
#include "server/cluster/state/primary_zone.h"
#include "server/commands/acl/user_table.h"
#include "server/commands/dump/load_marks.h"
#include "server/commands/index/tolerance.h"
#include "server/commands/rows/feed.h"
#include "server/commands/scripting/function_libraries.h"
#include "server/coordination/shared/system_row_store.h"
#include "server/node/node_admin.h"
#include "server/resp/messages.h"
#include "server/session/users/users.h"

namespace cairn::server::backup {
namespace {

class RestoreFinish : Restoration {
 public:
  using Restoration::Restoration;

  Result<CatalogEdit> step() {
    CAIRN_TRY_VOID(load_metadata());
    if (backup_task_.job.stage == BackupJob::Stage::kProve) return prove();
    return is_undo() ? finish_undo() : finish();
  }

 private:
  // After a failed verification the job is undone or ends at once, so that a new leader cannot finish it as successful.
  Result<CatalogEdit> prove() {
    const BackupJob& job = backup_task_.job;
    CAIRN_TRY_VOID(mark_end_of_load(backup_task_));
    // An undo puts the keys with these prefixes into other databases than they came from, so the counts would differ.
    // They would also if it has skipped a key.
    const bool can_compare = !is_undo() || (job.replacement.prefixes.empty() && job.restored.census.unreadable == 0);
    if (const Result<void> proved = can_compare ? verify_restored_keys(backup_task_, now_ms()) : Result<void>();
        !proved) {
      CAIRN_TRY_VOID(backup_task_.go_on());
      return job.restored.can_be_undone ? proved.error() : finish({proved.error().message});
    }
    CAIRN_TRY_VOID(look());
    if (job.restored.can_be_undone) CAIRN_TRY_VOID(build_indexes());
    CAIRN_TRY(const std::string exceeded, describe_exceeded_size_limits(backup_task_, live_));
    return CatalogEdit([exceeded](BackupCatalog& catalog) {
      if (!catalog.job) return;
      catalog.job->enter_finish_stage();
      if (!exceeded.empty()) catalog.job->trouble = exceeded;  // finish() may run on another node.
    });
  }

  // This takes long, so it happens while the job can still be cancelled. The last stage reports the failures.
  Result<void> build_indexes() {
    for (const auto& [id, name] : names_) {
      for (const IndexRecord::Index& index : saved_.indexes(id).record.indexes) {
        if (index.failure.empty()) (void)make_index(id, index.definition);
      }
    }
    return backup_task_.go_on();
  }

  Result<void> make_index(KeyspaceId saved, search::Definition definition) {
    CAIRN_TRY(const KeyspaceId id, live_id(saved));
    // An earlier version may have stored documents that are too large for the index.
    if (definition.scope != search::Scope::kLocal) indexing::add_tolerance(definition, indexing::kLeavesOutLarge);
    definition.inert.erase(std::string(indexing::kKeepsDuplicates));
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

  Result<void> open_partial_keyspaces() {
    if (LoadMarks::partial_keyspaces_in(live_.shared(kLoadMarksRow).bytes).empty()) return {};
    std::vector<KeyspaceId> restored;
    for (const uint64_t database : backup_task_.job.restored.targets) {
      if (const auto id = keyspace_of_database(live_, database)) restored.push_back(*id);
    }
    const auto open = [restored](std::string_view row) -> Result<std::string> {
      LoadMarks marks = LoadMarks::decode(row);
      for (const KeyspaceId id : restored) marks.open_if_reloaded(id);
      return marks.encode();
    };
    return change_row("the partial keyspaces", guarded_change(ClusterWideValues::Name{kLoadMarksRow}, open));
  }

  // One key at a time, because one that does not fit this cluster, such as a zone, must not keep out the others.
  Result<void> store_setting(const std::string& key, const std::string& value) {
    const auto set = [&directory = backup_task_.node.admin.directory(), key, value](std::string_view /*row*/) {
      Result<std::string> row = changed_settings_row(directory, {{key, value}});
      return row ? row : Error{row.error().code, "ERR " + row.error().message};
    };
    return change_row(key, guarded_change(ClusterWideValues::Name::kSettings, set));
  }

  // What this cluster has chosen stays. Otherwise a restore of its own backup would undo a switchover.
  void restore_settings(std::string& remarks) {
    std::vector<std::string> restored, kept;
    for (const auto& [key, value] : saved_.settings().values) {
      const auto live = live_.settings().values.find(key);
      if (live != live_.settings().values.end() && live->second == value) continue;
      if (live != live_.settings().values.end() || (key == kPrimaryZoneKey && !live_.keyspace().leader_zones.empty())) {
        kept.push_back(key);
      } else if (const Result<void> stored = store_setting(key, value); !stored) {
        remarks += "; not restored: " + stored.error().message;
      } else {
        restored.push_back(key);
      }
    }
    if (!restored.empty()) remarks += fmt::format("; and the settings {}", fmt::join(restored, ", "));
    if (!kept.empty()) remarks += fmt::format("; the cluster keeps its own {}", fmt::join(kept, ", "));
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

  // A keyspace that has had a feed in this cluster keeps its setting. A new feed begins with a gap entry, which tells
  // the readers of the restored stream to scan again.
  Result<void> resume_feed(KeyspaceId saved, std::string& remarks) {
    const Feed feed = Feed::decode(saved_.feed(saved));
    if (!feed.is_on() || !order_.as.empty()) return {};
    CAIRN_TRY(const KeyspaceId id, live_id(saved));
    const auto has_feed = [&] { return Feed::decode(live_.feed(id)).version != 0; };
    if (has_feed()) return {};
    if (live_.keyspace(keyspace_of_prefix(live_, feed.stream)).name != saved_.keyspace(feed.keyspace).name) {
      remarks += fmt::format("; without the feed of {}, because the keyspace of its stream is missing", name_of(saved));
      return {};
    }
    return request_until_visible(
        "the feed of " + name_of(saved), has_feed,
        asking({.kind = Request::Kind::kSetFeed, .slot = id.value, .serial = own_fence(), .text = feed.encode()}));
  }

  void make_indexes_and_aliases(KeyspaceId saved, std::vector<std::string>& flaws, std::string& remarks) {
    const auto note = [&](const Result<void>& done) {
      if (!done) flaws.push_back(done.error().message);
    };
    for (const IndexRecord::Index& index : saved_.indexes(saved).record.indexes) {
      if (index.failure.empty()) {
        note(make_index_or_predecessor(saved, index, remarks));
        for (const std::string& alias : index.aliases) note(make_alias(saved, alias, index.definition.name));
      } else {
        remarks += fmt::format("; without the index {}, which had failed", sharding::quoted(index.definition.name));
      }
    }
  }

  Result<CatalogEdit> finish_undo() {
    std::vector<std::string> flaws;
    std::string remarks;
    if (const Census& census = backup_task_.job.restored.census; census.unreadable != 0) {
      flaws.push_back(
          fmt::format("the old data lacks what backup {} could not read, or what the keyspace cannot hold now: {}{}",
                      manifest_.id, fmt::join(census.unreadable_names, ", "),
                      census.unreadable > census.unreadable_names.size() ? ", and others" : ""));
    }
    for (const auto& [id, name] : names_) make_indexes_and_aliases(id, flaws, remarks);
    return CatalogEdit([text = fmt::format("{}", fmt::join(flaws, "; ")), now_ms = backup_task_.node.clock.wall_ms()](
                           BackupCatalog& catalog) { catalog.finish_undo(text, now_ms); });
  }

  // A failure in one of these steps is reported, but does not stop the others.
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
    note(open_partial_keyspaces());
    if (is_whole_backup()) {
      note(load_libraries());
      using enum ClusterWideValues::Name;
      note(set_parameter("notify-keyspace-events", kEventClasses, saved_row(kEventClasses)));
      restore_settings(remarks);
      if (live_.keyspace() != saved_default_settings())
        remarks += "; default keeps its choices, and the backup has others";
    }
    if (order_.users && (saved_row(ClusterWideValues::Name::kUsers).empty() || note(make_users())))
      remarks += "; and the users";
    for (const auto& [id, name] : names_) {
      names.push_back(name);
      remarks += changed_number_warning(id);
      make_indexes_and_aliases(id, flaws, remarks);
      note(resume_feed(id, remarks));
    }
    if (backup_task_.job.trouble.starts_with(kExceedsSizeLimit)) remarks += "; " + backup_task_.job.trouble;
    const uint64_t keys = backup_task_.job.restored.census.total_keys();
    const std::string text = fmt::format("backup {} is restored: {}, with {} key{}{}", manifest_.id,
                                         fmt::join(names, ", "), keys, keys == 1 ? "" : "s", remarks);
    if (flaws.empty()) return end_of_job(backup_task_, text);
    return end_of_job(backup_task_, restore_rejected_error("{}. But {}", text, fmt::join(flaws, "; ")));
  }
};

}  // namespace

Result<CatalogEdit> prove_or_finish_restore(BackupTask& backup_task, const Store& store, const Manifest& manifest) {
  return RestoreFinish(backup_task, store, manifest).step();
}

}  // namespace cairn::server::backup
