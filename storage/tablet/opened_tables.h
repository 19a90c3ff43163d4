// Opens the SSTables of a store that starts. Internal to storage/.
#pragma once

#include <optional>
#include <vector>

#include "storage/tablet/store_impl.h"

namespace cairn::storage {

struct OpenedTables {
  Tables tables;
  std::optional<Error> damage;  // A file of the tablet is damaged or missing.
};

// Returns the tables of each tablet of `state`, in its order. They have the filters that `keeper` chooses.
// The threads of `background` help with many tables, but the call does not depend on them.
Result<std::vector<OpenedTables>> open_all_tables(const StoreShared& shared, BackgroundExecutor& background,
                                                  const ManifestState& state, const RowFamilies& families,
                                                  FilterKeeper& keeper);

}  // namespace cairn::storage
