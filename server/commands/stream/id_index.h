// An ordered set of stream ids (docs/internals/formats/collections.md).
#pragma once

#include <functional>
#include <string>

#include "server/commands/sorted_set/counted_tree.h"
#include "server/commands/stream/stream_id.h"

namespace cairn::server {

// The index is a tree whose nodes are looked up one by one. So a walk never passes what was deleted, as a scan of rows
// does.
class IdIndex {
 public:
  IdIndex(Collection& rows, std::string prefix, CountedTree::Shape shape) : tree_(rows, std::move(prefix), shape) {}

  // Both ends are included. `visit` returns false to stop.
  void visit_ids(StreamId low, StreamId high, End from, uint64_t expected, const std::function<bool(StreamId)>& visit);
  // The id enters, or leaves if it is there. Walks see that after write_pending_changes().
  void toggle_membership(StreamId id);
  CountedTree::Shape write_pending_changes();

 private:
  CountedTree tree_;
};

}  // namespace cairn::server
