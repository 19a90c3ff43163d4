// Which writes of a connection WAIT and WAITAOF ask about.
#pragma once

#include <optional>
#include <set>

#include "base/key_place.h"
#include "server/commands/blocking/wait_request.h"
#include "sharding/slot.h"

namespace cairn::server {

// Remembers where a connection has written: in which of 64 equal intervals of the slots of the keyspace `default`, and
// in which other keyspaces.
class WrittenSlots {
 public:
  void add(KeyPlace place) {
    if (is_default(place.keyspace)) {
      stretches_ |= uint64_t{1} << (place.slot / kWidth);
    } else {
      others_.insert(place.keyspace);
    }
  }
  void add_all(KeyspaceId keyspace) { is_default(keyspace) ? void(stretches_ = ~uint64_t{0}) : add({keyspace, 0}); }
  void add_early() { early_ = true; }  // Notes a write that was answered before its commit.
  bool early() const { return early_; }
  bool empty() const { return stretches_ == 0 && others_.empty(); }
  const std::set<KeyspaceId>& others() const { return others_; }
  // Whether WAIT must ask about the slots from `first` to `last`. For a connection that has written nothing, it must
  // ask about all slots.
  bool concerns(uint32_t first, uint32_t last) const {
    return empty() || (stretches_ & (~uint64_t{0} << (first / kWidth)) & (~uint64_t{0} >> (63 - last / kWidth))) != 0;
  }

 private:
  static constexpr uint32_t kWidth = sharding::kSlots / 64;
  uint64_t stretches_ = 0;
  std::set<KeyspaceId> others_;
  bool early_ = false;
};

}  // namespace cairn::server
