// Decides whether a node has caught up since its start, so that a rolling update may stop the next node. It is the
// check behind /readyz?caught_up.
//
// A replica has caught up once it has applied, within a second, all that its leader had committed when it was asked.
// The node has caught up when that holds for each of its replicas that votes.
//
// Invariant: a replica, and the node, that has caught up once is never examined again. A load balancer would otherwise
// lose every node at once when one range is in trouble.
#pragma once

#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "base/clock.h"
#include "base/executor.h"
#include "base/types.h"

namespace cairn::server {

// What the check needs to know of the node.
class CatchUpSource {
 public:
  struct LeaderAnswer {
    LogIndex commit;
    bool matters = false;  // False: the replica on this node is a learner that nothing waits for.
  };
  using Answered = std::function<void(std::optional<LeaderAnswer>)>;  // None: no leader has answered.

  virtual ~CatchUpSource() = default;
  // Returns a reason, other than lagging replicas, why this node cannot take over from another. Empty if there is none.
  virtual std::string obstacle() const = 0;
  // The ranges with a leader and a log of which the node should have a replica. The first is the system range.
  virtual std::vector<RangeId> ranges() const = 0;
  virtual void ask_leader(RangeId range, Answered done) = 0;
  virtual bool has_applied(RangeId range, LogIndex index) const = 0;
  virtual bool knows_a_leader() const = 0;
};

// Thread safety: on `loop`. A shared_ptr owns the check.
class CatchUpCheck : public std::enable_shared_from_this<CatchUpCheck> {
 public:
  using Done = std::function<void(const std::string& obstacle)>;  // An empty obstacle means that the node is ready.

  CatchUpCheck(std::shared_ptr<CatchUpSource> node, const Clock& clock, Executor& loop)
      : node_(std::move(node)), clock_(clock), loop_(loop) {}

  // Calls `done` once. After the node has caught up, the only obstacle is that it knows no leader of any range.
  void run(Done done);

 private:
  // One examination of some replicas. Only one round runs at a time, however many callers ask.
  struct Round {
    Done done;
    std::map<RangeId, LogIndex> commits;  // What each replica has yet to apply.
    std::string obstacle;
  };
  using RoundPointer = std::shared_ptr<Round>;

  std::vector<RangeId> next_unverified_ranges() const;
  void ask_leaders_for_commit_indexes(Done done);
  void wait_until_commits_applied(const RoundPointer& round, Instant deadline);
  void report_result(const Done& done, const std::string& obstacle);

  std::shared_ptr<CatchUpSource> node_;
  const Clock& clock_;
  Executor& loop_;
  std::set<RangeId> passed_;  // The ranges whose local replica has caught up, or has no vote.
  bool examining_ = false;
  bool caught_up_ = false;
};

}  // namespace cairn::server
