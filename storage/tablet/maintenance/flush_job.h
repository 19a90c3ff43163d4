// Writes a sealed memtable out, as one run for each family of rows that it has. Internal to storage/.
#pragma once

#include <memory>
#include <optional>

#include "storage/compaction/output_job.h"

namespace cairn::storage {

// Thread safety: one thread at a time. Files that were not taken are removed.
class FlushJob {
 public:
  // `plan` says where and how tables are written, and has the tablet's version. `time_ms`: of the newest entry.
  FlushJob(OutputPlan plan, std::shared_ptr<const Memtable> table, const RowFamilies& families, uint64_t time_ms);
  bool step();  // true while more remains

  const std::optional<Error>& error() const { return (blocks_ ? blocks_ : plain_)->error(); }
  uint64_t bytes_written() const { return plain_->bytes_written() + (blocks_ ? blocks_->bytes_written() : 0); }
  // Returns the tables as the runs above those of `base_version`. Requires: step() has returned false, and there is no
  // error.
  Tables take(const Version& base_version);

 private:
  std::unique_ptr<OutputJob> make_output_job_for_family(Family family);

  OutputPlan plan_;
  std::shared_ptr<const Memtable> table_;
  RowFamilies families_;
  uint64_t time_ms_;
  bool passed_rows_ = false;  // The job has skipped rows that belong to the other row family.
  std::unique_ptr<OutputJob> plain_, blocks_;
};

}  // namespace cairn::storage
