#include "server/backup/manifest.h"

#include <fmt/format.h>

#include <algorithm>
#include <set>

#include "base/fields.h"
#include "server/cluster/state/directory.h"

namespace cairn::server::backup {
namespace {
constexpr uint8_t kManifestFormat = 1;
constexpr size_t kIdTimeBytes = 16, kIdBytesMax = 36;  // 20260131-235959-SERIAL

struct StoredManifest {
  std::string id, cut;
  std::vector<SavedRange> ranges;
  std::vector<std::optional<SavedCensus>> censuses = {};  // one for each range, or none
};
template <class Io>
void fields(Io& io, StoredManifest& m) {
  io(m.id, m.cut, m.ranges);
  io.added_later(m.censuses);
}

bool is_ours(std::string_view name) { return name.find_first_not_of("0123456789abcdef-") == std::string_view::npos; }

// The names become those of files and objects.
bool is_sound(const SavedFile& file) {
  return !file.name.empty() && !file.name.contains('/') && std::ranges::all_of(file.chunks, is_ours) &&
         file.chunks.size() == file.bytes / kChunkBytes + (file.bytes % kChunkBytes != 0 ? 1 : 0);
}

Summary summary_of(const Manifest& manifest) {
  Summary summary{.id = manifest.id, .wall_ms = manifest.cut.wall_ms, .bytes = manifest.bytes()};
  summary.lacking = manifest.census();
  const auto is_counted = [](const SavedRange& saved) { return saved.counted || saved.range == kSystemRange; };
  if (std::ranges::all_of(manifest.ranges, is_counted)) summary.keys = summary.lacking.keys();
  summary.lacking.tallies.clear();
  for (const CutPart& part : std::span(manifest.cut.parts).subspan(1)) {
    if (part.range.keyspace_id == kCursorKeyspace) continue;
    ++summary.ranges;
    if (std::ranges::count(summary.keyspaces, part.range.keyspace) != 0) continue;
    summary.keyspaces.push_back(part.range.keyspace);
    if (part.convergent()) summary.convergent.push_back(part.range.keyspace);
  }
  return summary;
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

uint64_t Manifest::bytes() const {
  uint64_t sum = 0;
  for (const SavedRange& saved : ranges) sum += saved.bytes();
  return sum;
}

uint64_t Manifest::bytes_of(RangeId range) const {
  uint64_t sum = 0;
  for (const SavedRange& saved : ranges) sum += saved.range == range ? saved.bytes() : 0;
  return sum;
}

Census Manifest::census() const {
  const auto size_of = [](const Census& census) { return std::pair(census.unreadable, census.keys()); };
  std::map<RangeId, Census> chosen;
  for (const SavedRange& saved : ranges) {
    Census& best = chosen[saved.range];
    if (saved.counted && size_of(saved.counted->census) > size_of(best)) best = saved.counted->census;
  }
  Census sum;
  for (const auto& [range, census] : chosen) sum.add(census);
  return sum;
}

Result<void> Manifest::write(const Store& store, const std::string& name) const {
  StoredManifest stored{id, cut.encode(), ranges};
  for (const SavedRange& saved : ranges) stored.censuses.push_back(saved.counted);
  return store.put(name, encode_fields(kManifestFormat, stored));
}

Result<Manifest> Manifest::read(const Store& store, const std::string& name) {
  CAIRN_TRY(const std::string bytes, store.get(name));
  auto stored = decode_fields<StoredManifest>(kManifestFormat, bytes);
  auto cut = stored ? Cut::decode(stored->cut) : std::nullopt;
  const auto has_sound_files = [](const SavedRange& saved) { return std::ranges::all_of(saved.files, is_sound); };
  if (!stored || !cut || cut->parts.empty() || !std::ranges::all_of(stored->ranges, has_sound_files))
    return Error{ErrorCode::kUnsupported, name + " is malformed, or of a later version of Cairn"};
  for (size_t at = 0; at < std::min(stored->ranges.size(), stored->censuses.size()); ++at)
    stored->ranges[at].counted = std::move(stored->censuses[at]);
  return Manifest{std::move(stored->id), std::move(*cut), std::move(stored->ranges)};
}

Result<Manifest> Manifest::find(const Store& store, const std::string& id) {
  const Error none{ErrorCode::kNotFound,
                   fmt::format("the store {} has no backup {}", store.name(), id.empty() ? "yet" : id)};
  if (id.empty()) {
    CAIRN_TRY(const std::vector<Summary> all, list_backups(store));
    return all.empty() ? none : read(store, "backups/" + all.front().id);
  }
  Result<Manifest> found = is_backup_id(id) ? read(store, "backups/" + id) : none;
  return !found && found.error().code == ErrorCode::kNotFound ? none : std::move(found);
}

Result<void> Manifest::check_present(const Store& store) const {
  CAIRN_TRY(const Listing present, store.sound_chunks());
  for (const SavedRange& saved : ranges) {
    for (const SavedFile& file : saved.files) {
      for (size_t at = 0; at < file.chunks.size(); ++at) {
        const auto found = present.find(file.chunks[at]);
        if (found != present.end() && found->second == store.stored_bytes(file.chunk_bytes(at))) continue;
        return Error{ErrorCode::kCorruption, fmt::format("backup {}: chunks/{} of range {} is missing or damaged", id,
                                                         file.chunks[at], saved.range.value)};
      }
    }
  }
  return {};
}

bool is_backup_id(std::string_view text) {
  return text.size() > kIdTimeBytes && text.size() <= kIdBytesMax && is_ours(text);
}

Result<std::vector<Summary>> list_backups(const Store& store) {
  CAIRN_TRY(const Listing names, store.objects().list("backups"));
  std::vector<Summary> all;
  for (const auto& [id, bytes] : names) {
    if (!is_backup_id(id)) continue;
    CAIRN_TRY_VOID(store.go_on()());
    const Result<Manifest> manifest = Manifest::read(store, "backups/" + id);
    if (manifest) {
      all.push_back(summary_of(*manifest));
    } else if (const ErrorCode code = manifest.error().code;
               code == ErrorCode::kCorruption || code == ErrorCode::kUnsupported) {
      all.push_back({id, manifest.error().message});
    } else if (code != ErrorCode::kNotFound) {
      return manifest.error();
    }
  }
  std::ranges::sort(all, std::greater(), [](const Summary& one) {
    return std::tuple(one.id.substr(0, kIdTimeBytes), one.id.size(), one.id);
  });
  return all;
}

Result<uint64_t> sweep(const Store& store) {
  CAIRN_TRY(const Listing backups, store.objects().list("backups"));
  std::set<std::string> needed;
  for (const auto& [id, bytes] : backups) {
    if (!is_backup_id(id)) continue;
    CAIRN_TRY(const Manifest manifest, Manifest::read(store, "backups/" + id));
    for (const SavedRange& saved : manifest.ranges) {
      for (const SavedFile& file : saved.files) needed.insert(file.chunks.begin(), file.chunks.end());
    }
  }
  uint64_t freed = 0;
  for (const char* folder : {"chunks", "parts", "drafts"}) {
    CAIRN_TRY(const Listing present, store.objects().list(folder));
    for (const auto& [name, bytes] : present) {
      if (!is_ours(name) || needed.contains(name)) continue;
      CAIRN_TRY_VOID(store.go_on()());
      CAIRN_TRY_VOID(store.objects().remove(fmt::format("{}/{}", folder, name)));
      freed += bytes;
    }
  }
  return freed;
}

}  // namespace cairn::server::backup
