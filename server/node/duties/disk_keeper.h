// Keeps the account of the node's disk (storage/io/disk_account.h). It measures, grants claims, sizes the file RESERVE,
// and has the log and the store free room while the disk is full.
#pragma once

#include <atomic>
#include <memory>
#include <optional>

#include "base/executor.h"
#include "base/types.h"
#include "server/cluster/wire/node_facts.h"
#include "server/node/duties/node_part.h"
#include "storage/io/disk_account.h"
#include "storage/io/disk_reserve.h"

namespace cairn::server {

class DiskKeeper : NodePart {
 public:
  explicit DiskKeeper(const NodePart& part);

  // Startup may use all reserved space. Call begin_start() before its first write, and end_start() when the log and the
  // store are open.
  void begin_start();
  void end_start();
  void tick(Instant now);
  void on_room_change(Task task) { room_changed_ = std::move(task); }  // It runs after FullDisks::room has changed.

  std::optional<TempBytes> claim(uint64_t bytes, storage::DiskUse use);
  // Call this when a write has failed for lack of space. Returns true if shrinking the reserve file has freed some.
  bool make_room();
  // The room that the node would have if its files took `freed` bytes less.
  uint64_t room_without(uint64_t freed) const;

  const storage::DiskAccount& account() const { return account_; }
  uint64_t reserve_bytes() const { return reserve_.bytes(); }
  // The manifests, and the tables or parts of them that no tablet has: pinned, incoming, or not yet deleted.
  uint64_t held_bytes() const { return held_bytes_; }
  DiskFacts disk_usage_summary() const;

 private:
  using Sum = std::shared_ptr<std::atomic<uint64_t>>;

  void refresh_sstable_sizes();
  void recount_if_tables_have_grown();
  void measure_disk_usage();
  void resize_reserve_toward_target(uint64_t growth_max);
  void resize_reserve(uint64_t bytes);
  void infer_quota_from_refused_write();
  void probe_quota_by_growing_reserve(Instant now);
  void publish_disk_full_state();
  void publish_room();
  void report_space_to_storage();
  void measure_untracked_file_bytes(Instant now);
  uint64_t known_file_bytes() const;

  storage::DiskAccount account_;
  storage::DiskReserve reserve_;
  const Sum claimed_ = std::make_shared<std::atomic<uint64_t>>(0), drawn_ = std::make_shared<std::atomic<uint64_t>>(0);
  Task room_changed_;
  bool open_ = false;  // The log and the store are open.
  bool told_full_ = false;
  bool reclaims_ = false;  // A store compacts a tablet to free room.
  uint64_t noted_log_bytes_ = 0;
  Instant log_shrank_at_ = 0, regrow_at_ = 0, probe_at_ = 0;
  uint64_t free_bytes_ = UINT64_MAX;  // As the file system has reported it last.
  uint64_t table_bytes_ = 0, merge_bytes_ = 0, manifest_bytes_ = 0, log_bytes_ = 0, held_bytes_ = 0;
  uint64_t walked_file_bytes_ = UINT64_MAX;  // known_file_bytes() at the last look for held files.
  Instant measure_at_ = 0, count_at_ = 0, walk_at_ = 0, walk_unasked_at_ = 0;
};

}  // namespace cairn::server
