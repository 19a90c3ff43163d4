// The LSM trees of a shard: manifest, SSTable files, block cache, and one Tablet per replica.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "base/clock.h"
#include "base/executor.h"
#include "base/result.h"
#include "base/types.h"
#include "storage/census/row_class.h"
#include "storage/io/disk_claim.h"
#include "storage/io/file_system.h"
#include "storage/tablet/maintenance/scrub_status.h"
#include "storage/tablet/options.h"
#include "storage/tablet/stats.h"
#include "storage/tablet/write_pacer.h"
#include "storage/version/metrics.h"
#include "storage/version/position.h"

namespace cairn::storage {

class AsyncReader;
class BackgroundJobs;
class CachedReader;
class PacedDeleter;
class StoreSpace;
class Tablet;

// A split or a merge that an entry of a log decides.
struct Reshape {
  struct Child {
    RangeId range;
    std::string state;  // see Tablet::state()
  };
  std::vector<RangeId> parents;  // one or two, the left one first
  std::string key;               // The boundary between the two parents or the two children.
  // One or two, the left one first. With one parent and one child, rows from `key` on are dropped.
  std::vector<Child> children;
  // The children's applied position, which must be above every row of the parents and durable in the log. Its time and
  // counter are raised to the parents'. If set, a merge drops the left parent's rows from `key` on.
  std::optional<AppliedPosition> at;
};

// Thread safety: on the loop of the owner; flushes, compactions and fetches run on the background executor
// and come back through `loop`. Ownership: owns its tablets; a Tablet* is valid until drop() or the store
// dies.
class TabletStore {
 public:
  struct Environment {
    FileSystem* fs;
    BackgroundExecutor* background;
    Executor* loop;
    const Clock* clock;
    // Reads blocks from disk, and must outlive the store. If null, background threads read them.
    AsyncReader* reader = nullptr;
    // Reads blocks from the page cache, and must outlive the store. If null, plain system calls are used.
    CachedReader* cached_reader = nullptr;
    // Called when a flush is ready to enter the manifest: an SSTable never holds an index that the local log
    // has not made durable. Must call back (now or later) once the log of `range` is durable up to `index`.
    std::function<void(RangeId range, LogIndex index, Task when_durable)> wait_log_durable;
    // A flush has found no space. True: some was made, it is worth trying again at once. May be empty.
    std::function<bool()> on_no_space;
    std::function<void(RangeId range)> on_flushed;                   // flushed() has moved: the log may be compacted
    std::function<void(RangeId range, const Error&)> on_corruption;  // the replica must stop voting and serving
    std::function<void(const Error&)> on_fatal;                      // manifest write failed: stop the process
    // The file of an SSTable was gone. `rewritten`: whether the store could write it again. May be empty.
    std::function<void(RangeId range, const std::string& path, const Result<void>& rewritten)> on_missing = nullptr;
    // Reads files that bypass the page cache, while that mostly misses. Null: it is never bypassed. Outlives the store.
    AsyncReader* direct_reader = nullptr;
    // Claims disk space before a file is written. If empty, each compaction checks the free space itself.
    ClaimDisk claim = {};
    // The filter of an SSTable could not be read. The store serves without it, and tries again. May be empty.
    std::function<void(RangeId range, const Error& error)> on_unread_filter = nullptr;
    // The manifest could not be read, and open() has begun an empty one. May be empty.
    std::function<void(const Error& error)> on_damaged_manifest = nullptr;
  };

  // `manifest_dir` = DATA/shard-N, `sst_dir` = DATA/sst, `snap_dir` = DATA/snap. Reads the manifest; does not
  // delete anything before collect_garbage().
  static Result<std::unique_ptr<TabletStore>> open(Environment env, const std::string& manifest_dir,
                                                   const std::string& sst_dir, const std::string& snap_dir,
                                                   TabletStoreOptions options);
  virtual ~TabletStore() = default;

  virtual std::vector<RangeId> tablets() const = 0;
  virtual Tablet* find(RangeId range) = 0;
  // One durable manifest edit; returns the tablet if it exists. kUnavailable: a snapshot that is being installed, a
  // split or a merge makes it just now.
  virtual Result<Tablet*> create(RangeId range) = 0;
  virtual Result<void> create_all(std::span<const RangeId> ranges) = 0;  // The same for many, in one edit.
  // One durable manifest edit; files go when unreferenced. Installations under way for the range end with kUnavailable,
  // however far they are. kUnavailable: a split or merge that concerns the range is under way.
  virtual Result<void> drop_all(std::span<const RangeId> ranges) = 0;
  Result<void> drop(RangeId range) { return drop_all({&range, 1}); }

