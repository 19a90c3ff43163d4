// What the parts of a replica share. All of it outlives every leadership.
#pragma once

#include <memory>
#include <string>
#include <vector>

#include "base/lifetime.h"
#include "server/replica/commit/load_sample.h"
#include "server/replica/commit/log_driver.h"
#include "server/replica/commit/range_clock.h"
#include "server/replica/commit/replica_host.h"
#include "server/replica/evaluation/intents.h"
#include "server/replica/evaluation/long_strings.h"
#include "server/replica/evaluation/replica_options.h"
#include "server/replica/evaluation/retention.h"
#include "server/replica/waiting/receipts.h"
#include "server/replica/waiting/write_receipts.h"

namespace cairn::storage {
class Tablet;
}  // namespace cairn::storage

namespace cairn::server {

struct ReplicaState {
  const consensus::ReplicatedLog& core() const { return log.core(); }
  bool convergent() const { return consensus::is_convergent(shape.keyspace_id); }
  void touch() const { host.touch(self); }

  ReplicaHost& host;
  Replica& self;
  const RangeId range;
  const ReplicaId id;
  sharding::RangeDescriptor shape;  // as of the newest applied entry
  storage::Tablet& tablet;
  LogDriver& log;
  const ReplicaOptions options;
  Receipts receipts;
  WriteReceipts write_receipts;
  const Loop& loop = host.loop();
  ReplicaMetrics& metrics = host.metrics();
  const std::shared_ptr<const SubscriberCounts> audience = host.audience();
  const Lifetime life = {};
  RangeClock clock = {};
  Retention retention = {};  // of its keyspace
  OpenChunks open_chunks = {};
  Intents intents{shape.keyspace_id};
  std::vector<std::string> due_keys = {};  // meta rows of expired keys, which the tablet gives only once
  LoadSample load = {};
  bool copies_full = false;
  Instant served_at = 0;
  Instant next_move_at = 0;
  size_t free_reads = 0;                      // long ones that are under way, and hold no keys
  uint64_t arrival_us = 0, script_us = 0;     // the newest that a blocked client and a script were given
  uint64_t leaderships = 0, evaluations = 1;  // they date a watch (RowView::Moment)
  uint64_t last_round = 0;                    // the newest read round that was given out
};

}  // namespace cairn::server
