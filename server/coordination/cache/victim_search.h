// Finds the keys that this node should evict from one keyspace (docs/design/storage.md#eviction). It reads the pages
// that the VictimWalk asks for, and ranks their keys by the eviction policy. It also compares its ranks with those of
// the other nodes, so that the node with the coldest keys evicts the most.
#pragma once

#include <map>
#include <string>
#include <vector>

#include "base/lifetime.h"
#include "server/cluster/state/data_plane_part.h"
#include "server/coordination/cache/led_range.h"
#include "server/coordination/cache/victim_walk.h"

namespace cairn::server {

class KeyUseTable;
class Ranges;

inline constexpr Duration kEvictionPause = 5 * kMillisecond;  // The delay before a step without progress is retried.
inline constexpr Duration kSizeSilentAfter = 3 * kSecond;     // Another node's report is out of date after this time.

// Invariant: at most one page is being read.
// Thread safety: on the range loop.
class VictimSearch : DataPlanePart {
 public:
  class Owner {
   public:
    virtual ~Owner() = default;
    virtual void schedule_eviction_pass() = 0;  // Schedules the next step of eviction as a separate task.
    virtual void schedule_eviction_pass_after(Duration pause) = 0;
    virtual void refresh_led_ranges() = 0;  // Brings the LedRanges up to date with the leaderships of this node.
    virtual void report_soon() = 0;         // Makes the next step send sizes and ranks to the other nodes.
  };
  // All of these outlive the search.
  struct Parts {
    Owner& owner;
    Ranges& ranges;
    KeyUseTable& uses;
    const SizeLimit& limit;
    SizeBalance& balance;
    LedRanges& led;
    const Lifetime& life;
  };

  VictimSearch(const DataPlanePart& part, const Parts& parts);

  void clear_victims_and_ranks();  // Forgets all victims and ranks. Call it when the eviction policy has changed.
  // Reads the next page of the current sample. If the sample is complete, chooses its victims instead.
  void sample_next_page(uint64_t victims_wanted);
  std::vector<Victim>& victims() { return victims_; }  // The caller takes them from the back, where the worst key is.
  // While this is set, keys that a command or transaction holds get the lowest rank.
  void set_avoids_busy_keys(bool avoids) { avoids_busy_keys_ = avoids; }

  // Decides whether to take a sample only to learn the distribution of ranks (a survey). Near the size limit, a node
  // with nothing to evict still does so, or its ranks would never change.
  void decide_if_rank_survey_due(bool is_tick);
  bool needs_survey() const { return ranking_.survey_due; }

  void record_peer_ranks(NodeId from, const EvictionRanksFrame& frame);
  bool has_unsent_ranks() const { return ranking_.unsent; }
  // Returns the encoded ranks of this node, and counts them as sent. Empty: there are none, or no node needs them.
  std::string take_ranks_frame(KeyspaceId keyspace);
  // Tells the SizeBalance how to divide the excess among the nodes. Between ticks it acts only if ranks have changed.
  void divide_excess_among_nodes(bool is_tick);
  bool should_wait_for_peer_ranks() const;  // True: eviction should wait briefly for the first ranks of another node.

 private:
  struct HeardRanks {
    NodeRanks node;
    Instant at = 0;
  };
  // What this node knows for comparing its ranks with those of the other nodes.
  struct Ranking {
    std::map<NodeId, HeardRanks> heard;
    bool changed = false;                      // The nodes' shares of the excess have to be computed again.
    bool unsent = false;                       // The ranks of the last sample have not been sent to the other nodes.
    double own_fraction = kEvictableFraction;  // The fraction of local keys that are among the worst of the keyspace.
    Instant near_limit_since = kNever;
    bool survey_due = false;
    uint64_t sampled_at_size = 0;  // The size of the keyspace at the end of the last sample.
  };

  bool uses_rank_survey() const;
  bool refresh_landmark_rank(RankSurvey::Landmark& landmark) const;
  NodeRanks compute_local_rank_quantiles();
  void finish_sample_and_pick_victims();
  void prepare_range_and_expiring_list(RangeId range, LedRange& own);
  void fetch_and_sample_page(const VictimWalk::Page& wanted, uint64_t serial);
  void sample_keys_of_page(RangeId range, LedRange& own, ExpiringKeys::Page rows, std::string after);

  Owner& owner_;
  Ranges& ranges_;
  KeyUseTable& uses_;
  const SizeLimit& limit_;
  SizeBalance& balance_;
  LedRanges& led_;
  const Lifetime& life_;
  VictimWalk walk_;
  Ranking ranking_;
  std::vector<Victim> victims_;
  bool fetching_ = false, avoids_busy_keys_ = false;
};

}  // namespace cairn::server
