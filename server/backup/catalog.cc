#include "server/backup/catalog.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <set>

#include "base/fields.h"
#include "server/backup/object_removal.h"
#include "server/cluster/state/directory.h"

namespace cairn::server::backup {

template <class Io>
void fields(Io& io, Summary& s) {
  io(s.id, s.manifest_bytes, s.wall_ms, s.bytes, s.ranges, s.keyspaces, s.convergent, s.keys, s.lacking);
}

struct StoredCatalog {
  std::vector<Summary> backups;
};
template <class Io>
void fields(Io& io, StoredCatalog& catalog) {
  io(catalog.backups);
  for (Summary& backup : catalog.backups) io.added_later(backup.notes);
  for (Summary& backup : catalog.backups) io.added_later(backup.gaps);
}

namespace {
constexpr uint8_t kCatalogFormat = 1;
constexpr std::string_view kCatalogName = "catalog", kManifestFolder = "backups/";

Summary summarize_backup_manifest(const Manifest& manifest) {
  Summary summary{.id = manifest.id, .wall_ms = manifest.cut.wall_ms, .bytes = manifest.total_bytes()};
  summary.lacking = manifest.total_key_counts_and_digests();
  const auto is_counted = [](const SavedRange& saved) { return saved.counted || saved.range == kSystemRange; };
  if (std::ranges::all_of(manifest.ranges, is_counted)) summary.keys = summary.lacking.total_keys();
  if (manifest.notes.skipped_census) {
    summary.keys = 0;
    for (const auto& [database, keys] : manifest.notes.keys) *summary.keys += keys;
  }
  summary.lacking.tallies.clear();
  summary.notes = manifest.notes;
  summary.notes.keys.clear();
  for (const CutPart& part : std::span(manifest.cut.parts).subspan(1)) {
    if (part.range.keyspace_id == kCursorKeyspace) continue;
    ++summary.ranges;
    if (std::ranges::count(summary.keyspaces, part.range.keyspace) != 0) continue;
    summary.keyspaces.push_back(part.range.keyspace);
    if (part.convergent()) summary.convergent.push_back(part.range.keyspace);
  }
  summary.gaps = manifest.cut.gaps;
  for (const KeyspaceGap& gap : summary.gaps) {
    if (std::ranges::count(summary.keyspaces, gap.name) == 0) summary.keyspaces.push_back(gap.name);
  }
  return summary;
}

std::set<std::string> referenced_chunk_names(const Manifest& manifest) {
  std::set<std::string> chunks;
  for (const SavedRange& saved : manifest.ranges) {
    for (const SavedFile& file : saved.files) chunks.insert(file.chunks.begin(), file.chunks.end());
  }
  return chunks;
}

std::string recorded_corruption_text(const Manifest& manifest, const Listing& corrupt_chunks) {
  for (const std::string& chunk : referenced_chunk_names(manifest)) {
    if (corrupt_chunks.contains(chunk)) return fmt::format("chunks/{} is missing, corrupt or archived", chunk);
  }
  return {};
}

std::vector<Summary> read_cached_backup_summaries(const Store& store) {
  const Result<std::string> document = store.get(std::string(kCatalogName));
  if (!document) return {};
  return cairn::decode_fields<StoredCatalog>(kCatalogFormat, *document).value_or(StoredCatalog()).backups;
}

// A lock can keep a mark after its chunk was uploaded again. Such a mark is left out.
Result<Listing> list_current_damage_marks(const Store& store) {
  CAIRN_TRY(const DetailedListing marks, store.objects().list_details("damaged"));
  CAIRN_TRY(const DetailedListing chunks, marks.empty() ? DetailedListing() : store.objects().list_details("chunks"));
  Listing current;
  for (const auto& [name, mark] : marks) {
    const auto chunk = chunks.find(name);
    if (chunk == chunks.end() || mark.written_ms == 0 || chunk->second.written_ms <= mark.written_ms)
      current[name] = mark.bytes;
  }
  return current;
}

// The names of the manifests of these backups.
std::vector<std::string> manifest_object_names(const Listing& backups) {
  std::vector<std::string> names;
  for (const auto& [id, bytes] : backups) {
    if (is_backup_id(id)) names.push_back(std::string(kManifestFolder) + id);
  }
  return names;
}

// Returns the objects of a folder that are not needed, and adds their sizes to `bytes`.
Result<std::vector<std::string>> find_unneeded_objects(const Store& store, const std::string& folder,
                                                       const std::set<std::string>& needed, uint64_t& bytes) {
  CAIRN_TRY(const Listing present, store.objects().list(folder));
  std::vector<std::string> garbage;
  for (const auto& [name, size] : present) {
    if (needed.contains(name)) continue;
    garbage.push_back(name);
    bytes += size != kArchivedObject ? size : 0;
  }
  return garbage;
}

// No backup relies on the objects of such a folder, so a late removal does no harm.
Result<void> remove_unneeded_objects(const Store& store, const std::string& folder, const std::set<std::string>& needed,
                                     uint64_t& bytes) {
  CAIRN_TRY(const std::vector<std::string> garbage, find_unneeded_objects(store, folder, needed, bytes));
  CAIRN_TRY(const DetailedListing locked, remove_unless_locked(store.objects(), folder, garbage, store.go_on()));
  for (const auto& [name, object] : locked) bytes -= std::min(bytes, object.bytes);
  return {};
}

}  // namespace

RetainedBackup Summary::retained() const {
  RetainedBackup backup{.id = id,
                        .wall_ms = wall_ms,
                        .is_whole = describe_corruption().empty() && !notes.skipped_census && !is_skipped(),
                        .notes = notes,
                        .has_gaps = !gaps.empty(),
                        .has_damaged_chunks = !chunk_damage.empty()};
  for (const KeyspaceGap& gap : gaps)
    backup.missing_ranges.insert(gap.missing_ranges.begin(), gap.missing_ranges.end());
  return backup;
}

std::string Summary::describe_corruption() const {
  std::vector<std::string> all{manifest_damage, chunk_damage};
  if (lacking.unreadable != 0) all.push_back("it lacks " + lacking.describe_unreadable_keys());
  std::erase(all, "");
  return fmt::format("{}", fmt::join(all, "; "));
}

Result<std::vector<Summary>> list_backups(const Store& store) {
  CAIRN_TRY(Listing unknown, store.objects().list("backups"));
  CAIRN_TRY(const Listing notes, list_current_damage_marks(store));
  std::vector<Summary> all;
  for (Summary& known : notes.empty() ? read_cached_backup_summaries(store) : std::vector<Summary>()) {
    const auto listed = unknown.find(known.id);
    if (listed == unknown.end() || listed->second != known.manifest_bytes) continue;
    unknown.erase(listed);
    all.push_back(std::move(known));
  }
  const auto add = [&](const std::string& name, const Result<std::string>& document) -> Result<void> {
    const std::string id = name.substr(kManifestFolder.size());
    const Result<Manifest> manifest = Manifest::decode(name, document);
    if (manifest) {
      Summary& summary = all.emplace_back(summarize_backup_manifest(*manifest));
      summary.manifest_bytes = unknown.at(id);
      summary.chunk_damage = recorded_corruption_text(*manifest, notes);
    } else if (const ErrorCode code = manifest.error().code;
               code == ErrorCode::kCorruption || code == ErrorCode::kUnsupported) {
      all.push_back({.id = id, .manifest_damage = manifest.error().message});
    } else if (code != ErrorCode::kNotFound) {
      return manifest.error();
    }
    return {};
  };
  CAIRN_TRY_VOID(store.get_each(manifest_object_names(unknown), add));
  std::ranges::sort(all, [](const Summary& one, const Summary& other) { return is_older_backup(other.id, one.id); });
  return all;
}

Result<void> write_cached_backup_summaries(const Store& store, std::vector<Summary> backups) {
  std::erase_if(backups, [](const Summary& one) { return !one.manifest_damage.empty(); });
  return store.put(std::string(kCatalogName), cairn::encode_fields(kCatalogFormat, StoredCatalog{std::move(backups)}));
}

Result<std::optional<Manifest>> read_newest_other_manifest(const Store& store, const std::string& id) {
  CAIRN_TRY(const Listing backups, store.objects().list("backups"));
  std::vector<std::string> others;
  for (const auto& [other, bytes] : backups) {
    if (other != id && is_backup_id(other)) others.push_back(other);
  }
  for (std::ranges::sort(others, is_older_backup); !others.empty(); others.pop_back()) {
    Result<Manifest> manifest = Manifest::read(store, std::string(kManifestFolder) + others.back());
    if (manifest) {
      std::erase_if(manifest->notes.losses, [&](const HeldLoss& loss) { return !backups.contains(loss.backup); });
      return std::optional(std::move(*manifest));
    }
    const ErrorCode code = manifest.error().code;
    if (code != ErrorCode::kCorruption && code != ErrorCode::kUnsupported && code != ErrorCode::kNotFound)
      return manifest.error();
  }
  return std::optional<Manifest>();
}

Result<void> remove_partial_manifests(const Store& store) {
  uint64_t freed = 0;
  return remove_unneeded_objects(store, "parts", {}, freed);
}

Result<uint64_t> remove_unreferenced_objects(const Store& store) {
  CAIRN_TRY(const Listing backups, store.objects().list("backups"));
  std::set<std::string> needed;
  const auto add = [&](const std::string& name, const Result<std::string>& document) -> Result<void> {
    CAIRN_TRY(const Manifest manifest, Manifest::decode(name, document));
    needed.merge(referenced_chunk_names(manifest));
    return {};
  };
  CAIRN_TRY_VOID(store.get_each(manifest_object_names(backups), add));
  uint64_t freed = 0;
  for (const std::string folder : {"parts", "drafts", "damaged"})
    CAIRN_TRY_VOID(remove_unneeded_objects(store, folder, needed, freed));
  std::set<std::string> ids;
  for (const auto& [id, bytes] : backups) ids.insert(id);
  CAIRN_TRY_VOID(remove_unneeded_objects(store, "labels", ids, freed));
  CAIRN_TRY(const std::vector<std::string> chunks, find_unneeded_objects(store, "chunks", needed, freed));
  CAIRN_TRY(const uint64_t locked, store.remove_chunks(chunks));
  return freed - std::min(freed, locked);
}

}  // namespace cairn::server::backup
