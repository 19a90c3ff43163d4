// The numbers of keys that INFO keyspace shows to a plain client, put together from what the replicas count.
#pragma once

#include <map>
#include <span>
#include <string>

#include "server/call/loop.h"
#include "server/call/peers.h"

namespace cairn::server {

class Ranges;
struct NodeState;

// A tablet that a split or merge has just made does not know its number of keys. Until it has counted them, the number
// of its parents stands in (Ranges::inherited_keys()), so that no monitor sees a database lose its keys.
class KeyCounter {
 public:
  KeyCounter(const Loop& loop, const NodeState& node, Ranges& ranges) : loop_(loop), node_(node), ranges_(ranges) {}

  void recount_split_or_merged_ranges();  // Makes the tablets that a split or merge has created count their keys.
  std::string encode_local_counts()
      const;  // Returns the counts of all replicas on this node, for sum_node_reports() on any node.
  // Counts each range once, by the replica that has applied most. A range that no report names counts as empty. If a
  // split or merge has made that range, a complete sum of the last minute is returned instead.
  KeyCounts sum_node_reports(std::span<const std::string> reports) const;

 private:
  struct Counting {
    uint64_t generation = 0;
    bool done = false;
  };

  bool has_counted(RangeId range, uint64_t generation) const;
  void drop_inherited_counts_if_recounted();

  const Loop& loop_;
  const NodeState& node_;
  Ranges& ranges_;
  std::map<RangeId, Counting> countings_;
  Instant next_look_ = 0;
  mutable KeyCounts complete_;
  mutable Instant complete_until_ = 0;
};

}  // namespace cairn::server
