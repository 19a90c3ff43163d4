// Remembers how the moves, splits, merges and cancelled decommissions of the cluster have ended. The directory only
// shows what is in progress, so each node derives the results from the changes that it applies. Pure.
//
// Invariant: a result is recorded only if both the state before and the state after the deciding change were observed.
#pragma once

#include <array>
#include <deque>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "server/cluster/planner/jobs.h"
#include "server/cluster/state/directory.h"

namespace cairn::server {

class JobHistory {
 public:
  // This many results of operators' jobs are kept, and as many of the planner's, which cannot push the former out.
  static constexpr size_t kEndedKept = 500;

  // Call this after each entry of the system range's log, and when the directory has been loaded.
  void observe(const Directory& directory);
  // Call this when a snapshot replaces the directory. It skips entries, so the ends of running jobs may be missed.
  void forget_running();

  // Also finds a merge by the id of any of its steps. The job then has that id, and the serial of its newest step.
  std::optional<Job> find(std::string_view id) const;
  std::vector<Job> ended_jobs() const;

  uint64_t orders_seen() const { return orders_seen_; }
  // Finds the job that a grant with this description has started, among those that came after orders_seen() was
  // `after`.
  std::optional<Job> find_by_description(std::string_view effect, uint64_t after) const;

 private:
  struct Entry {
    Job job;
    std::vector<std::string> ids;
    uint64_t number = 0;  // The value of orders_seen() with this order.
    bool by_operator = true;
    sharding::RangeOrder order = {};
  };

  static void update_job_from_directory(Entry& entry, const Directory& directory);
  void track_cancelled_decommissions(const Directory& directory);
  void record_ended(Entry entry);
  template <class Test>
  const Entry* find_entry(const Test& test) const;

  std::map<RangeId, Entry> running_;
  std::set<NodeId> leaving_;
  std::array<std::deque<Entry>, 2> ended_;  // The planner's jobs and the operators' jobs, each with the oldest first.
  uint64_t orders_seen_ = 0;
};

}  // namespace cairn::server
