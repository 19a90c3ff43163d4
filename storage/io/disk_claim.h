// Every writer claims disk space before it writes a file, so that two writers never rely on the same free space.
#pragma once

#include <cstdint>
#include <functional>
#include <optional>

#include "base/temp_bytes.h"

namespace cairn::storage {

enum class DiskUse : uint8_t {
  kOwed,        // A flush, a segment of the log or an edit of a manifest. It is always granted.
  kFreeing,     // A compaction that is known to free space. It may use the space of the reserve file.
  kCompaction,  // Any other compaction. It gets at most half of the room that is left for writes.
  kIncoming,    // Data that the node does not have yet, such as a snapshot.
};

// Returns the claim, or nothing if the bytes are refused. The holder lowers the claim as it writes, and ends it when it
// has written all. It is called on the loop.
using ClaimDisk = std::function<std::optional<TempBytes>(uint64_t bytes, DiskUse use)>;

// An empty `claim` grants everything.
inline std::optional<TempBytes> try_claim(const ClaimDisk& claim, uint64_t bytes, DiskUse use) {
  return claim ? claim(bytes, use) : TempBytes();
}

inline TempBytes claim_owed(const ClaimDisk& claim, uint64_t bytes) {
  return try_claim(claim, bytes, DiskUse::kOwed).value_or(TempBytes());
}

}  // namespace cairn::storage
