// Deletes objects from a store whose lock may protect some of them.
#pragma once

#include "server/backup/object_store.h"

namespace cairn::server::backup {

// Deletes objects of one folder, and returns those that a lock still protects. Any other failure is an error.
Result<DetailedListing> remove_unless_locked(ObjectStore& objects, const std::string& folder,
                                             std::span<const std::string> names, const GoOn& check_cancelled);

}  // namespace cairn::server::backup
