// Which rows the storage engine keeps in runs of their own: the sealed blocks of a keyspace with a retention.
#pragma once

#include "storage/rows/row_family.h"

namespace cairn::server {

// The id of the keyspace in a row key decides, so the answer is known before the directory is. The functions accept any
// row.
storage::RowFamilies row_families();

}  // namespace cairn::server
