#include "server/ranges/replica_repairs.h"

#include <fmt/format.h>

#include <algorithm>
#include <ranges>

#include "server/cluster/state/data_plane_metrics.h"
#include "server/cluster/state/node_state.h"
#include "server/ranges/retained_copies.h"
#include "server/ranges/snapshots.h"
#include "server/replica/replica.h"
#include "storage/log/shared_log.h"
#include "storage/tablet/tablet.h"
#include "storage/tablet/tablet_store.h"
#include "storage/version/manifest.h"

namespace cairn::server {

using storage::join_path;

namespace {
constexpr Duration kRepairPause = kSecond;  // The pause between two requests for a snapshot.
// If the cluster has other nodes, this one has heard from them within this time.
constexpr Duration kPeersWithin = 5 * kSecond;
}  // namespace

void ReplicaRepairs::mark_replica_corrupt(RangeId range, const Error& error) {
  if (RetainedCopies::is_copy(range))
    return loop_.run_later([this, range, error] { ranges_.retained_copies().drop_corrupt_copy(range, error); });
  Replica* replica = ranges_.find(range);
  if (loop_.stopped() || replica == nullptr) return;
  loop_.note(LogLevel::kError, range, to_string(error));
  asked_.try_emplace(range, 0);
  replica->step(consensus::Damaged{});  // The replica's log is intact. It serves nothing until a snapshot is installed.
}

void ReplicaRepairs::tick() {
  const Instant at = loop_.now();
  for (auto& [range, ask_at] : asked_) {
    const Replica* replica = ranges_.find(range);
    if (replica == nullptr || !replica->core().damaged() || at < ask_at) continue;
    ask_at = at + kRepairPause;
    snapshots_.ask(*replica, replica->core().leader());
  }
  for (const Replica* replica : ranges_.replicas_to_tick()) track_and_log_corruption(*replica);
  if ((log_damaged || !manifests_.empty()) && is_every_replica_repaired()) remove_quarantined_files();
  if (log_uncertain && is_every_replica_repaired()) forget_damaged_tail();
}

// The file goes only when the readmissions are durable. If it stays, the replicas are uncertain again after a restart.
void ReplicaRepairs::forget_damaged_tail() {
  log_uncertain = false;
  loop_.note(LogLevel::kInfo,
             "every replica has caught up after the damage to the log, except for writes that no other node had");
  storage_.when_log_durable([&env = storage_.env(), dir = storage_.paths().log] {
    env.background->submit(JobPriority::kLow, [fs = env.fs, dir] {
      if (fs->remove(join_path(dir, storage::kDamagedTail))) (void)fs->sync_dir(dir);
      return false;
    });
  });
}

std::vector<RangeId> ReplicaRepairs::ranges_awaiting_repair() const {
  const auto ranges = std::views::keys(asked_);
  return {ranges.begin(), ranges.end()};
}

void ReplicaRepairs::drop_repair_state(RangeId range) {
  asked_.erase(range);
  suspect_.erase(range);
  lonely_since_.erase(range);
  hopeless_.erase(range);
}

void ReplicaRepairs::track_and_log_corruption(const Replica& replica) {
  const auto& core = replica.core();
  // If the log was lost too, the corruption was found before the replica existed, so it is reported here.
  if (core.damaged() && asked_.try_emplace(replica.range(), 0).second) {
    loop_.note(LogLevel::kError, replica.range(), replica.status().tablet.corruption);
  }
  if (core.suspect()) {
    suspect_.insert(replica.range());
  } else if (!suspect_.empty() && suspect_.erase(replica.range()) > 0) {
    increment_repair_counters(replica.range());
  }
  if (!core.suspect() && !core.damaged()) return;
  const auto members = core.configuration().members();
  const bool alone = std::ranges::all_of(members, [&](const auto& m) { return m.node == node_.identity.node; });
  const Instant since = lonely_since_.try_emplace(replica.range(), loop_.now()).first->second;
  if (!alone || !node_.liveness.empty() || loop_.now() < since + kPeersWithin ||
      !hopeless_.insert(replica.range()).second)
    return;
  loop_.note(LogLevel::kError, replica.range(),
             fmt::format("it is corrupt, and no other node has a replica. It stays as it is and serves nothing: "
                         "restore a backup, or a copy of {}",
                         node_.options.data_dir));
}

bool ReplicaRepairs::is_every_replica_repaired() const {
  if (!node_.directory_loaded || node_.directory.ranges().empty()) return false;
  const auto whole = [](const auto& entry) {
    return !entry.second->core().suspect() && !entry.second->core().damaged();
  };
  if (!std::ranges::all_of(ranges_.all(), whole)) return false;
  return std::ranges::all_of(node_.directory.ranges(), [&](const auto& entry) {
    const bool here = entry.second.replica_on(node_.identity.node).value != 0;
    return !here || ranges_.all().contains(entry.first);
  });
}

Result<void> ReplicaRepairs::find_quarantined_files() {
  storage::FileSystem& fs = *storage_.env().fs;
  const std::string& folder = storage_.paths().manifest;
  CAIRN_TRY(const auto names, fs.list(folder));
  for (const std::string& name : names) {
    if (name.ends_with(storage::kDamagedManifest)) manifests_.push_back(join_path(folder, name));
  }
  if (manifests_.empty()) return {};
  orphans_ = storage_.store().leftovers();
  loop_.note(LogLevel::kError, fmt::format("the manifest is corrupt. It is kept as {}, and so are {} SSTables that it "
                                           "named, until other nodes have sent the ranges whose rows were in them",
                                           manifests_.back(), orphans_.size()));
  return {};
}

// The corrupt manifests are removed last. After a crash in between, they show that the other files are leftovers.
void ReplicaRepairs::remove_quarantined_files() {
  loop_.note(LogLevel::kInfo, "every replica is repaired: the corrupt files are removed");
  std::vector<std::string> files = std::exchange(orphans_, {});
  files.insert(files.end(), manifests_.begin(), manifests_.end());
  std::ranges::reverse(files);
  std::string log = log_damaged ? join_path(storage_.paths().log, std::string(storage::kDamagedSegments)) : "";
  manifests_.clear();
  log_damaged = false;
  // Errors are ignored, because the next start finds the remaining files again.
  storage_.env().background->submit(JobPriority::kLow,
                                    [fs = storage_.env().fs, files = std::move(files), log = std::move(log)]() mutable {
                                      if (!log.empty()) (void)storage::remove_tree(*fs, std::exchange(log, {}));
                                      if (files.empty()) return false;
                                      (void)fs->remove(files.back());
                                      files.pop_back();
                                      return !files.empty();
                                    });
}

void ReplicaRepairs::increment_repair_counters(RangeId range) {
  counters_.repairs.add_owned();
  ++keyspace_counters_for_range(range).repairs;
}

}  // namespace cairn::server
