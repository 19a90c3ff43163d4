// Which rows the storage engine keeps in runs of their own: the sealed blocks of a keyspace with a retention.
// It also learns here which rows form a group.
#pragma once

#include "storage/rows/row_family.h"

namespace cairn::server {

// Returns the functions that assign rows to separately stored families. They need only the keyspace id in the row key,
// so they work before the cluster's metadata is loaded. They accept any row.
storage::RowFamilies row_family_classifiers();

}  // namespace cairn::server
