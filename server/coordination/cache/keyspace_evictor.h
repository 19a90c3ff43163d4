// Keeps one keyspace within its size limit, as far as that is up to this node (docs/design/storage.md#eviction).
// It weighs the ranges that are led here, tells the other nodes, walks through the keys, and evicts the worst ones.
#pragma once

#include <map>
#include <vector>

#include "base/lifetime.h"
#include "server/cluster/state/data_plane_part.h"
#include "server/coordination/cache/size_balance.h"
#include "server/coordination/cache/victim_walk.h"
#include "storage/census/row_class.h"

namespace cairn::server {

class KeyUseTable;
class RangeRouter;
class Ranges;
class Replica;

// All work happens in step(), which runs as a task of its own. So it never calls a replica that is on the stack.
// Invariant: a range is not weighed while an eviction of its keys is unanswered or unapplied. So the freed bytes are
// either in the weight or in `freed`, and never in both or neither.
// Thread safety: on the range loop.
class KeyspaceEvictor : DataPlanePart {
 public:
  KeyspaceEvictor(const DataPlanePart& part, Ranges& ranges, RangeRouter& router, KeyUseTable& uses,
                  KeyspaceId keyspace)
      : DataPlanePart(part), ranges_(ranges), router_(router), uses_(uses), keyspace_(keyspace) {}

  void set_limit(const SizeLimit& limit);
  void stop() { life_.end(); }  // No task and no answer reaches it afterwards.
  void tick();
  void take(const RangeSizesFrame& frame);
  void take(NodeId from, const EvictionRanksFrame& frame);
  void wrote(const Replica& replica, size_t bytes);
  bool admits(RangeId range);

  uint64_t size() const { return balance_.size(); }
  bool full() const { return balance_.full(); }

 private:
  // A range that is led here.
  struct Led {
    uint64_t serial = 0;  // Tells this entry from an earlier one of the same range, whose answers may still come.
    Term term = {};
    uint64_t generation = 0;
    bool weighed = false;  // `size` is this leader's own figure.
    bool weighing = false, evicting = false;
    bool weighing_due = true;
    LogIndex weighed_at = {};  // The applied index at the last weighing.
    LogIndex evicted_at = {};  // The last eviction is applied together with this index.
    RangeSize size = {};
    Instant exhausted_at = 0, evicting_since = 0;
    // These count the bytes since the last weighing began.
    uint64_t written = 0, freed = 0;
    RangeSize size_at_entry = {};  // The size when the walk last entered the range.
    bool found = false;            // Since then the walk has found a key that the policy may evict.
    std::shared_ptr<ExpiringKeys> expiring = {};
    uint64_t expiring_at_overflow = UINT64_MAX;  // So many keys with an expiry were too many for a list.
  };
  struct Heard {
    RangeSize size;
    Instant at = 0;
  };
  struct HeardRanks {
    NodeRanks node;
    Instant at = 0;
  };
  // What this node knows for comparing its ranks with those of the other nodes.
  struct Ranking {
    std::map<NodeId, HeardRanks> heard;
    bool changed = false;                      // The shares have to be found anew.
    bool untold = false;                       // The other nodes lack the ranks of the last sample.
    double own_fraction = kEvictableFraction;  // So many of the keys here are among the worst of the keyspace.
    Instant near_limit_since = kNever;
    // A node without a share of the excess takes a sample at each tick all the same, or its ranks would never change.
    bool survey_due = false;
    uint64_t sampled_at_size = 0;  // The size of the keyspace at the end of the last sample.
  };

  void wake();
  void wake_after(Duration pause);
  void step();
  Led* led(RangeId range, uint64_t serial);
  void follow_leaders();
  void settle();
  void tell_peers();
  void resume_writes(bool all);

  void weigh(RangeId range, Led& own);
  void weighed(Led& own, const storage::RowSum& sum, uint64_t written, uint64_t freed);

  bool is_ranked() const;
  bool rerank(RankSurvey::Landmark& landmark) const;
  NodeRanks own_ranks();
  void share_by_ranks();
  bool awaits_ranks() const;

  void walk_on();
  void end_sample();
  void enter_range(RangeId range, Led& own);
  void fetch_page(const VictimWalk::Page& wanted, uint64_t serial);
  void take_page(RangeId range, Led& own, ExpiringKeys::Page rows, std::string after);
  uint64_t victims_for(uint64_t bytes) const;

  size_t ranges_that_may_evict(uint64_t excess) const;
  void evict();
  void evict_from(RangeId range, KeyspaceId rows, const std::vector<std::string>& keys, uint64_t bytes);
  void free_victims(const std::vector<Victim>& in_use);

  Ranges& ranges_;
  RangeRouter& router_;
  KeyUseTable& uses_;
  const KeyspaceId keyspace_;
  Lifetime life_;
  SizeLimit limit_;
  SizeBalance balance_;
  std::map<RangeId, Led> led_;
  std::map<RangeId, Heard> heard_;  // The last size of each range that has had another leader, or none.
  uint64_t serials_ = 0, resumptions_ = 0;
  uint64_t written_ = 0;  // The bytes that were written since weighing was last due.
  VictimWalk walk_;
  bool fetching_ = false;
  Ranking ranking_;
  uint64_t large_key_bytes_ = 0;        // The size of the largest key that was written or evicted lately.
  uint64_t victim_bytes_ = UINT64_MAX;  // The mean weight of the keys of the last eviction.
  std::vector<Victim> victims_;         // The one to go first is the last.
  RangeSizesFrame told_;
  Instant told_at_ = 0;
  bool told_no_victims_ = false;
  bool evaluating_own_ = false;  // The next write is an eviction, which adds nothing to the size.
  Instant paused_until_ = 0;     // The last eviction has achieved nothing.
  Instant held_since_ = 0;
  bool shuns_used_ = false;  // The last victims were all in use, so the next sample ranks such keys last.
  bool woken_ = false, timer_set_ = false;
  bool ticked_ = false, just_weighed_ = false;
  bool holds_ = false;    // A write may be waiting for the limit.
  bool passing_ = false;  // The writes that wait may run now, whatever the balance says.
};

}  // namespace cairn::server
