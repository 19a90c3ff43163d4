#include "server/coordination/clients/range_lanes.h"

#include "base/plant.h"
#include "server/cluster/state/data_plane_metrics.h"
#include "server/cluster/state/node_state.h"
#include "server/ranges/ranges.h"
#include "server/replica/commit/ack_gate.h"
#include "server/replica/leadership.h"
#include "server/replica/replica.h"
#include "server/session/hub.h"
#include "storage/log/shared_log.h"

namespace cairn::server {
namespace {
// While a node has more uncommitted bytes, a pipeline waits for its replies at each change of range.
constexpr uint64_t kAtomicBytesMax = 8U << 20U;
}  // namespace

// A keyspace that acknowledges writes before their commit can lose any of them in a failover, so it promises no order.
Lane RangeLanes::lane_of(KeyPlace place, std::string_view key) const {
  if (consensus::is_convergent(place.keyspace)) return {Lane::Kind::kKeys};
  Replica* replica = is_ordered(place.keyspace) ? ranges_.find_replica_for_key(place, key) : ranges_.at(place);
  if (is_weak(replica != nullptr ? replica->log_driver().rule().mode : node_.gate(place.keyspace).mode))
    return {Lane::Kind::kKeys};
  if (replica == nullptr) {
    const std::optional<RangeId> range = ranges_.map().locate(place, key);
    return range ? Lane{Lane::Kind::kRange, *range} : Lane();
  }
  const bool has_all_keys = !is_ordered(place.keyspace) && replica->shape().has_all_slots();
  return {Lane::Kind::kRange, replica->range(), leads_alone(*replica), has_all_keys};
}

bool RangeLanes::tracks_key_uses(KeyspaceId keyspace) const {
  return hub_.size_limits != nullptr && tracks_uses(hub_.size_limits->cache_state_of(keyspace).policy);
}

// Each range collects the writes of a turn in its own entry, and the entries reach the WAL in any order. A crash must
// not keep the later write of a connection without the earlier one, so these entries share one durable
// write.
bool RangeLanes::try_change_local_range(uint64_t session, RangeId range, bool has_written) {
  if (has_waiting_command(session, range)) return false;
  if (!has_written || CAIRN_PLANTED("local-ranges-tear-pipeline")) return true;
  if (counters_.replica.pending_bytes > kAtomicBytesMax) return false;
  // Ranges that commit together send their messages in any order.
  if (Replica* replica = ranges_.find(range); replica != nullptr && replica->leadership() != nullptr &&
                                              replica->leadership()->batches().holds_message_of(session))
    return false;
  ranges_.log().begin_atomic_records();
  return true;
}

// Whether a command of the session for this range has not been evaluated yet.
bool RangeLanes::has_waiting_command(uint64_t session, RangeId range) {
  const Forwarding& forwarding = range_router_.forwarding();
  if (forwarding.busy(session, range) || forwarding.unrouted(session)) return true;
  if (counters_.replica.waiting_bytes == 0) return false;
  Replica* replica = ranges_.find(range);
  if (replica == nullptr) return true;
  return replica->leadership() != nullptr && replica->leadership()->runner().has_waiting_command(session);
}

}  // namespace cairn::server
