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

  // Classifies the keyspace's workload. `known_as_multi_slot` says that the cluster's metadata lists the keyspace as
  // having commands on several slots. That is trusted until this node has watched the keyspace for the settle time, so
  // that a restart of all nodes does not split a large range.
  Verdict classify_workload(KeyspaceId keyspace, bool known_as_multi_slot, const config::NodeSettings& settings,
                            Instant now) const;

 private:
  struct Counts {
    uint64_t load = 0, writes = 0, crossing = 0;
  };
  struct History {
    Instant began = 0;
    std::deque<Counts> seconds = {};  // The newest one is first.
    std::optional<Instant> crossed_at = {}, costly_at = {}, too_large_at = {};
    std::string prefix = {};
    size_t ranges = 0;
    bool has_split = false;
    std::optional<Instant> mostly_crossed_at = {};
    // Set after a split was undone because of multi-slot commands: the last time at which the load still resembled the
    // load of that time.
    std::optional<Instant> split_undone_at = {};
    uint64_t undone_load = 0;  // The most commands in one of the seconds before that merge.
  };
  static bool is_mostly_multi_slot(const History& history);
  static void add_sample_to_history(History& history, const Second& second, Instant now);

  std::map<KeyspaceId, History> histories_;
};

}  // namespace cairn::server
