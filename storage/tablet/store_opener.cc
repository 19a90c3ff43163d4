#include "storage/tablet/store_opener.h"

#include <algorithm>
#include <cstdlib>
#include <set>
#include <utility>

#include "base/assert.h"
#include "base/plant.h"
#include "storage/tablet/opened_tables.h"
#include "storage/tablet/tablet_impl.h"

namespace cairn::storage {
namespace {

constexpr unsigned kShardShift = 48;  // The top 16 bits of a file number are the shard.

// Returns N for the directory DATA/shard-N.
uint64_t parse_shard_number_from_dir(const std::string& dir) {
  size_t at = dir.size();
  while (at > 0 && dir[at - 1] >= '0' && dir[at - 1] <= '9') --at;
  return std::strtoull(dir.c_str() + at, nullptr, 10) & 0xFFFF;
}

// Returns the paths of this shard's SSTables among `names` that the manifest does not list.
std::vector<std::string> orphaned_sstable_paths(const StoreShared& shared, uint64_t shard,
                                                const std::vector<std::string>& names) {
  std::set<uint64_t> named;
  const ManifestState state = shared.manifest->state();
  for (const auto& [life, tablet] : state.tablets) {
    for (const auto& [id, info] : tablet.tables) named.insert(id);
  }
  std::vector<std::string> paths;
  for (const std::string& name : names) {
    const auto number = parse_sstable_name(name);
    if (number && *number >> kShardShift == shard && !named.contains(*number))
      paths.push_back(join_path(shared.sst_dir, name));
  }
  return paths;
}

}  // namespace

Result<void> StoreOpener::open(const std::string& manifest_dir, const std::string& sst_dir,
                               const std::string& snap_dir) {
  shard_ = parse_shard_number_from_dir(manifest_dir);
  CAIRN_TRY_VOID(create_dirs_and_file_deleter(sst_dir, snap_dir));
  CAIRN_TRY_VOID(open_manifest(manifest_dir));
  const ManifestState state = store_.shared()->manifest->state();
  store_.sample_rates();
  CAIRN_TRY_VOID(find_orphans_and_last_number(state));
  return open_tablets(manifest_dir, state);
}

Result<void> StoreOpener::create_dirs_and_file_deleter(const std::string& sst_dir, const std::string& snap_dir) {
  const TabletStore::Environment& env = store_.env();
  const TabletStoreOptions& options = store_.options();
  StoreShared& shared = *store_.shared();
  shared.fs = env.fs;
  shared.sst_dir = sst_dir;
  shared.snap_dir = snap_dir;
  const PacedDeleterOptions pace{options.delete_bytes_per_second, options.compaction.space.reserve_bytes};
  shared.deleter = std::make_shared<PacedDeleter>(
      PacedDeleter::Environment{env.fs, env.background, env.loop, env.clock, sst_dir}, pace);
  CAIRN_TRY_VOID(env.fs->create_dirs(sst_dir));
  return env.fs->create_dirs(snap_dir);
}

Result<void> StoreOpener::open_manifest(const std::string& manifest_dir) {
  TabletStore::Environment& env = store_.env();
  auto manifest = Manifest::open(*env.fs, manifest_dir);
  // A quota does not show in the free space, so the node may not have shrunk its reserve file for this start yet.
  if (!manifest && manifest.error().code == ErrorCode::kNoSpace && env.on_no_space && env.on_no_space())
    manifest = Manifest::open(*env.fs, manifest_dir);
  CAIRN_TRY(store_.shared()->manifest, std::move(manifest));
  if (const auto& damage = store_.shared()->manifest->damage(); damage && env.on_damaged_manifest)
    env.on_damaged_manifest(*damage);
  return {};
}

Result<void> StoreOpener::find_orphans_and_last_number(const ManifestState& state) {
  CAIRN_ASSERT_MSG(tablets_.empty(), "no SSTable is being written yet");
  StoreShared& shared = *store_.shared();
  uint64_t last = std::max(shard_ << kShardShift, state.last_table);
  CAIRN_TRY(const auto names, shared.fs->list(shared.sst_dir));
  for (const auto& name : names) {
    const auto number = parse_sstable_name(name);
    if (number && *number >> kShardShift == shard_) last = std::max(last, *number);
  }
  shared.last_number = last;
  orphaned_files_ = orphaned_sstable_paths(shared, shard_, names);
  return {};
}

Result<void> StoreOpener::open_tablets(const std::string& manifest_dir, const ManifestState& state) {
  const RowFamilies& families = store_.options().families;
  CAIRN_TRY(const StoredSums sums, store_.census().load_saved_row_counts(manifest_dir));
  CAIRN_TRY(auto found, open_all_tables(*store_.shared(), *store_.env().background, state, families, filters_));
  for (size_t next = 0; const auto& [life, tablet] : state.tablets) {
    auto& [tables, damage] = found[next++];
    const auto stored = sums.find(life);
    const bool is_current = stored != sums.end() && stored->second.flushed == tablet.flushed.index;
    auto opened =
        std::make_shared<TabletImpl>(store_, tablet.range, life, make_version(std::move(tables), families),
                                     tablet.flushed, is_current ? std::optional(stored->second.sum) : std::nullopt);
    opened->set_stored_state(tablet.state);
    if (damage) opened->report_corruption(*damage);
    tablets_[tablet.range] = std::move(opened);
  }
  return {};
}

void StoreOpener::start_cleanup() {
  for (std::string& path : std::exchange(orphaned_files_, {})) store_.shared()->deleter->add(std::move(path));
  for (const auto& [range, tablet] : tablets_) tablet->maybe_compact();
  // The injected bug lists the directory again while compactions write into it.
  if (CAIRN_PLANTED("start-collects-live-table")) {
    store_.env().background->submit(JobPriority::kLow, [shared = store_.shared(), shard = shard_] {
      const auto names = shared->fs->list(shared->sst_dir);
      if (names)
        std::ranges::for_each(orphaned_sstable_paths(*shared, shard, *names),
                              [&](auto& p) { shared->deleter->add(p); });
      return false;
    });
  }
}

}  // namespace cairn::storage
