// SCAN, CLUSTERSCAN, KEYS and RANDOMKEY: asks one range after another for pages of keys and puts their replies
// together.
#pragma once

#include <optional>
#include <utility>
#include <vector>

#include "server/cluster/router/range_walk.h"

namespace cairn::server {

class KeyspaceWalk final : public RangeWalk {
 public:
  // Sorted intervals of slots, each given by its first and its last slot.
  using Slots = std::vector<std::pair<uint16_t, uint16_t>>;
  using RangeWalk::RangeWalk;
  void start(Argv argv, Slots slots);  // Begins the walk. Each interval of `slots` must consist of whole ranges.

 private:
  void set_out(Argv argv);
  // Returns the first cursor position at or after `cursor` that lies in `slots_`, or kScanCursorEnd if there is none.
  uint64_t from(uint64_t cursor) const;
  uint64_t random_position() const;
  void take_keys(std::string_view keys, uint64_t count);
  void ask() override;
  void resumed(std::string_view position);
  void page(std::string_view reply);
  void more(uint64_t looked_at);  // After a page of keys has come, asks for the next one or sends the reply.
  void finish_in_tag();
  void finish();

  Slots slots_;
  std::optional<uint16_t> slot_;  // The single slot that a CLUSTERSCAN walks over.
  uint64_t cursor_ = 0;
  // In a compound keyspace, the last row that was read while the cursor is among the keys of one {tag}.
  std::string after_;
  bool has_looked_ = false;  // This SCAN has looked at one key or more.
  uint64_t begin_ = 0;       // The random position at which RANDOMKEY began its search.
  bool wrapped_ = false;     // RANDOMKEY has reached the end of the keyspace, and has wrapped around to its beginning.
  uint64_t count_ = 1000;    // keys that are still to be looked at
  std::string keys_;         // The keys found so far, encoded as RESP bulk strings.
  uint64_t found_ = 0;
};

}  // namespace cairn::server
