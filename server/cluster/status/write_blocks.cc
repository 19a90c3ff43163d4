#include "server/cluster/status/write_blocks.h"

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <map>

#include "base/plant.h"
#include "base/units.h"
#include "server/cluster/backups/backup_catalog.h"
#include "server/cluster/state/directory.h"
#include "server/commands/dump/load_marks.h"
#include "server/commands/import.h"

namespace cairn::server {
namespace {

class WriteBlockFinder {
 public:
  explicit WriteBlockFinder(const Directory& directory) : directory_(directory) {}

  void add_stopped_ranges(const std::vector<RangeId>& ranges) {
    std::map<KeyspaceId, size_t> counts;
    for (const RangeId range : ranges) {
      if (const sharding::RangeDescriptor* row = directory_.find_range(range)) ++counts[row->keyspace_id];
    }
    for (const auto& [id, count] : counts) {
      add(Reason::kRanges, {id}, "writes_refused",
          fmt::format("{} of the {} ranges of keyspace {} cannot take writes", count,
                      directory_.range_map().spans(id).size(), name_of(id)),
          "`cairnd status` names the nodes to start, or the disks that need space.");
    }
  }

  // The cluster cannot tell a running import from one that was interrupted, so the hint covers both.
  void add_imports_and_restore() {
    if (CAIRN_PLANTED("status-hides-imports")) return;
    std::vector<KeyspaceId> imported, loaded, undone, restored;
    for (const auto& [id, import] : directory_.imports()) {
      if (!directory_.keyspaces().contains(id)) continue;
      if (import == kPartialLoadId) {
        add_partial_keyspace(id);
        continue;
      }
      (import.starts_with(kRestoreIdPrefix) ? restored
       : import.starts_with(kUndoIdPrefix)  ? undone
       : import.starts_with(kLoadIdPrefix)  ? loaded
                                            : imported)
          .push_back(id);
    }
    if (!loaded.empty()) {
      add(Reason::kImport, loaded, "import_blocks_writes",
          fmt::format("an import is loading {}, so reads and writes get LOADING", names_of(loaded)),
          "Run `cairnd import` again if it was interrupted. `cairnd import --abort --to HOST:PORT`, with a client "
          "address of this cluster, puts the old data back.");
    }
    if (!undone.empty()) {
      add(Reason::kImport, undone, "import_blocks_writes",
          fmt::format("an import is being undone, so reads and writes in {} get LOADING", names_of(undone)),
          "This ends automatically. If it lasts, the log of the system range's leader says why.");
    }
    if (!imported.empty()) {
      add(Reason::kImport, imported, "import_blocks_writes",
          fmt::format("an import is unfinished, so writes to {} get READONLY", names_of(imported)),
          "Complete it with `cairnd import --switch`, or run `cairnd import` again if it was interrupted. `cairnd "
          "import --abort --to HOST:PORT`, with a client address of this cluster, ends it and keeps the keys.");
    }
    if (restored.empty()) return;
    const BackupCatalog catalog = BackupCatalog::of(directory_);
    const std::string job = catalog.job ? catalog.job->id() : "";
    if (catalog.job && catalog.job->restored.is_hidden) {
      const bool is_undone = catalog.job->is_being_undone();
      return add(Reason::kRestore, restored, "restore_blocks_writes",
                 fmt::format("the restore {} is {}, so reads and writes in {} get LOADING", job,
                             is_undone ? "being undone" : "running", names_of(restored)),
                 is_undone
                     ? fmt::format(
                           "They resume when the old data is back. `cairnd job show {}` says what that waits for.", job)
                     : fmt::format("They resume when it ends. `cairnd job cancel {}` puts the old data back.", job));
    }
    add(Reason::kRestore, restored, "restore_blocks_writes",
        fmt::format("the restore {} is running, so writes to {} get READONLY", job, names_of(restored)),
        fmt::format(
            "Writes resume when it ends. `cairnd job cancel {}` ends it now{}.", job,
            catalog.job && catalog.job->restored.can_be_undone ? "" : ", but may leave the data partly restored"));
  }

