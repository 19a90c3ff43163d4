// Strings that are too long for one log entry. Their bytes are replicated as chunk rows under a fresh version. A meta
// row or an element row names that version afterwards.
#pragma once

#include <cstdint>
#include <map>
#include <string>
#include <string_view>

#include "server/commands/rows/row_view.h"
#include "storage/rows/write_batch.h"

namespace cairn::server {

// A string, or the value of an element, on its way into the log.
struct LongString {
  std::string key_prefix;
  uint64_t owner = 0;  // the version of the element's collection; 0: a string
  std::string bytes = {};
  uint64_t version = kChunksToCome;
  uint64_t proposed = 0;  // bytes
  bool used = false;      // by the last evaluation
  bool complete() const { return proposed == bytes.size(); }
  std::string rows_prefix() const;
  size_t put_chunk(storage::WriteBatch& batch, size_t chunk_bytes);  // the next one; returns its bytes
};

// The version of a new collection whose elements are on their way.
struct NewOwner {
  std::string key_prefix;
  uint64_t version = 0;
  bool used = false;  // by the last evaluation
};

// The chunk rows that no row names yet. Every replica tracks them. A new leader removes them, because their command
// starts again. Pure.
class OpenChunks {
 public:
  void applied(std::string_view operations);
  void clear() { prefixes_.clear(); }
  // What the keys of the chunk rows begin with, by version.
  const std::map<uint64_t, std::string>& prefixes() const { return prefixes_; }

 private:
  void applied_put(std::string_view row_key, std::string_view value);

  std::map<uint64_t, std::string> prefixes_;
};

}  // namespace cairn::server
