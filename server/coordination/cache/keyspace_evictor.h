// Does this node's part in keeping one keyspace within its size limit (docs/design/storage.md#eviction). It measures
// the ranges that this node leads, reports their sizes to the other nodes, evicts the keys that the VictimSearch finds,
// and holds back writes while eviction lags.
#pragma once

#include <map>
#include <vector>

#include "base/lifetime.h"
#include "server/cluster/state/data_plane_part.h"
#include "server/coordination/cache/size_balance.h"
#include "server/coordination/cache/victim_search.h"
#include "storage/census/row_class.h"

namespace cairn::server {

class KeyUseTable;
class RangeRouter;
class Ranges;
class Replica;

// All work happens in measure_and_evict(), which runs as a task of its own. So it never calls a replica that is on the
// stack. Invariant: a range is not measured while an eviction of its keys is unanswered or unapplied. So the freed
// bytes are either in the size or in `freed`, and never in both or neither. Thread safety: on the range loop.
class KeyspaceEvictor final : DataPlanePart, VictimSearch::Owner {
 public:
  KeyspaceEvictor(const DataPlanePart& part, Ranges& ranges, RangeRouter& router, KeyUseTable& uses,
                  KeyspaceId keyspace)
      : DataPlanePart(part), ranges_(ranges), router_(router), uses_(uses), keyspace_(keyspace) {}

  void set_limit(const SizeLimit& limit);
  void stop() { life_.end(); }  // Cancels all pending tasks and callbacks.
  void schedule_periodic_eviction_pass();
  void record_peer_range_sizes(const RangeSizesFrame& frame);
  void record_peer_eviction_ranks(NodeId from, const EvictionRanksFrame& frame);
  void record_written_bytes(const Replica& replica, size_t bytes);
  bool admit_or_hold_writes(RangeId range);

  uint64_t size() const { return balance_.size(); }
  bool full() const { return balance_.full(); }

 private:
  struct Heard {
    RangeSize size;
    Instant at = 0;
  };

  // VictimSearch::Owner
  void schedule_eviction_pass() override;
  void schedule_eviction_pass_after(Duration pause) override;
  void refresh_led_ranges() override;
  void report_soon() override { told_at_ = 0; }

  void measure_and_evict();
  void update_size_balance();
  void send_sizes_and_ranks_if_due();
  void resume_held_writes(bool ignore_limit);

  void start_size_measurement_if_due(RangeId range, LedRange& own);
  void record_measured_range_size(LedRange& own, const storage::RowSum& sum, uint64_t written, uint64_t freed);

  uint64_t estimate_victim_count(uint64_t bytes) const;
  size_t available_eviction_slots(uint64_t excess) const;
  void evict_chosen_victims();
  void evict_keys_from_range(RangeId range, KeyspaceId rows, const std::vector<std::string>& keys, uint64_t bytes);
  void resume_writes_then_evict_one(const std::vector<Victim>& in_use);

  Ranges& ranges_;
  RangeRouter& router_;
  KeyUseTable& uses_;
  const KeyspaceId keyspace_;
  Lifetime life_;
  SizeLimit limit_;
  SizeBalance balance_;
  LedRanges led_;
  std::map<RangeId, Heard> heard_;  // The last known size of each range that this node does not lead.
  uint64_t serials_ = 0, resumptions_ = 0;
  uint64_t written_ = 0;  // The bytes written since all ranges were last scheduled for measurement.
  VictimSearch search_{*this, {*this, ranges_, uses_, limit_, balance_, led_, life_}};
  uint64_t large_key_bytes_ = 0;        // The size of the largest key that was written or evicted lately.
  uint64_t victim_bytes_ = UINT64_MAX;  // The mean size of the keys of the last eviction.
  RangeSizesFrame told_;
  Instant told_at_ = 0;
  bool told_no_victims_ = false;
  bool evaluating_own_ = false;  // The next write is an eviction, which adds nothing to the size.
  Instant paused_until_ = 0;     // Eviction pauses until this time, after an attempt that freed nothing.
  Instant held_since_ = 0;
  bool woken_ = false, timer_set_ = false;
  bool ticked_ = false, just_measured_ = false;
  bool holds_ = false;    // A write may be waiting for the limit.
  bool passing_ = false;  // While this is set, writes are admitted even above the limit.
};

}  // namespace cairn::server
