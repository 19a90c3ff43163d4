#include "server/backup/manifest.h"

#include <fmt/format.h>

#include <algorithm>
#include <ranges>
#include <set>

#include "base/fields.h"
#include "server/backup/object_store.h"

namespace cairn::server::backup {
namespace {
constexpr uint8_t kManifestFormat = 1;
constexpr size_t kIdTimeBytes = 16, kIdBytesMax = 36;  // 20260131-235959-SERIAL

struct StoredManifest {
  std::string id, cut;
  std::vector<SavedRange> ranges;
  std::vector<std::optional<SavedCensus>> censuses = {};  // one for each range, or none
  RetentionNotes notes = {};
  std::vector<KeyspaceGap> gaps = {};
};
template <class Io>
void fields(Io& io, StoredManifest& m) {
  io(m.id, m.cut, m.ranges);
  io.added_later(m.censuses);
  io.added_later(m.notes);
  io.added_later(m.gaps);
}

// Validates a manifest entry, because its names are used as file paths and object keys.
bool is_valid_saved_file(const SavedFile& file) {
  return !file.name.empty() && !file.name.contains('/') && std::ranges::all_of(file.chunks, is_cairn_object_name) &&
         file.chunks.size() == file.bytes / kChunkBytes + (file.bytes % kChunkBytes != 0 ? 1 : 0);
}

}  // namespace

template <class Io>
void fields(Io& io, SavedFile& f) {
  io(f.name, f.bytes, f.chunks);
}
template <class Io>
void fields(Io& io, SavedRange& r) {
  io(r.range, r.tablet, r.files);
}
template <class Io>
void fields(Io& io, SavedCensus& c) {
  io(c.at_ms, c.census);
}

uint64_t Manifest::total_bytes() const {
  uint64_t sum = 0;
  for (const SavedRange& saved : ranges) sum += saved.bytes();
  return sum;
}

uint64_t Manifest::bytes_of_range(RangeId range) const {
  uint64_t sum = 0;
  for (const SavedRange& saved : ranges) sum += saved.range == range ? saved.bytes() : 0;
  return sum;
}

Census Manifest::total_key_counts_and_digests() const {
  const auto size_of = [](const Census& census) { return std::pair(census.unreadable, census.total_keys()); };
  std::map<RangeId, Census> chosen;
  for (const SavedRange& saved : ranges) {
    Census& best = chosen[saved.range];
    if (saved.counted && size_of(saved.counted->census) > size_of(best)) best = saved.counted->census;
  }
  Census sum;
  for (const auto& [range, census] : chosen) sum.merge_from(census);
  return sum;
}

KeysByDatabase Manifest::key_counts_by_database() const {
  KeysByDatabase counts = notes.keys;
  for (const Census all = total_key_counts_and_digests(); const auto& [group, tally] : all.tallies)
    counts[group.database] += tally.keys;
  return counts;
}

std::vector<KeyspaceId> Manifest::flawed_keyspaces() const {
  std::set<RangeId> unreadable;
  for (const SavedRange& saved : ranges) {
    if (saved.counted && saved.counted->census.unreadable != 0) unreadable.insert(saved.range);
  }
  std::set<KeyspaceId> flawed;
  for (const KeyspaceGap& gap : cut.gaps) flawed.insert(gap.keyspace);
  for (const CutPart& part : cut.parts) {
    if (unreadable.contains(part.range.id)) flawed.insert(part.range.keyspace_id);
  }
  return {flawed.begin(), flawed.end()};
}

Result<void> Manifest::write(const Store& store, const std::string& name) const {
  StoredManifest stored{id, cut.encode(), ranges, {}, notes, cut.gaps};
  for (const SavedRange& saved : ranges) stored.censuses.push_back(saved.counted);
  return store.put(name, cairn::encode_fields(kManifestFormat, stored));
}

Result<Manifest> Manifest::decode(const std::string& name, const Result<std::string>& document) {
  if (!document) return document.error();
  auto stored = cairn::decode_fields<StoredManifest>(kManifestFormat, *document);
  auto cut = stored ? Cut::decode(stored->cut) : std::nullopt;
  const auto has_sound_files = [](const SavedRange& saved) {
    return std::ranges::all_of(saved.files, is_valid_saved_file);
  };
  if (!stored || !cut || cut->parts.empty() || !std::ranges::all_of(stored->ranges, has_sound_files))
    return Error{ErrorCode::kUnsupported, name + " is malformed, or of a later version of Cairn"};
  for (size_t at = 0; at < std::min(stored->ranges.size(), stored->censuses.size()); ++at)
    stored->ranges[at].counted = std::move(stored->censuses[at]);
  cut->gaps = std::move(stored->gaps);
  return Manifest{std::move(stored->id), std::move(*cut), std::move(stored->ranges), std::move(stored->notes)};
}

Result<Manifest> Manifest::read_by_id_or_latest(const Store& store, const std::string& id) {
  const Error none{ErrorCode::kNotFound,
                   fmt::format("the store {} has no backup {}", store.name(), id.empty() ? "yet" : id)};
  if (id.empty()) {
    CAIRN_TRY(const Listing all, store.objects().list("backups"));
    std::vector<std::string> ids;
    std::ranges::copy_if(std::views::keys(all), std::back_inserter(ids), is_backup_id);
    if (ids.empty()) return none;
    std::ranges::sort(ids, is_older_backup);
    for (const std::string& newest : std::views::reverse(ids)) {
      Result<Manifest> found = read_by_id_or_latest(store, newest);
      if (!found || !is_skipped_by_latest(found->notes, found->total_key_counts_and_digests().total_keys()))
        return found;
    }
    return Error{ErrorCode::kInvalidArgument, only_skipped_backups_text(ids.back())};
  }
  Result<Manifest> found = is_backup_id(id) ? read(store, "backups/" + id) : none;
  if (!found && found.error().code == ErrorCode::kCorruption) store.mark_chunk_as_corrupt(id);
  return !found && found.error().code == ErrorCode::kNotFound ? none : std::move(found);
}

// A listing does not show whether an archived chunk is readable, so such chunks are read.
Result<void> Manifest::check_chunks_present(const Store& store) const {
  CAIRN_TRY(DetailedListing present, store.list_intact_chunks());
  for (const SavedRange& saved : ranges) {
    CAIRN_TRY_VOID(store.detect_archived_chunks(present, saved.chunk_names()));
    for (const SavedFile& file : saved.files) {
      for (size_t at = 0; at < file.chunks.size(); ++at) {
        const auto found = present.find(file.chunks[at]);
        const uint64_t bytes = found != present.end() ? found->second.bytes : 0;
        if (bytes == store.size_with_cipher_overhead(file.chunk_bytes(at))) continue;
        if (bytes == kArchivedObject) {
          const Result<std::string> thawed = store.get_chunk(file.chunks[at]);
          if (thawed) continue;
          return with_context(thawed.error(), "backup " + id);
        }
        store.mark_chunk_as_corrupt(file.chunks[at]);
        return Error{ErrorCode::kCorruption, fmt::format("backup {}: chunks/{} of range {} is missing or corrupt", id,
                                                         file.chunks[at], saved.range.value)};
      }
    }
  }
  return {};
}

bool is_backup_id(std::string_view text) {
  return text.size() > kIdTimeBytes && text.size() <= kIdBytesMax && is_cairn_object_name(text);
}

bool is_older_backup(std::string_view id, std::string_view other_id) {
  const auto rank = [](std::string_view one) { return std::tuple(one.substr(0, kIdTimeBytes), one.size(), one); };
  return rank(id) < rank(other_id);
}

}  // namespace cairn::server::backup