  // Replaces the whole content of `range` (created if needed) by the files of a received snapshot in `dir`,
  // verified against `manifest` before. Redone at recovery when the log's snapshot mark says so.
  // Asynchronous: verification and linking run in the background, `done` on the loop. kUnavailable: the range was
  // dropped meanwhile, replaced by another installation, or is being split or merged. After an error nothing has
  // changed, unless the manifest could not be written: that is final.
  virtual void install(RangeId range, const std::string& dir, const std::string& manifest,
                       const AppliedPosition& position, std::move_only_function<void(Result<void>)> done) = 0;
  // The same for files that a SnapshotCheck has passed just now. The store need not read their rows again, not even
  // to count them if `rows` has Checkpoint::rows.
  virtual void install_checked(RangeId range, const std::string& dir, const std::string& manifest,
                               const AppliedPosition& position, std::optional<RowSum> rows,
                               std::move_only_function<void(Result<void>)> done) = 0;
  // Like install(), while the node starts, before any loop runs.
  virtual Result<void> install_now(RangeId range, const std::string& dir, const std::string& manifest,
                                   const AppliedPosition& position) = 0;
  // Marks `range` (created if needed) as corrupt during startup, because its data up to `position` is lost. It serves
  // nothing until a snapshot is installed. The mark is not persisted.
  virtual Result<void> condemn(RangeId range, const AppliedPosition& position, const Error& damage) = 0;

  // The paths of the SSTables that open() found and the manifest did not name. No file that the store makes is among
  // them, for it gives each a higher number.
  virtual const std::vector<std::string>& leftovers() const = 0;
  // Deletes the leftovers() in the background, and starts any needed compactions. It may be called at any time.
  virtual Result<void> collect_garbage() = 0;
  // Looks in the background whether every SSTable still has its file, and writes a missing one again; see on_missing.
  virtual void look_for_missing_tables() = 0;

  // Splits one tablet into two, or merges two into one, with one durable manifest edit that also stores the position
  // and the states. No row is written anew: files with rows of both children get a second name, and compactions give
  // back what a tablet does not use of one (see SpaceOptions). Children inherit the strategy, and may be split again at
  // once. A child with a parent's id keeps that Tablet object, and any other child must not exist. Any other parent's
  // object stays valid until `done` returns. The log of a child must begin above the applied index of its parents.
  //
  // Asynchronous: what is in memory is flushed first, and `done` runs on the loop. Until then, whatever would apply,
  // create, install, drop or reshape something under these ids is refused with kUnavailable. Errors leave all as it
  // was: kNotFound, kAlreadyExists, kInvalidArgument, kNoSpace, kCorruption (reported like any other). A merge fails
  // with kUnavailable if a prefix tombstone of one parent covers keys of the other; Tablet::compact() usually removes
  // it.
  virtual void reshape(Reshape what, std::move_only_function<void(Result<void>)> done) = 0;

  // Deletes a directory below snap/ in the background. It is rate limited, because it may hold the last links to large
  // files.
  virtual void remove_snapshot(const std::string& dir) = 0;

  // False while a flush could not get space: new writes are refused with MISCONF until true again.
  virtual bool has_room() const = 0;
  virtual StoreSpace& space() = 0;
  // Lets the caller run its own disk work under the store's I/O rate limit.
  virtual BackgroundJobs& background_jobs() = 0;
  // False while flushes lag: the memtables take kMemtableLimit times memtable_budget_bytes, and some of them wait to be
  // written. New writes wait until on_flushed finds it true again.
  virtual bool has_memory() const = 0;
  virtual uint64_t memtable_bytes() const = 0;
  // Returns the figures by which the caller throttles writes, so that has_memory() stays true.
  virtual WritePressure write_pressure() const = 0;
  // For every tablet, present and future, from its next compaction on. Not stored: the owner says it again after
  // opening.
  virtual void set_strategy(StrategyKind kind) = 0;
  virtual StrategyKind strategy() const = 0;
  // Sets the compression of all tablets for future flushes and compactions. It is not persisted.
  virtual void set_compression(Compression compression) = 0;
  virtual Compression compression() const = 0;
  virtual Amplification amplification() const = 0;  // of all tablets together; counts never go down
  // The total_bytes of amplification(). It is cheap while no SSTable comes or goes.
  virtual uint64_t table_bytes() const = 0;
  virtual uint64_t temp_bytes() const = 0;  // A cheap way to get StoreGauges::temp_bytes.
  // Visits every table that has changed since the last call, so avoid calling it often.
  virtual StoreGauges gauges() = 0;
  virtual const TabletStoreMetrics& metrics() const = 0;
  virtual StoreResources resources() const = 0;  // This is cheap.
  // These two replace block_cache_bytes, which stays the upper bound, and open_tables_max. They take effect at once.
  virtual void set_cache_capacity(uint64_t bytes) = 0;
  virtual void set_open_tables_max(size_t files) = 0;

  // Reads every SSTable of these tablets from the device, at low priority and at a bounded rate, and checks it. Damage
  // is reported as a read that meets it does. False: a scrub is under way.
  virtual bool scrub(const std::vector<RangeId>& ranges) = 0;
  virtual bool cancel_scrub() = 0;  // false: none is under way
  virtual void set_scrub_rate(uint64_t bytes_per_second) = 0;
  virtual void set_delete_rate(uint64_t bytes_per_second) = 0;
  virtual const PacedDeleter& deleter() const = 0;
  virtual const ScrubStatus& scrub_status() const = 0;  // Describes the latest scrub.
};

}  // namespace cairn::storage
