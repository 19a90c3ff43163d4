// WAIT and WAITAOF.
#pragma once

#include <optional>

#include "server/commands/command.h"
#include "sharding/slot.h"

namespace cairn::server {

// Where a connection has written, in 64 stretches of slots.
class WrittenSlots {
 public:
  void add(uint16_t slot) { stretches_ |= uint64_t{1} << (slot / kWidth); }
  void add_all() { stretches_ = ~uint64_t{0}; }
  // A connection that has written nothing asks about all slots.
  bool concerns(uint32_t first, uint32_t last) const {
    return stretches_ == 0 ||
           (stretches_ & (~uint64_t{0} << (first / kWidth)) & (~uint64_t{0} >> (63 - last / kWidth))) != 0;
  }

 private:
  static constexpr uint32_t kWidth = sharding::kSlots / 64;
  uint64_t stretches_ = 0;
};

struct CopyRequest {
  bool with_local = false;  // WAITAOF
  int64_t followers = 0;
  uint64_t timeout_ms = 0;
  int64_t certain = 0;  // followers that have every acknowledged write

  // Returns the error, or nothing.
  std::string_view parse(Argv argv);
  void answer(int64_t reached, RespWriter& reply) const;
};

}  // namespace cairn::server