  void add_size_limit(const FullKeyspace& full) {
    const SizeLimit& limit = directory_.keyspace(full.id).limit;
    add(Reason::kSizeLimit, {full.id}, "keyspace_full",
        fmt::format("keyspace {} is full, and refuses writes with OOM: it has {}, its limit is {}, and {}",
                    name_of(full.id), size_text(full.used_bytes), size_text(limit.max_bytes),
                    limit.policy == EvictionPolicy::kNoEviction ? "it evicts nothing"
                                                                : "no key is left that its policy may evict"),
        fmt::format("Delete keys, or raise the limit with `cairnd keyspace set {} --max-bytes`. If it is a cache, "
                    "choose a policy that evicts any key, such as `--eviction allkeys-lru`.",
                    name_of(full.id)));
  }

  void add_pending_prefix_rules() {
    for (const auto& [id, record] : directory_.keyspaces()) {
      const auto rule = std::ranges::find(record.rules, false, &PrefixRule::active);
      if (rule == record.rules.end()) continue;
      add(Reason::kPrefixRule, {id}, "prefix_rule_pending",
          fmt::format("keyspace {} is taking over the prefix {}, so writes to such keys get TRYAGAIN", record.name,
                      sharding::quoted(rule->prefix)),
          fmt::format("This ends automatically when all ranges of keyspace {} have been searched for such keys. "
                      "`cairnd range list` shows whether each has a leader.",
                      name_of(rule->from)));
    }
  }

  std::vector<WriteBlock> take() { return std::move(blocks_); }

 private:
  using Reason = WriteBlock::Reason;

  void add(Reason reason, std::vector<KeyspaceId> keyspaces, const char* name, std::string text, std::string hint) {
    blocks_.push_back({reason, std::move(keyspaces), {name, false, std::move(text), std::move(hint)}});
  }
  void add_partial_keyspace(KeyspaceId id) {
    add(Reason::kImport, {id}, "keyspace_partial",
        fmt::format("a recovery has left keyspace {} with only part of a restore or an import, so reads and writes "
                    "get LOADING",
                    name_of(id)),
        fmt::format("Restore it again with `--replace`, or import the RDB file again with `--existing replace`. "
                    "`cairnd import --accept-partial {} --to HOST:PORT`, with a client address of this cluster, opens "
                    "it with the keys that it has.",
                    directory_.keyspace(id).number));
  }
  std::string name_of(KeyspaceId id) const { return is_default(id) ? "default" : directory_.keyspace(id).name; }
  std::string names_of(const std::vector<KeyspaceId>& ids) const {
    constexpr size_t kNamesMax = 5;
    std::string text = ids.size() == 1 ? "keyspace " : "the keyspaces ";
    for (size_t i = 0; i < std::min(ids.size(), kNamesMax); ++i) text += (i == 0 ? "" : ", ") + name_of(ids[i]);
    return ids.size() > kNamesMax ? fmt::format("{} and {} more", text, ids.size() - kNamesMax) : text;
  }

  const Directory& directory_;
  std::vector<WriteBlock> blocks_;
};

}  // namespace

std::string_view to_string(WriteBlock::Reason reason) {
  constexpr std::array kNames{"ranges", "import", "restore", "size_limit", "prefix_rule"};
  return kNames.at(static_cast<size_t>(reason));
}

std::vector<WriteBlock> find_write_blocks(const Directory& directory, const HealthSummary& health,
                                          const std::vector<FullKeyspace>& full_keyspaces) {
  WriteBlockFinder finder(directory);
  finder.add_stopped_ranges(health.without_writes);
  finder.add_imports_and_restore();
  for (const FullKeyspace& full : full_keyspaces) finder.add_size_limit(full);
  finder.add_pending_prefix_rules();
  return finder.take();
}

const WriteBlock* write_block_of(const std::vector<WriteBlock>& blocks, KeyspaceId keyspace) {
  const auto found = std::ranges::find_if(
      blocks, [keyspace](const WriteBlock& block) { return std::ranges::count(block.keyspaces, keyspace) != 0; });
  return found != blocks.end() ? &*found : nullptr;
}

}  // namespace cairn::server
