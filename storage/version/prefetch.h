// Brings what the lookups of several rows will read into the processor's caches.
#pragma once

#include <span>
#include <string>

#include "storage/cache/hot_rows.h"
#include "storage/version/version.h"

namespace cairn::storage {

// A lookup suffers several dependent CPU cache misses. This takes each step for all rows together, so that the misses
// overlap. It does no I/O, and does not affect block cache eviction.
void prefetch_rows(std::span<const std::string> row_keys, const Memtable& memtable, const HotRows& hot,
                   const Version& version, BlockCache& cache);

}  // namespace cairn::storage
