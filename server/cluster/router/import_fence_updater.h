// Tells each replica which import its keyspace follows (docs/internals/decisions/imports.md#the-fence).
#pragma once

#include <map>

#include "server/cluster/state/shard_part.h"

namespace cairn::server {

class Ranges;
class Replica;
class SystemRowStore;

// Invariant: a leader takes the writes of an import only after its node has caught up with group 0 in the same term.
// So it knows at least what every earlier leader of its range knew, and the fence of a range never goes back.
// Thread safety: on the range loop.
class ImportFenceUpdater : ShardPart {
 public:
  ImportFenceUpdater(const ShardPart& part, Ranges& ranges, SystemRowStore& shared)
      : ShardPart(part), ranges_(ranges), shared_(shared) {}

  uint64_t import_for(const Replica& replica) const;  // The import that the replica follows, as in RowView::import.
  void confirm_leaders();  // Catches up with group 0, for the leaders that still have kUnconfirmedImport.
  void forget(RangeId range) { confirmed_.erase(range); }

 private:
  Ranges& ranges_;
  SystemRowStore& shared_;
  std::map<RangeId, Term> confirmed_;
  bool asking_ = false;
};

}  // namespace cairn::server
