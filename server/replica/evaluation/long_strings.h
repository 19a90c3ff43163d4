// Strings that are too long for one log entry. Their bytes are replicated as chunk rows under a fresh version. A meta
// row or an element row names that version afterwards.
#pragma once

#include <cstdint>
#include <string>

#include "server/commands/rows/row_view.h"
#include "storage/rows/write_batch.h"

namespace cairn::server {

// A long string, or the long value of an element, on its way into the log.
struct LongString {
  std::string key_prefix;
  uint64_t owner = 0;  // The version of the element's collection. 0: the value is a string key.
  std::string bytes = {};
  uint64_t version = kChunksToCome;
  uint64_t proposed = 0;  // This many bytes have been put into batches.
  bool used = false;      // The last evaluation of the command has asked for this version.
  bool complete() const { return proposed == bytes.size(); }
  std::string rows_prefix() const;
  // Puts the next chunk row into the batch, and returns its size.
  size_t put_next_chunk(storage::WriteBatch& batch, size_t chunk_bytes);
};

// The version of a new collection whose long elements are on their way into the log.
struct NewOwner {
  std::string key_prefix;
  uint64_t version = 0;
  bool used = false;  // The last evaluation of the command has asked for this version.
};

}  // namespace cairn::server
