// Remembers what the commands of each keyspace have been like, and judges that for the planner and for `cairnd status`
// (docs/operating/placement.md). Every node keeps one, so a new leader of the system range need not begin to count.
// Pure.
#pragma once

#include <deque>
#include <map>
#include <optional>
#include <string>

#include "base/key_place.h"
#include "config/settings/node.h"
#include "server/cluster/wire/range_facts.h"
#include "sharding/planner.h"

namespace cairn::server {

class WorkloadHistory {
 public:
  // The sums over the ranges of one keyspace.
  struct Second {
    uint64_t load = 0;
    CommandMix mix = {};
    size_t ranges = 0;
  };
  struct Verdict {
    sharding::Traffic traffic = {};
    // A command on several slots has recently (within the settle time) exceeded the limits of a transaction.
    bool too_large = false;
    std::string prefix = {};  // The key prefix of the last commands that used several slots.
  };

  // Records one second of traffic. Keyspaces that `seconds` lacks are forgotten.
  void record_traffic_sample(const std::map<KeyspaceId, Second>& seconds, Instant now);
  // A transaction of the keyspace was too large for several ranges, although a single range would run it.
  void note_refused_transaction(KeyspaceId keyspace, Instant now);

  // Classifies the keyspace's workload. `known_as_multi_slot` says that the cluster's metadata lists the keyspace as
  // having commands on several slots. That is trusted until this node has watched the keyspace for the settle time, so
  // that a restart of all nodes does not split a large range.
  Verdict classify_workload(KeyspaceId keyspace, bool known_as_multi_slot, const config::NodeSettings& settings,
                            Instant now) const;
  // Whether one node should lead all ranges of the keyspace. `are_together` is the cluster's present decision, which
  // stands until this node has seen enough to revise it.
  bool wants_leaders_together(KeyspaceId keyspace, bool are_together, const config::NodeSettings& settings,
                              Instant now) const;

 private:
  struct Counts {
    uint64_t load = 0, writes = 0, crossing = 0;
  };
  struct History {
    Instant began = 0;
    std::deque<Counts> seconds = {};  // The newest one is first.
    std::optional<Instant> crossed_at = {}, costly_at = {}, too_large_at = {}, refused_at = {};
    std::string prefix = {};
    size_t ranges = 0;
    bool has_split = false;
    std::optional<Instant> mostly_crossed_at = {};
    // Set after a split was undone because of multi-slot commands: the last time at which the load still resembled the
    // load of that time.
    std::optional<Instant> split_undone_at = {};
    uint64_t undone_load = 0;  // The most commands in one of the seconds before that merge.
    // A *burst* is a time in which multi-slot commands are frequent enough to gather the leaders. These are the last
    // moments of the newest burst, and of the newest one that was followed by calm seconds.
    std::optional<Instant> burst_at = {}, earlier_burst_at = {};
    Instant calm_since = 0;     // Since then, multi-slot commands have been too rare to keep the leaders together.
    uint64_t calm_seconds = 0;  // The seconds since then in which the keyspace was not idle.
  };
  static bool is_mostly_multi_slot(const History& history);
  static size_t count_seconds_of_frequent_crossing(const History& history, size_t newest_seconds);
  static void track_bursts(History& history, bool is_crossing_costly, Instant now);
  static void add_sample_to_history(History& history, const Second& second, Instant now);

  std::map<KeyspaceId, History> histories_;
};

}  // namespace cairn::server
