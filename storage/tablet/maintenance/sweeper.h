// Samples a tablet's SSTables to find and rewrite those with many obsolete rows (storage/compaction/sweep.h).
// Compaction strategies react only to new data, so without this, deleted rows could occupy the disk forever. Internal
// to storage/.
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "storage/compaction/plan.h"

namespace cairn::storage {

class SampleJob;
class TabletImpl;
struct TableSample;

// It stores nothing: after a start it samples once. Thread safety: event loop only. Ownership: the tablet's.
// Invariant: at most one timer and one job of samples are under way, and no table is chosen while that job runs.
class Sweeper {
 public:
  explicit Sweeper(TabletImpl& tablet) : tablet_(tablet) {}
  Sweeper(const Sweeper&) = delete;
  Sweeper& operator=(const Sweeper&) = delete;
  ~Sweeper() = default;

  void begin();  // Call this when the tablet is opened or replaced, so that its SSTables get sampled.
  void wrote(uint64_t rows, uint64_t bytes) {
    recent_.rows += rows;
    recent_.bytes += bytes;
    if (!armed_) schedule_garbage_check();
  }
  void removed() {
    ++recent_.deletions;
    ++deletions_;
  }
  // Returns the number of point deletions since the tablet was opened.
  uint64_t deletions() const { return deletions_; }
  void removed_prefix(std::string_view prefix);
  void flushed() { schedule_garbage_check(); }
  void passed(uint64_t deleted_rows);  // Records that a read had to skip deleted rows.

  std::optional<CompactionPlan> pick(const LsmView& view);
  uint64_t obsolete_bytes() const;  // Estimates the bytes that the planned sweeps will free.

 private:
  struct Recent {
    uint64_t rows = 0, bytes = 0, deletions = 0, passed = 0;
    std::vector<std::string> prefixes;
    size_t prefix_bytes = 0;  // The size of all deleted prefixes, including those that did not fit in `prefixes`.
  };
  struct Chosen {
    uint64_t table = 0, bytes_left = 0, bytes_gone = 0;
  };

  void schedule_garbage_check();
  void check_garbage_and_maybe_sample();
  void estimate_obsolete_bytes(const Recent& recent);
  void start_sampling_job(bool busy, uint64_t gain_min);
  void choose_tables_to_rewrite(SampleJob& job, bool busy, uint64_t gain_min);
  bool mark_rows_hidden_by_memtables(TableSample& sample) const;
  uint64_t min_bytes_to_free() const;

  TabletImpl& tablet_;
  Recent recent_;  // The activity since the timer last fired.
  // The SSTable bytes that may have become obsolete since the last sampling, and the part caused by prefix deletions.
  uint64_t maybe_obsolete_ = 0, maybe_obsolete_by_prefixes_ = 0;
  uint64_t deletions_ = 0;
  uint64_t passed_ = 0;       // The deleted rows that reads have skipped since the last sampling.
  uint64_t gain_min_ = 0;     // The bytes that a remaining sampling round must be able to free.
  uint32_t rounds_left_ = 0;  // How many follow-up samplings remain. A sweep makes tombstones in other tables obsolete.
  std::vector<Chosen> chosen_;   // The tables to sweep, taken from the back.
  LogIndex flush_awaited_ = {};  // Sweeps wait until the tablet is flushed up to this index.
  bool armed_ = false, sampling_ = false;
  // Timers and jobs hold this weakly, to detect that the object was destroyed.
  std::shared_ptr<Sweeper*> self_ = std::make_shared<Sweeper*>(this);
};

}  // namespace cairn::storage
