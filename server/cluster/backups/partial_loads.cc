#include "server/cluster/backups/partial_loads.h"

#include <fmt/format.h>

#include <algorithm>

#include "base/codec.h"
#include "base/plant.h"
#include "server/call/peers.h"
#include "server/cluster/backups/backup_catalog.h"
#include "server/cluster/state/directory.h"
#include "server/cluster/state/key_move.h"
#include "server/commands/import.h"

namespace cairn::server {
namespace {
// A range without any survivor cannot show whether it had the load. Later than this, it counts as an ordinary loss.
// Otherwise an import of years ago would decide whether the other ranges of its keyspace serve.
constexpr uint64_t kRecentLoadMs = uint64_t{24} * 3'600'000;
constexpr uint64_t kLostEntriesMax = uint64_t{1} << 32U;  // No survivor lacks more entries of the system range.
constexpr char kRowOfImports = static_cast<char>(ClusterWideValues::Name::kImports);

// An import cannot go on or be undone without one of its keyspaces, which may have held its undo log.
void end_imports_of(std::set<KeyspaceId>& closed, Imports& imports) {
  std::set<std::string> loads;
  for (const auto& [keyspace, id] : imports) {
    if (closed.contains(keyspace) && is_load(import_number(id))) loads.insert(id);
  }
  for (const auto& [keyspace, id] : imports) {
    if (loads.contains(id)) closed.insert(keyspace);
  }
  std::erase_if(imports, [&](const auto& one) { return closed.contains(one.first); });
}
}  // namespace

LoadJudge::LoadJudge(const Directory& directory, std::optional<LogIndex> first_lost, uint64_t wall_ms)
    : directory_(directory),
      first_lost_(first_lost),
      wall_ms_(wall_ms),
      marks_(LoadMarks::decode(directory.shared(kLoadMarksRow).bytes)) {
  // A running restore compares the keys with the backup before it ends, but its undo cannot always do so.
  const BackupCatalog catalog = BackupCatalog::of(directory);
  const bool is_verified = catalog.job && !catalog.job->is_being_undone();
  for (const auto& [keyspace, id] : directory.imports()) {
    if (is_load(import_number(id)) && !(is_verified && id.starts_with(kRestoreIdPrefix))) unverified_.insert(keyspace);
  }
}

LoadState LoadJudge::state_of(const RecoveredRange& range) const {
  if (directory_.level() < kLoadsLevel || directory_.key_moves().is_unfinished(range.keyspace) ||
      CAIRN_PLANTED("recovery-serves-partial-load"))
    return LoadState::kNone;
  // The range has seen the fence of a load that the surviving metadata does not know.
  if (first_lost_ && range.fence_index && *range.fence_index >= *first_lost_) return LoadState::kPartial;
  if (!range.has_lost_quorum) return LoadState::kNone;
  if (unverified_.contains(range.keyspace)) return LoadState::kPartial;
  const auto last = marks_.last_loads.find(range.keyspace);
  if (last == marks_.last_loads.end()) return LoadState::kNone;
  if (!range.fence_index)
    return wall_ms_ < last->second.time_ms + kRecentLoadMs ? LoadState::kPartial : LoadState::kNone;
  return *range.fence_index >= last->second.fence_index && !range.may_lack_loaded_rows ? LoadState::kComplete
                                                                                       : LoadState::kPartial;
}

LoadJudge::Verdict LoadJudge::close_partial_keyspaces(std::span<const RecoveredRange> ranges) const {
  Verdict verdict;
  LoadMarks marks = marks_;
  std::set<KeyspaceId> closed;
  for (const RecoveredRange& range : ranges) {
    if (state_of(range) == LoadState::kPartial) closed.insert(range.keyspace);
    // A new range has no fence index, so the next recovery would find it partial.
    if (range.is_new) marks.last_loads.erase(range.keyspace);
  }
  Imports imports = decode_imports(directory_.shared(kRowOfImports).bytes);
  end_imports_of(closed, imports);
  for (const KeyspaceId keyspace : closed) {
    marks.partial.insert(keyspace);
    marks.last_loads.erase(keyspace);
    verdict.events.push_back(fmt::format("keyspace {} has only part of a restore or an import, and answers LOADING",
                                         is_default(keyspace) ? "default" : directory_.keyspace(keyspace).name));
  }
  if (!closed.empty()) verdict.rows.emplace_back(std::string(1, kRowOfImports), encode_imports(imports));
  if (std::string row = marks.encode(); row != directory_.shared(kLoadMarksRow).bytes)
    verdict.rows.emplace_back(std::string(1, kLoadMarksRow), std::move(row));
  // This row opens the ranges that wait for a lost fence, so it comes after those that close their keyspaces.
  if (first_lost_ && directory_.level() >= kLoadsLevel) {
    LogIndex highest = directory_.fence_index_at({});
    for (const RecoveredRange& range : ranges) highest = std::max(highest, range.fence_index.value_or(LogIndex()));
    put_varint(verdict.rows.emplace_back(std::string(1, kFenceBaseRow), "").second, highest.value + kLostEntriesMax);
  }
  return verdict;
}

}  // namespace cairn::server
