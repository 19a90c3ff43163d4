// The chunks of a long string that one command reads or changes.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string>
#include <vector>

#include "server/commands/key_access.h"

namespace cairn::server {

// Loads the chunks that a command touches into `text`, one after another in their order. So bits on both sides of a
// chunk boundary stay adjacent.
class TouchedChunks {
 public:
  // `key` is a loaded string in chunks. Zero bytes fill it up to `bytes_min`.
  TouchedChunks(KeyAccess& key, size_t bytes_min);

  void touch(uint64_t bit);  // Marks the chunk that has this bit. Call it before read().
  KeyState read(WorkBudget& work);
  // Returns the offset in `text` of a touched bit. A bit beyond the end of the string is beyond the end of `text` too.
  uint64_t place_of(uint64_t bit) const;
  // Only chunks that have changed or grown are written.
  KeyState write();

  std::string text;

 private:
  KeyAccess& key_;
  size_t chunk_bytes_;
  size_t length_;
  std::vector<size_t> numbers_;
  std::vector<std::string_view> stored_;  // The stored bytes of each chunk in `numbers_`.
};

}  // namespace cairn::server
