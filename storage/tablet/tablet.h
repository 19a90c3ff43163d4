// One LSM tree: the rows of one replica.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "base/checksum.h"
#include "base/result.h"
#include "base/types.h"
#include "storage/census/row_class.h"
#include "storage/compaction/table_info.h"
#include "storage/tablet/reads/fetch.h"
#include "storage/tablet/snapshots/checkpoint.h"
#include "storage/tablet/stats.h"
#include "storage/version/lookup.h"
#include "storage/version/position.h"

namespace cairn::storage {

class PinnedRows;
class TabletImage;

// TabletImpl is the only implementation. The interface keeps its internals out of the server's builds.
class Tablet {
 public:
  virtual ~Tablet() = default;

  // Applies the operations of one committed entry. Requires position.index > applied().index. An entry at or
  // below the flushed index is ignored (replay). The operations' bytes are copied. Malformed bytes:
  // kCorruption, nothing applied.
  virtual Result<void> apply(const AppliedPosition& position, std::string_view operations) = 0;
  // Applies a large entry in consecutive parts. `first` is the number of operations in earlier parts. applied()
  // advances with the last part, and until then reads see a partly applied entry. A kClear must be in the last part.
  virtual Result<void> apply_part(const AppliedPosition& position, std::string_view operations, size_t first,
                                  bool last) = 0;
  // Applies an entry that changes only state(), or adds that change to the last entry. `state` must not be empty.
  virtual Result<void> apply_state(const AppliedPosition& position, std::string state) = 0;
  // Returns the caller's opaque metadata as of applied(), or an empty string. Flushes persist it, and checkpoints
  // include it.
  virtual const std::string& state() const = 0;
  // Sets what a flush persists in place of state(), for metadata that changes with every entry. `complete` gets state()
  // when a memtable is sealed. After a restart or a snapshot, state() is what it has returned.
  using CompleteState = std::function<std::string(const std::string& state)>;
  void complete_state_by(CompleteState complete) { complete_state_ = std::move(complete); }
  virtual const AppliedPosition& applied() const = 0;
  virtual const AppliedPosition& flushed() const = 0;

  // Newest committed value of a row, from memory only: memtables, filters, cached blocks, pages the kernel
  // holds.
  Lookup get(std::string_view row_key) { return get_hashed(row_key, hash64(row_key)); }
  virtual Lookup get_hashed(std::string_view row_key, uint64_t hash) = 0;  // `hash` is hash64() of the key.
  // CPU prefetch hints for an upcoming get() of the row with this hash64(). Use kPlace first, for the hash table slot,
  // and kRow a little later, for the row itself.
  enum class Hint : uint8_t { kPlace, kRow };
  virtual void expect(uint64_t hash, Hint hint) const = 0;
  // Prefetches up to 16 rows into the CPU cache, including rows in cached blocks.
  virtual void expect_rows(std::span<const std::string> row_keys) const = 0;
  // Visits the rows with this prefix in key order from memory only. False if some block would have to come
  // from disk (nothing useful was visited then). `visit` returns false to stop early.
  virtual bool scan(std::string_view prefix, std::string_view start_after,
                    const std::function<bool(std::string_view key, std::string_view value)>& visit) = 0;
  // Visits the rows of a page without disk I/O. Returns false if a block is not cached, or if the scan would block the
  // event loop too long (tombstones count). The rows visited so far must then be discarded.
  virtual bool scan(const RowPage& page,
                    const std::function<bool(std::string_view key, std::string_view value)>& visit) = 0;
  // Reads from disk in the background; `done` runs on the loop. kCorruption if the replica's files are
  // damaged.
  virtual void fetch(FetchRequest request, std::move_only_function<void(Result<FetchResult>)> done) = 0;
  // The rows under these prefixes as they are now (pinned_rows.h). Other rows may be older. It may begin a flush.
  virtual std::shared_ptr<PinnedRows> pin(std::span<const std::string> prefixes) = 0;
  // Gives the cache the blocks that a reader of pinned rows has loaded, or tells the tablet of the damage that it met.
  virtual void report(PinnedRows& rows) = 0;

  // Seals the memtable and writes it out in the background. Harmless when there is nothing to flush or one is
  // under way.
  virtual void flush() = 0;
  // Flushes, and then merges all existing data into one sorted run, or one per time window. Regular compactions pause
  // meanwhile, and further requests are queued. `done` runs on the event loop.
  virtual void compact(std::move_only_function<void(Result<void>)> done) = 0;
  // Flushes, and returns a snapshot of exactly the entries applied so far. `done` runs on the event loop, possibly
  // inside this call, and must not change the tablet.
  virtual void image(std::move_only_function<void(Result<std::shared_ptr<const TabletImage>>)> done) = 0;
  // Hard-links every file of an image into a fresh directory below snap/. The caller removes the directory.
  virtual void checkpoint(std::move_only_function<void(Result<Checkpoint>)> done) = 0;
  // Call this when a checkpoint file (SnapshotFile::name) no longer matches its hash. If the tablet still uses the
  // file, it verifies it in the background and reports any corruption.
  virtual void examine(const std::string& file) = 0;

