// SCAN, CLUSTERSCAN, KEYS and RANDOMKEY: asks one range after another for pages of keys and puts their replies
// together.
#pragma once

#include <optional>
#include <utility>
#include <vector>

#include "server/routing/range_walk.h"

namespace cairn::server {

class KeyspaceWalk final : public RangeWalk {
 public:
  using Slots = std::vector<std::pair<uint16_t, uint16_t>>;  // first and last of each stretch, sorted
  using RangeWalk::RangeWalk;
  // A page may run past a stretch that does not end with its range. `level` is that of the cluster.
  void start(Argv argv, Slots slots, uint32_t level);

 private:
  void set_out(Argv argv);
  uint64_t from(uint64_t cursor) const;  // the first position of slots_ from there on; kScanCursorEnd: none
  uint64_t random_position() const;
  void take_keys(std::string_view keys, uint64_t count);
  void ask() override;
  void rewind() override;
  void resumed(std::string_view position);
  void page(std::string_view reply);
  void more(uint64_t looked_at);  // after a page: goes on, or answers
  void finish_in_tag();
  void finish();

  Slots slots_;
  uint32_t level_ = 0;
  std::optional<uint16_t> slot_;  // CLUSTERSCAN: the only one
  uint64_t cursor_ = 0;
  std::string after_;        // the last row, while the cursor is within a tag of a compound keyspace
  bool has_looked_ = false;  // SCAN: at some key
  uint64_t begin_ = 0;       // RANDOMKEY: where it began
  bool wrapped_ = false;     // RANDOMKEY: it went on at the beginning of the keyspace
  uint64_t count_ = 1000;    // keys that are still to be looked at
  std::string keys_;         // as bulk strings
  uint64_t found_ = 0;
};

}  // namespace cairn::server
