// Tells what the lookup of a row meets in a tablet, for the trace of a command.
#pragma once

#include <cstdint>
#include <string_view>
#include <vector>

#include "storage/version/lookup.h"

namespace cairn::storage {

class Tablet;

struct ReadStep {
  enum class Place : uint8_t {
    kMemtable,
    kSealedMemtable,  // It waits for its flush.
    kRowCache,
    kRun,     // No table of the run spans the key.
    kFilter,  // The filter of a table has ruled the key out.
    kTable,   // A block of a table was searched.
  };
  enum class Finding : uint8_t { kNothing, kRow, kDeletion, kNeedsDisk };
  Place place = Place::kMemtable;
  Finding finding = Finding::kNothing;
  uint32_t level = 0;  // The level of the run or table.
  uint64_t table = 0;  // The number of the table's file.
  friend bool operator==(const ReadStep&, const ReadStep&) = default;
};

// Returns what Tablet::get_hashed() returns, and appends the places that it has looked at to `steps`, newest first.
// Thread safety: on the loop of the tablet.
Lookup get_row_with_read_steps(Tablet& tablet, std::string_view row_key, uint64_t hash, std::vector<ReadStep>& steps);

}  // namespace cairn::storage
