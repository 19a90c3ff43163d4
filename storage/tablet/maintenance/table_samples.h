// Samples of rows tell which tables are worth a sweep. Internal to storage/.
#pragma once

#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "storage/compaction/options.h"
#include "storage/io/paced_job.h"
#include "storage/version/newer_runs.h"

namespace cairn::storage {

// Each row stands for an equal share of the table's bytes.
struct TableSample {
  struct Drawn {
    std::string key;
    RowFate fate = RowFate::kLives;  // A tombstone that hides nothing counts as deleted.
  };
  uint64_t table = 0;
  uint64_t bytes = 0;
  std::vector<Drawn> rows;

  // Estimates the bytes of the rows whose RowFate is at least `min_fate`.
  uint64_t estimate_obsolete_bytes(RowFate min_fate) const;
};

// Draws rows from every table of a version. Thread safety: any thread, but one at a time.
class SampleJob {
 public:
  explicit SampleJob(std::shared_ptr<const Version> version) : version_(std::move(version)) {}
  PacedSlice sample_next_table();  // Samples one table.

  std::vector<TableSample> samples;
  std::optional<Error> error;

 private:
  Result<uint64_t> sample_table(const Run& run, size_t index);  // returns the bytes that it has read

  std::shared_ptr<const Version> version_;
  size_t run_ = 0, table_ = 0;
};

// Whether enough of the table is obsolete to rewrite it. For a `busy` tablet only prefix deletions count, because
// regular compactions will remove the rest.
bool has_enough_garbage_to_rewrite(const TableSample& sample, bool busy, const SpaceOptions& options);

}  // namespace cairn::storage
