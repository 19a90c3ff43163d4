// Checks whether older sorted runs may contain a key. If they cannot, a new SSTable can omit the key's tombstone.
#pragma once

#include <memory>
#include <span>
#include <string_view>
#include <vector>

#include "storage/version/version.h"

namespace cairn::storage {

// Answers can be false positives, but never false negatives. Only one thread may use an object at a time.
class OlderRuns {
 public:
  // Covers the runs older than `run` in the same row family. The object reads at most `reads_max` blocks in total.
  OlderRuns(std::shared_ptr<const Version> version, uint64_t run, uint64_t reads_max = UINT64_MAX);

  bool may_hold(std::string_view key) const;  // Asks only key ranges and filters.
  // Whether some row may begin with the prefix. If key ranges, filters and indexes leave that open, it reads one block
  // of a run. Ascending prefixes read no block twice.
  bool may_hold_prefix(std::string_view prefix);
  uint64_t bytes_read() const { return bytes_read_; }

 private:
  struct LastBlock {
    BlockPlace place;
    std::shared_ptr<const Block> block;  // Null: it could not be read.
  };
  bool table_may_contain_prefix(const Sstable& table, std::string_view prefix, LastBlock& last);

  std::shared_ptr<const Version> version_;
  std::span<const Run> runs_;
  std::vector<LastBlock> last_;  // One for each run.
  uint64_t reads_left_, bytes_read_ = 0;
};

}  // namespace cairn::storage