  // Takes in files that IngestFile (storage/sstable/ingest_file.h) has built, as one entry of the log at `position`:
  // their rows are newer than all that was applied before. Hard links are made; the files themselves stay the caller's,
  // who keeps them, durably and by these names, until flushed() has come to `position`: replay takes them in again.
  // Nothing may be applied until `done` was called, on the loop; apply() says kUnavailable. At or below applied():
  // nothing to do (replay). kInvalidArgument: the files overlap each other, are empty, have deleted prefixes or rows
  // of both families; kCorruption: one is damaged. After an error nothing has changed.
  virtual void ingest(const AppliedPosition& position, std::vector<std::string> paths,
                      std::move_only_function<void(Result<void>)> done) = 0;

  // How many rows TabletStoreOptions::classify counts. An estimate while rows are written for which it is not known yet
  // whether they were there before; exact some moments later.
  struct CountedRows {
    RowSum sum;
    bool is_exact = false;
  };
  virtual CountedRows counted_rows() const = 0;
  RowSum row_sum() const { return counted_rows().sum; }
  // Passes the exact row count as of this call to `done`, later on the event loop. It normally waits only for pending
  // lookups, but scans a tablet that was never counted.
  virtual void count(std::move_only_function<void(Result<RowSum>)> done) = 0;
  // Appends the keys of at most `rows_max` rows that expired by `now_ms`, each only once. Returns true if there may be
  // more; with `rows_max` 0 that includes rows that a scan has yet to find. The leader calls this often, and deletes
  // the rows that are still expired.
  virtual bool take_due(uint64_t now_ms, size_t rows_max, std::vector<std::string>& keys) = 0;
  // Whether take_due() may have rows that expired by `now_ms`. It consumes none, but counts as a call of take_due().
  bool has_due(uint64_t now_ms) {
    std::vector<std::string> none;
    return take_due(now_ms, 0, none);
  }

  // A key with about half of the bytes of its SSTables below it. It need not be a row's. Empty: there is no SSTable.
  virtual std::string middle_key() const = 0;

  virtual TabletStats stats() const = 0;
  virtual TreeShape shape() = 0;  // Describes the sorted runs, for monitoring. It is too slow for frequent calls.
  // False while its memtables cannot be written out, for whatever reason; the owner takes no new writes then. What is
  // committed already may be applied.
  virtual bool writable() const = 0;
  // Takes effect with the next compaction, which starts from the existing SSTables. See TabletStore::set_strategy().
  virtual void set_strategy(StrategyKind kind) = 0;
  // Sets the time windows for compaction. It starts no compaction, so call it before set_strategy(). Splits and merges
  // inherit it.
  virtual void set_windows(const TimeWindows& windows) = 0;
  // Applies to future flushes and compactions. kZstd is used only for the oldest run; newer runs use kLz4, because they
  // will soon be rewritten.
  virtual void set_compression(Compression compression) = 0;
  // What strategies see: the runs of block rows, then the plain ones, each newest first. For the admin API and tests.
  virtual std::vector<SstableInfo> tables() const = 0;
  // While this holds, compactions drop no plain row because it has expired.
  void keep_expired(bool keeps) { keeps_expired_ = keeps; }
  // Compactions drop a plain row only when it has been expired for so long.
  void keep_expired_for(uint64_t ms) { keeps_expired_ms_ = ms; }
  // Leaves the rows that live for at least one time window to compactions, which can drop them as whole files.
  // take_due() does not report those rows. After a call with 0, it reports all that are still there.
  void expire_by_window(uint64_t window_ms) { expiry_window_ms_ = window_ms; }
  uint64_t expiry_window_ms() const { return expiry_window_ms_; }
  // Makes take_due() report all expired rows that are still there, which costs a scan.
  void report_due_again() { ++due_rounds_; }
  uint64_t due_rounds() const { return due_rounds_; }
  // Chooses whether RowSum::bytes is kept. Weighing begins with the next count(), which goes through all rows, and
  // then costs a lookup in the background for each row that is written.
  void weigh(bool weighs) { weighs_ = weighs; }
  // Returns nullopt if weigh() was never called. The tablet then keeps the choice from before the restart.
  std::optional<bool> weighs() const { return weighs_; }

 protected:
  std::string state_to_persist() const { return complete_state_ ? complete_state_(state()) : state(); }

  CompleteState complete_state_;
  std::optional<bool> keeps_expired_;  // If unset, TabletStoreOptions::keeps_expired applies.
  std::optional<bool> weighs_ = std::nullopt;
  uint64_t expiry_window_ms_ = 0, due_rounds_ = 0;
  uint64_t keeps_expired_ms_ = 0;
};

}  // namespace cairn::storage
