// Decides when the tables of one tablet are sampled and swept (storage/compaction/sweep.h). Strategies act when more is
// written; the sweeper gives space back where that does not come. Internal to storage/.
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

// It stores nothing: after a start it samples once. Thread safety: the loop. Ownership: the tablet's.
// Invariant: at most one timer and one job of samples are under way, and no table is chosen while that job runs.
class Sweeper {
 public:
  explicit Sweeper(TabletImpl& tablet) : tablet_(tablet) {}
  Sweeper(const Sweeper&) = delete;
  Sweeper& operator=(const Sweeper&) = delete;
  ~Sweeper() = default;

  void begin();  // with tables that it knows nothing of
  void wrote(uint64_t rows, uint64_t bytes) {
    recent_.rows += rows;
    recent_.bytes += bytes;
    if (!armed_) arm();
  }
  void removed() {
    ++recent_.deletions;
    ++deletions_;
  }
  uint64_t deletions() const { return deletions_; }  // Of single rows, since the start.
  void removed_prefix(std::string_view prefix);
  void flushed() { arm(); }
  void passed(uint64_t deleted_rows);  // by a read

  std::optional<CompactionPlan> pick(const LsmView& view);
  uint64_t obsolete_bytes() const;  // that the next sweeps will free

 private:
  struct Recent {
    uint64_t rows = 0, bytes = 0, deletions = 0, passed = 0;
    std::vector<std::string> prefixes;
    size_t prefix_bytes = 0;  // of those too that found no room
  };
  struct Chosen {
    uint64_t table = 0, bytes_left = 0, bytes_gone = 0;
  };

  void arm();
  void look();
  void add_doubts(const Recent& recent);
  void sample(bool busy, uint64_t gain_min);
  void sampled(SampleJob& job, bool busy, uint64_t gain_min);
  bool judge_by_memtables(TableSample& sample) const;
  uint64_t least_gain() const;

  TabletImpl& tablet_;
  Recent recent_;  // since the last look
  // So many bytes of tables may have become obsolete since the last samples; of them by deleted prefixes.
  uint64_t doubted_ = 0, doubted_by_prefixes_ = 0;
  uint64_t deletions_ = 0;
  uint64_t passed_ = 0;          // since the last samples
  uint64_t gain_min_ = 0;        // of the rounds that are left
  uint32_t rounds_left_ = 0;     // of samples without a new reason: a sweep leaves tombstones that hide nothing
  std::vector<Chosen> chosen_;   // the last one comes first
  LogIndex flush_awaited_ = {};  // The sweeps begin when the deletions up to it lie in tables.
  bool armed_ = false, sampling_ = false;
  std::shared_ptr<Sweeper*> self_ = std::make_shared<Sweeper*>(this);  // timers and jobs find nothing once it is gone
};

}  // namespace cairn::storage
