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

  uint64_t bytes_from(RowFate least) const;  // of the rows with this fate or a later one
};

// Draws rows from every table of a version. Thread safety: one thread at a time, any.
class SampleJob {
 public:
  explicit SampleJob(std::shared_ptr<const Version> version) : version_(std::move(version)) {}
  PacedSlice step();  // one table

  std::vector<TableSample> samples;
  std::optional<Error> error;

 private:
  Result<uint64_t> draw(const Run& run, size_t index);  // returns the bytes that it has read

  std::shared_ptr<const Version> version_;
  size_t run_ = 0, table_ = 0;
};

// A tablet that is being written to has compactions of its own, so only deleted prefixes count there.
bool is_worth_a_sweep(const TableSample& sample, bool busy, const SpaceOptions& options);

}  // namespace cairn::storage
