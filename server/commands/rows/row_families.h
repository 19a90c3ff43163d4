// Which rows the storage engine keeps in runs of their own: the sealed blocks of a keyspace with a retention.
#pragma once

#include "storage/rows/row_family.h"

namespace cairn::server {

// The id of the keyspace tells, so the answer is known before the directory is. They take the bytes of any row.
storage::RowFamilies row_families();

}  // namespace cairn::server
