// The input and the output of a compaction strategy.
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
  uint64_t free_bytes = ~0ull;          // The free disk space, or ~0 if unknown.
  // The time by which block rows expire. `now_ms` may be held back to keep expired plain rows.
  uint64_t applied_ms = 0;

  LsmView only(Family family) const;  // Returns the tables of one row family, which must not be kBoth.
};

struct CompactionPlan {
  enum class Kind : uint8_t {
    kMerge,  // write the inputs anew
    kMove,   // the inputs get another run and level; nothing is written
    kDrop,   // delete the inputs unread: all their rows have expired, and they shadow no older rows
  };
  Kind kind = Kind::kMerge;
  // Requires: for every key, the versions in the inputs are neighbours in age, and newer than those in any run below
  // `output_run`.
  std::vector<uint64_t> inputs;
  uint64_t output_run = 0;
  uint32_t output_level = 0;
  uint64_t output_table_bytes_max = 0;  // a new table of the same run starts above this size
  // Commits each output table as soon as it is full, and trims its keys from the inputs, which bounds temporary disk
  // space. Requires: the inputs are whole runs, or `down` is set.
  bool incremental = false;
  std::string from;  // The key at which an incremental compaction resumes. Strategies leave it empty.
  // The inputs include every older table that overlaps them, and the output goes to the oldest of their runs.
  bool down = false;
  // Set only for a sweep (see sweep.h). It is the estimated size of the output.
  std::optional<uint64_t> swept_to_bytes;
  std::string_view strategy;  // The name of the strategy that made this plan.
  CompactionCause cause = CompactionCause::kSize;
  std::string reason;  // for logs, the admin API and golden files
};

}  // namespace cairn::storage
