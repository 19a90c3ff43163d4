// What a strategy is shown of a tablet, and the task that it answers with.
#pragma once

#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "storage/compaction/cause.h"
#include "storage/compaction/table_info.h"
#include "storage/rows/row_family.h"

namespace cairn::storage {

struct LsmView {
  std::span<const SstableInfo> tables;  // newest run first; within a run by smallest key
  std::span<const uint64_t> busy;       // ids that are inputs of a compaction under way
  uint64_t now_ms = 0;                  // newest applied entry time: the tablet's own clock
  uint64_t free_bytes = ~0ull;          // on the disk; ~0: not known
  uint64_t applied_ms = 0;              // block rows die by this time, where `now_ms` lags for the sake of plain ones

  LsmView only(Family family) const;  // kPlain or kBlocks
};

struct CompactionPlan {
  enum class Kind : uint8_t {
    kMerge,  // write the inputs anew
    kMove,   // the inputs get another run and level; nothing is written
    kDrop,   // the inputs go: all their rows are dead and hide nothing
  };
  Kind kind = Kind::kMerge;
  // Requires: for every key, the versions in the inputs are neighbours in age, and newer than those in any run below
  // `output_run`.
  std::vector<uint64_t> inputs;
  uint64_t output_run = 0;
  uint32_t output_level = 0;
  uint64_t output_table_bytes_max = 0;  // a new table of the same run starts above this size
  // Every table is committed as soon as it is full, and what it holds leaves the inputs. Requires: whole runs, or
  // `down`.
  bool incremental = false;
  std::string from;   // what was done of it goes up to this key; the executor's
  bool down = false;  // the inputs are all that lies below any of them, and the output goes to the oldest of their runs
  // Of a sweep, which leaves out the rows that newer runs hide: about what will be left.
  std::optional<uint64_t> swept_to_bytes;
  std::string_view strategy;  // whose pick it is
  CompactionCause cause = CompactionCause::kSize;
  std::string reason;  // for logs, the admin API and golden files
};

}  // namespace cairn::storage
