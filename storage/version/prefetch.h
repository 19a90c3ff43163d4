// Brings what the lookups of several rows will read into the processor's caches.
#pragma once

#include <span>
#include <string>

#include "storage/cache/hot_rows.h"
#include "storage/version/version.h"

namespace cairn::storage {

// A lookup waits for memory several times, one after the other. Here all rows take each of these steps together. It
// reads no file, and counts as no use of a block.
void prefetch_rows(std::span<const std::string> row_keys, const Memtable& memtable, const HotRows& hot,
                   const Version& version, BlockCache& cache);

}  // namespace cairn::storage
