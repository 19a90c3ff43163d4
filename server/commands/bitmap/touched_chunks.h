// The chunks of a long string that one command reads or changes.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string>
#include <vector>

#include "server/commands/key_access.h"

namespace cairn::server {

// The chunks lie in `text` one behind the other, in their order. So bits on both sides of a border stay neighbours.
class TouchedChunks {
 public:
  // `key` is a loaded string in chunks. Zero bytes fill it up to `bytes_min`.
  TouchedChunks(KeyAccess& key, size_t bytes_min);

  void touch(uint64_t bit);  // Marks the chunk that has this bit. Call it before read().
  KeyState read(WorkBudget& work);
  // The place of a touched bit in `text`. One that lies behind the string lies behind `text` too.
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
