#include "server/cluster/backups/backup_job.h"

#include <fmt/chrono.h>
#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <map>
#include <set>

#include "base/assert.h"
#include "base/checksum.h"
#include "server/commands/import.h"

namespace cairn::server {

std::string_view to_string(BackupOrder::Kind kind) {
  constexpr std::array kNames{"create", "verify", "delete", "restore"};
  return kNames.at(static_cast<size_t>(kind));
}

std::string new_backup_id(uint64_t now_ms, uint64_t serial) {
  return fmt::format("{:%Y%m%d-%H%M%S}-{}", fmt::gmtime(static_cast<time_t>(now_ms / 1000)), serial);
}

std::string BackupJob::description() const {
  if (is_being_undone()) return fmt::format("undoing the restore of backup {}: {}", undo.order->backup, undo.cause);
  constexpr std::array kVerbs{"writing", "verifying", "deleting", "restoring"};
  constexpr std::array kPrepositions{"to", "in", "from", "from"};
  const auto kind = static_cast<size_t>(order.kind);
  return fmt::format("{} {} {} the store {}{}", kVerbs.at(kind),
                     order.backup.empty() ? "the latest backup" : "backup " + order.backup, kPrepositions.at(kind),
                     order.store, order.before.empty() ? "" : ", before " + order.before);
}

std::pair<uint64_t, uint64_t> BackupJob::moved_and_total_bytes() const {
  std::pair sum(moved, bytes);
  for (const Share& share : shares) {
    if (share.ranges.empty()) continue;
    sum.first += share.moved;
    sum.second += share.bytes;
  }
  return sum;
}

std::vector<std::string> BackupJob::blocking_reasons() const {
  std::vector<std::string> reasons;
  if (!is_shared() && !waits_for.empty()) reasons.push_back(waits_for);
  for (const Share& share : shares) {
    if (is_shared() && !share.ranges.empty() && !share.waits_for.empty())
      reasons.push_back(fmt::format("on node {}, {}", share.node.value, share.waits_for));
  }
  return reasons;
}

RestoreFence BackupJob::restore_write_fence() const {
  // The undo of a replacement is a load like any other: it drops the restored indexes, and creates the saved ones.
  const std::string_view load = is_being_undone() && !order.replace ? kUndoIdPrefix : kLoadIdPrefix;
  return {fmt::format("{}{}{}@{}", kRestoreIdPrefix, restored.is_hidden ? load : "", serial, restored.epoch),
          restored.fenced};
}

bool BackupJob::has_restored(RangeId range) const { return std::ranges::count(restored.ranges, range) != 0; }

void BackupJob::fence_databases_and_begin_copy(std::vector<uint64_t> fenced_databases) {
  // A restore that began without blocking other writers continues that way, because its earlier workers would not
  // respect a fence.
  if (!std::exchange(restored.admitted, true) || !restored.fenced.empty())
    restored.fenced = std::move(fenced_databases);
  stage = restored.can_be_undone ? Stage::kHide : Stage::kCopy;
}

void BackupJob::prepare_undo(std::vector<uint64_t> targets, std::vector<std::string> prefixes,
                             std::vector<uint64_t> prefix_databases) {
  if (restored.admitted) return;
  restored.can_be_undone = true;
  restored.targets = std::move(targets);
  replacement.prefixes = std::move(prefixes);
  replacement.prefix_databases = std::move(prefix_databases);
}

void BackupJob::begin_writing() {
  CAIRN_ASSERT(restored.is_hidden);
  restored.has_written = true;
  stage = restored.must_empty ? Stage::kEmpty : Stage::kCopy;
}

void BackupJob::undo_after_failure(std::string why) {
  CAIRN_ASSERT(restored.has_written);
  // An undo that was only interrupted keeps the ranges that it has written.
  restored.must_empty = restored.must_empty || !is_being_undone() || stage == Stage::kProve;
  if (!is_being_undone()) {
    undo = {order, why};
    order = {
        .kind = order.kind, .store = replacement.saved_in, .backup = replacement.saved_as, .replace = order.replace};
  }
  ++restored.epoch;
  start_next_attempt(std::move(why));
  if (!restored.must_empty) return;
  restored.ranges.clear();
  restored.census = {};
  stage = Stage::kHide;
}

void BackupJob::record_created_keyspaces(const std::vector<std::string>& names) {
  for (const std::string& name : names) {
    if (!has_created(name)) replacement.created.push_back(name);
  }
}

bool BackupJob::has_created(const std::string& keyspace) const {
  return std::ranges::count(replacement.created, keyspace) != 0;
}

void BackupJob::pause_restore_for_safety_backup(const std::string& store, uint64_t now_ms) {
  CAIRN_ASSERT(must_save_first() && !restored.fenced.empty());
  replacement.earlier_attempts = attempt;
  replacement.paused = std::exchange(
      order,
      {.store = store, .backup = new_backup_id(now_ms, serial), .before = std::string(kBeforeRestore) + order.backup});
  start_next_attempt({});
}

void BackupJob::resume_restore_after_backup() {
  CAIRN_ASSERT(replacement.paused.has_value());
  replacement.saved_as = order.backup;
  replacement.saved_in = order.store;
  restored.must_empty = true;
  order = *std::exchange(replacement.paused, std::nullopt);
  order.replace = true;  // The row does not store this flag of a paused order.
  start_next_attempt({});
  stage = restored.can_be_undone ? Stage::kHide : Stage::kEmpty;
}

void BackupJob::restart_after_keyspaces_emptied() {
  CAIRN_ASSERT(!replacement.saved_as.empty());
  restored.must_empty = false;
  ++restored.epoch;  // A new epoch rejects delayed flushes, which would delete restored keys.
  start_next_attempt({});
}

void BackupJob::record_restored_range(RangeId range, const Census& census) {
  if (has_restored(range)) return;
  restored.ranges.push_back(range);
  restored.census.merge_from(census);
}

void BackupJob::enter_finish_stage() {
  if (!restored.can_be_undone) restored.fenced.clear();
  stage = Stage::kFinish;
}

void BackupJob::start_measuring_parts(uint64_t of_cut, std::vector<Part> all) {
  cut = of_cut;
  parts = std::move(all);
  stage = Stage::kMeasure;
  assign_ranges_to_nodes();
}

void BackupJob::start_next_attempt(std::string why) {
  *this = {.serial = serial,
           .order = order,
           .began_ms = began_ms,
           .attempt = attempt + 1,
           .trouble = std::move(why),
           .restored = restored,
           .replacement = replacement,
           .undo = undo};
}

void BackupJob::record_progress(size_t share, uint64_t moved_bytes, uint64_t total_bytes) {
  (is_shared() ? shares.at(share).moved : moved) = moved_bytes;
  (is_shared() ? shares.at(share).bytes : bytes) = total_bytes;
}

void BackupJob::record_wait(size_t share, std::string reason) {
  (is_shared() ? shares.at(share).waits_for : waits_for) = std::move(reason);
}

void BackupJob::mark_node_share_done(size_t share, uint64_t moved_bytes, uint64_t total_bytes) {
  shares.at(share).done = true;
  record_progress(share, moved_bytes, total_bytes);
  advance_stage_if_shares_done();
}

void BackupJob::advance_stage_if_shares_done() {
  if (!is_shared() || !std::ranges::all_of(shares, [](const Share& one) { return one.done || one.ranges.empty(); }))
    return;
  if (stage == Stage::kMeasure) {
    for (Share& one : shares) one.done = false;
  }
  const bool proves = order.kind == BackupOrder::Kind::kRestore && !restored.fenced.empty();
  stage = stage == Stage::kMeasure ? Stage::kAdmit : proves ? Stage::kProve : Stage::kFinish;
  // A new epoch rejects delayed writes, which would arrive after the verification.
  if (stage == Stage::kProve) ++restored.epoch;
}

void BackupJob::reassign_ranges_of_node(NodeId node, std::string why) {
  trouble = std::move(why);
  ++restored.epoch;
  for (Part& part : parts) std::erase(part.able, node);
  for (Share& share : shares) {
    if (share.node == node && !(share.done && stage == Stage::kCopy)) share.ranges.clear();
  }
  assign_ranges_to_nodes();
  advance_stage_if_shares_done();
}

// Assigns the ranges to nodes. Replicas compact independently, so only the replica that was backed up last time has
// SSTables that the store has already. Choosing by a hash picks that replica again.
void BackupJob::assign_ranges_to_nodes() {
  std::map<RangeId, std::set<NodeId>> taken;
  for (const Share& share : shares) {
    for (const RangeId range : share.ranges) taken[range].insert(share.node);
  }
  std::map<NodeId, std::vector<RangeId>> added;
  for (const Part& part : parts) {
    std::vector<NodeId> ranked = part.able;
    std::ranges::sort(ranked, {},
                      [&](NodeId node) { return hash64(fmt::format("{} {}", part.range.value, node.value)); });
    std::set<NodeId>& nodes = taken[part.range];
    for (const NodeId node : ranked) {
      if ((nodes.size() < part.copies || part.copies == 0) && nodes.insert(node).second)
        added[node].push_back(part.range);
    }
    if (nodes.size() < part.copies)
      return start_next_attempt(trouble.empty() ? fmt::format("too few nodes have range {}", part.range.value)
                                                : trouble);
  }
  for (auto& [node, ranges] : added) shares.push_back({node, std::move(ranges)});
}

}  // namespace cairn::server
