// The state that the parts of one replica share. It outlives every leadership of the replica.
#pragma once

#include <algorithm>
#include <memory>
#include <string>
#include <vector>

#include "base/lifetime.h"
#include "server/call/trace/trace_recorder.h"
#include "server/commands/rows/retention.h"
#include "server/replica/commit/due_keys.h"
#include "server/replica/commit/load_sample.h"
#include "server/replica/commit/log_driver.h"
#include "server/replica/commit/range_clock.h"
#include "server/replica/commit/replica_host.h"
#include "server/replica/evaluation/expiring_keys.h"
#include "server/replica/evaluation/intents.h"
#include "server/replica/evaluation/key_uses.h"
#include "server/replica/evaluation/replica_options.h"
#include "server/replica/waiting/blocking_receipts.h"
#include "server/replica/waiting/write_receipts.h"

namespace cairn::storage {
class Tablet;
}  // namespace cairn::storage

namespace cairn::server {

// How the current leadership has begun. A feed needs this to tell whether a failover may have taken writes back.
struct Succession {
  Term asked_in = {};         // The leader of this term has asked the replica to take over.
  bool was_asked = false;     // The leadership stems from such a request.
  bool is_unsettled = false;  // There was an earlier leader, and the feed has yet to decide on a gap marker.
};

struct ReplicaState {
  const consensus::ReplicatedLog& core() const { return log.core(); }
  bool convergent() const { return consensus::is_convergent(shape.keyspace_id); }
  // Whether no other leader can exist at `now`, and whether a read may rely on that without asking a quorum.
  bool has_lease(Instant now) const { return core().may_serve(std::max(now, host.leases_void_until(false))); }
  bool may_read_by_lease(Instant now) const { return core().may_serve(std::max(now, host.leases_void_until(true))); }
  // False: a read certainly has to wait for a quorum. This does not ask the clock, so true promises nothing.
  bool may_read_at_once() const { return may_read_by_lease(served_at); }
  void touch() const { host.schedule_replica(self); }
  // These functions note a step of the call, if it is traced.
  void trace(const ReplyTarget& target, const consensus::ProtocolEvent& event) const {
    if (target.trace != 0) [[unlikely]]
      traces.add(target.trace, range, event);
  }
  void trace_wait(const ReplyTarget& target, const char* for_what) const {
    if (target.trace != 0) [[unlikely]]
      traces.add_wait(target.trace, range, for_what);
  }

  ReplicaHost& host;
  Replica& self;
  const RangeId range;
  const ReplicaId id;
  // The range's bounds and its planned move, split or merge, as of the newest applied entry.
  sharding::RangeDescriptor shape;
  storage::Tablet& tablet;
  LogDriver& log;
  const ReplicaOptions options;
  BlockingReceipts receipts;
  WriteReceipts write_receipts;
  const Loop& loop = host.loop();
  ReplicaReplies& replies = host.replies();
  ReplicaAdmission& admission = host.admission();
  TraceRecorder& traces = loop.traces();
  ReplicaMetrics& metrics = host.metrics();
  const std::shared_ptr<const SubscriberCounts> audience = host.audience();
  const Lifetime life = {};
  RangeClock clock = {};
  Retention retention = {};
  KeyUses uses = {};
  std::weak_ptr<ExpiringKeys> expiring_keys = {};  // The list of keys with a TTL, if the keyspace's evictor keeps one.
  Intents intents{shape.keyspace_id};
  DueKeys due_keys{*this};
  Succession succession = {};
  LoadSample load = {};
  bool copies_full = false;  // So many other replicas have a full disk that no write would commit.
  Instant served_at = 0;     // When the lease was last checked for a read.
  Instant next_move_at = 0;  // The leader takes no further step in moving the range's replicas before this time.
  size_t free_reads = 0;     // The long reads that run in the background without holding their keys.
  // The newest arrival time given to a blocked client, and the newest TIME given to a script.
  uint64_t arrival_us = 0, script_us = 0;
  // Count this replica's leaderships and evaluated commands. Together they tell when a WATCH began (RowView::Moment).
  uint64_t leaderships = 0, evaluations = 1;
  // The number of the newest read round, in which a majority confirms that this node still leads.
  uint64_t last_round = 0;
};

}  // namespace cairn::server
