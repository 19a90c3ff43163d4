// What must hold for the SSTables of a tablet at every moment.
#pragma once

namespace cairn::storage {

struct Version;

// Returns the first broken invariant, or null. Runs are in order of age, the tables of a run are sorted and disjoint,
// and each total agrees with its tables.
const char* check_invariants(const Version& version);

}  // namespace cairn::storage
