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
#include "storage/tablet/checkpoint.h"
#include "storage/tablet/fetch.h"
#include "storage/tablet/stats.h"
#include "storage/version/lookup.h"
#include "storage/version/position.h"

namespace cairn::storage {

class PinnedRows;
class TabletImage;

// This interface is released, so each function that came after the first release has a default. A default that is asked
// for what it cannot do answers kUnsupported, and calls `done` inside the call.
class Tablet {
 public:
  virtual ~Tablet() = default;

  // Applies the operations of one committed entry. Requires position.index > applied().index. An entry at or
  // below the flushed index is ignored (replay). The operations' bytes are copied. Malformed bytes:
  // kCorruption, nothing applied.
  virtual Result<void> apply(const AppliedPosition& position, std::string_view operations) = 0;
  // The same in parts, in their order. `first`: how many operations of the entry came before. applied() moves with the
  // last part; until then some rows are new and others old. A kClear must be in the last part.
  virtual Result<void> apply_part(const AppliedPosition& position, std::string_view operations, size_t first,
                                  bool last);
  // Applies an entry that changes no row, but the state. `state` is not empty.
  virtual Result<void> apply_state(const AppliedPosition& position, std::string state);
  // What the owner keeps beside the rows, as of applied(). Flushes store it, and checkpoints carry it. Empty: nothing.
  virtual const std::string& state() const;
  virtual const AppliedPosition& applied() const = 0;
  virtual const AppliedPosition& flushed() const = 0;

  // Newest committed value of a row, from memory only: memtables, filters, cached blocks, pages the kernel
  // holds.
  virtual Lookup get(std::string_view row_key) { return get_hashed(row_key, hash64(row_key)); }
  // The same for a caller that has hash64() of the key. Each default calls the other, so a class overrides one or both.
  virtual Lookup get_hashed(std::string_view row_key, uint64_t /*hash*/) { return get(row_key); }
  // Hints that get() will be called soon for a row with this hash64(): first for the place where it is looked up, some
  // rows later, when that has come, for the row.
  enum class Hint : uint8_t { kPlace, kRow };
  virtual void expect(uint64_t /*hash*/, Hint /*hint*/) const {}
  virtual void expect_place(uint64_t hash) const { expect(hash, Hint::kPlace); }
  virtual void expect_row(uint64_t hash) const { expect(hash, Hint::kRow); }
  // The same for up to 16 rows at once, also for those in cached blocks.
  virtual void expect_rows(std::span<const std::string> row_keys) const;
  // Visits the rows with this prefix in key order from memory only. False if some block would have to come
  // from disk (nothing useful was visited then). `visit` returns false to stop early.
  virtual bool scan(std::string_view prefix, std::string_view start_after,
                    const std::function<bool(std::string_view key, std::string_view value)>& visit) = 0;
  // Visits the rows of a page, from memory only. False if some block would have to come from disk, or if the way there
  // is longer than a loop should go (rows that were deleted count); what was visited then may be any part of the page.
  virtual bool scan(const RowPage& page,
                    const std::function<bool(std::string_view key, std::string_view value)>& visit) = 0;
  // Reads from disk in the background; `done` runs on the loop. kCorruption if the replica's files are
  // damaged.
  virtual void fetch(FetchRequest request, std::move_only_function<void(Result<FetchResult>)> done) = 0;
  // The rows under these prefixes as they are now (pinned_rows.h). Other rows may be older. It may begin a flush.
  // The default pins nothing, and returns null.
  virtual std::shared_ptr<PinnedRows> pin(std::span<const std::string> prefixes);
  // Tells the tablet of the damage that a reader of pinned rows has met, if any.
  virtual void report(const PinnedRows& /*rows*/) {}

  // Seals the memtable and writes it out in the background. Harmless when there is nothing to flush or one is
  // under way.
  virtual void flush() = 0;
  // Flushes, then merges everything that was there at the call, however the strategy stands to it: into one sorted run,
  // under time windows into one for each of them. It takes the place of the strategy's compactions meanwhile. What is
  // asked for while one is under way begins after it. `done` on the loop.
  virtual void compact(std::move_only_function<void(Result<void>)> done) = 0;
  // Flushes, and keeps exactly what is applied now. `done` runs on the loop, maybe inside this call, and must not
  // change the tablet.
  virtual void image(std::move_only_function<void(Result<std::shared_ptr<const TabletImage>>)> done);
  // Hard-links every file of an image into a fresh directory below snap/. The caller removes the directory.
  virtual void checkpoint(std::move_only_function<void(Result<Checkpoint>)> done) = 0;
  // A file of a checkpoint (SnapshotFile::name) is not what it was when that was made. Reads it in the background as a
  // scrub does, if the tablet still has it; damage is reported likewise.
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
  virtual RowSum row_sum() const { return {}; }
  // The exact number as of the call; `done` on the loop, after the call. Reads only what was not looked up yet, but for
  // a tablet whose rows were never counted, which it goes through.
  virtual void count(std::move_only_function<void(Result<RowSum>)> done);
  // Brings the keys of at most `rows_max` rows that have expired by `now_ms`, each once; true: there may be more (with
  // 0 also those that a scan has yet to find). Whoever leads deletes them if they still have expired. Call it often.
  virtual bool take_due(uint64_t now_ms, size_t rows_max, std::vector<std::string>& keys);
  // Some row that has expired by `now_ms` is still to be taken, or a scan has yet to find out. It takes none, but
  // counts as a call of take_due().
  bool has_due(uint64_t now_ms) {
    std::vector<std::string> none;
    return take_due(now_ms, 0, none);
  }

  // A key with about half of the bytes of its SSTables below it. It need not be a row's. Empty: there is no SSTable.
  virtual std::string middle_key() const { return {}; }

  virtual TabletStats stats() const = 0;
  virtual TreeShape shape() = 0;  // for a look now and then
  // False while its memtables cannot be written out, for whatever reason; the owner takes no new writes then. What is
  // committed already may be applied.
  virtual bool writable() const = 0;
  // From the next compaction on; what the strategy before has left is taken up as it is. See
  // TabletStore::set_strategy().
  virtual void set_strategy(StrategyKind kind) = 0;
  // Likewise, but it begins no compaction, so it comes before set_strategy(). Children of a split or merge inherit it.
  virtual void set_windows(const TimeWindows& /*windows*/) {}
  // From the next flush or compaction on. With kZstd only what a compaction writes as the oldest run is compressed so;
  // flushes, and what will soon be merged again, are with kLz4.
  virtual void set_compression(Compression compression) = 0;
  // What strategies see: the runs of block rows, then the plain ones, each newest first. For the admin API and tests.
  virtual std::vector<SstableInfo> tables() const = 0;
  // While this holds, compactions drop no plain row because it has expired.
  void keep_expired(bool keeps) { keeps_expired_ = keeps; }
  // Chooses whether RowSum::bytes is kept. Weighing begins with the next count(), which goes through all rows, and
  // then costs a lookup in the background for each row that is written.
  void weigh(bool weighs) { weighs_ = weighs; }
  // None: nobody has chosen, and the tablet weighs its rows if it did so before it was opened.
  std::optional<bool> weighs() const { return weighs_; }

 protected:
  std::optional<bool> keeps_expired_;  // none: as the options of the store say
  std::optional<bool> weighs_ = std::nullopt;
};

}  // namespace cairn::storage
