// Keeps the outdated rows of a replica while they are all that a standby zone has of some keys, or while the range of
// these keys has no quorum. Turns them into a range if a recovery finds nothing newer
// (docs/operating/two-data-centers.md).
//
// A replica gives up rows before their successor is there in two ways. A snapshot from after a split narrows it, while
// the other half still awaits its own snapshot. Or it is removed, because its node was silent for too long. In both
// cases its files are first linked into a *retained copy*: a tablet without a replica or a log, which serves nothing.
#pragma once

#include <map>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "base/result.h"
#include "consensus/replicated_log.h"
#include "server/cluster/state/data_plane_part.h"
#include "sharding/range_descriptor.h"

namespace cairn::storage {
struct Checkpoint;
}  // namespace cairn::storage

namespace cairn::server {

class NodeStorage;
class Ranges;
class Replica;

// Thread safety: on the range loop.
class RetainedCopies : DataPlanePart {
 public:
  RetainedCopies(const DataPlanePart& part, NodeStorage& storage, Ranges& ranges)
      : DataPlanePart(part), storage_(storage), ranges_(ranges) {}

  // The tablets of copies have ids that no range gets.
  static bool is_copy(RangeId tablet) { return tablet >= kFirstId; }
  // Whether a recovery has ordered this node to make the range's first replica from a copy.
  bool is_source_of(const sharding::RangeDescriptor& row) const;
  // The descriptor of each copy, by the id of its tablet.
  const std::map<RangeId, sharding::RangeDescriptor>& all() const { return copies_; }

  Result<void> load();  // Call it once, when the node starts.
  // True: the replica's rows from `from_key` on may be discarded. Otherwise a copy is being made, so ask again later.
  bool prepare_to_discard(Replica& replica, std::string_view from_key = {});
  // Takes the next step towards the replica of a range for which is_source_of() holds.
  Result<void> create_replica(const sharding::RangeDescriptor& row);
  Result<void> drop_needless_copies();
  void on_quorums_changed();  // A copy may have been retained only because its range had no quorum.
  void drop_corrupt_copy(RangeId tablet, const Error& error);

  uint64_t bytes() const;
  // If the copies have all keys of the range: the time up to which they have its writes.
  std::optional<uint64_t> complete_until_ms(const sharding::RangeDescriptor& row) const;

 private:
  static constexpr RangeId kFirstId{uint64_t{1} << 62};

  bool is_needed(const sharding::RangeDescriptor& shape, std::string_view from_key, const Replica* departing) const;
  bool is_copy_of(const sharding::RangeDescriptor& copy, const Replica& replica) const;
  void install_copy(RangeId tablet, const sharding::RangeDescriptor& shape, const storage::Checkpoint& checkpoint,
                    std::vector<consensus::Entry> unapplied);
  void cut_copy(RangeId tablet, uint32_t slot, const std::string& key);
  void turn_into_replica(RangeId tablet, sharding::RangeDescriptor row);
  void finish_step(std::vector<RangeId> ids, const Result<void>& result);
  void read_descriptor(RangeId tablet);

  NodeStorage& storage_;
  Ranges& ranges_;
  std::map<RangeId, sharding::RangeDescriptor> copies_;
  std::set<RangeId> busy_;  // The copies and ranges for which a step is under way, or has just failed.
  RangeId last_id_ = kFirstId;
};

}  // namespace cairn::server
