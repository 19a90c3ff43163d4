#include "server/admin/catch_up_check.h"

#include <fmt/format.h>

#include <iterator>

#include "base/assert.h"
#include "base/wait_group.h"

namespace cairn::server {
namespace {
constexpr Duration kCatchUpPatience = kSecond;
constexpr Duration kCatchUpPause = 20 * kMillisecond;
}  // namespace

void CatchUpCheck::run(Done done) {
  if (caught_up_) return done(node_->knows_a_leader() ? "" : "this node knows no leader of any range");
  if (examining_) return done("the replicas of this node are being compared with their leaders");
  examining_ = true;
  ask_leaders_for_commit_indexes(std::move(done));
}

// The system range comes first and alone, because it says which other replicas the node should have.
std::vector<RangeId> CatchUpCheck::next_unverified_ranges() const {
  std::vector<RangeId> ranges = node_->ranges();
  CAIRN_ASSERT(!ranges.empty());
  if (!passed_.contains(ranges.front())) return {ranges.front()};
  std::erase_if(ranges, [this](RangeId range) { return passed_.contains(range); });
  return ranges;
}

void CatchUpCheck::ask_leaders_for_commit_indexes(Done done) {
  if (const std::string obstacle = node_->obstacle(); !obstacle.empty()) return report_result(done, obstacle);
  const std::vector<RangeId> ranges = next_unverified_ranges();
  if (ranges.empty()) {
    caught_up_ = true;
    passed_.clear();
    return report_result(done, {});
  }
  const auto round = std::make_shared<Round>();
  round->done = std::move(done);
  // The last answer is delivered from inside the router, so continue in a separate task to avoid reentering it.
  const auto all = std::make_shared<WaitGroup>([this, self = shared_from_this(), round](const auto& outcome) {
    round->obstacle = outcome.error;
    loop_.post([this, self, round] { wait_until_commits_applied(round, clock_.now() + kCatchUpPatience); });
  });
  for (const RangeId range : ranges) {
    all->begin();
    node_->ask_leader(range, [this, all, round, range](const auto& leader) {
      if (!leader) return all->fail(fmt::format("no leader of range {} answers", range.value));
      leader->matters ? void(round->commits[range] = leader->commit) : void(passed_.insert(range));
      all->end(true);
    });
  }
  all->end(true);
}

void CatchUpCheck::wait_until_commits_applied(const RoundPointer& round, Instant deadline) {
  for (auto at = round->commits.begin(); at != round->commits.end();) {
    const bool applied = node_->has_applied(at->first, at->second);
    if (applied) passed_.insert(at->first);
    at = applied ? round->commits.erase(at) : std::next(at);
  }
  if (round->commits.empty()) {
    if (!round->obstacle.empty()) return report_result(round->done, round->obstacle);
    return ask_leaders_for_commit_indexes(std::move(round->done));
  }
  if (clock_.now() >= deadline) {
    return report_result(round->done, fmt::format("replicas here are behind their leaders: {}, starting with range {}",
                                                  round->commits.size(), round->commits.begin()->first.value));
  }
  loop_.run_after(kCatchUpPause,
                  [self = shared_from_this(), round, deadline] { self->wait_until_commits_applied(round, deadline); });
}

void CatchUpCheck::report_result(const Done& done, const std::string& obstacle) {
  CAIRN_ASSERT(examining_);
  examining_ = false;
  done(obstacle);
}

}  // namespace cairn::server
