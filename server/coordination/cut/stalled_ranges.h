// Decides which ranges a snapshot of the cluster leaves out, because they make its attempts fail again and again
// (docs/design/backups.md#incomplete-snapshots). Pure.
#pragma once

#include <map>

#include "base/types.h"

namespace cairn::server {

// Later attempts do not ask a range that was given up, so it stays given up unless its majority returns.
class StalledRanges {
 public:
  enum class Cause : uint8_t { kNoLeader, kHeldByTransaction };
  // How long a range must have failed: without a reachable majority, with one, and if a transaction holds it.
  static constexpr Duration kWithoutMajority = kSecond, kWithMajority = 8 * kSecond, kHeld = 3 * kSecond;
  // Failures that are further apart than this are unrelated. It exceeds the time between two attempts.
  static constexpr Duration kForgottenAfter = 4 * kSecond;

  void note_failure(RangeId range, Cause cause, Instant now);
  // Call this if no replica of the range can keep a snapshot, however long the coordinator waits.
  void give_up(RangeId range) { given_up_[range] = true; }
  // Call this when the system range fails. The whole cluster or this node is in trouble then, and the other ranges may
  // return with it.
  void forget_all() { *this = {}; }
  // Whether the attempt that begins now leaves the range out. A range that a transaction holds is given up only after
  // another one, which may be the range that has to decide the transaction. Otherwise it is merely busy.
  bool gives_up(RangeId range, bool has_reachable_majority, Instant now);

 private:
  struct Failures {
    Cause cause = Cause::kNoLeader;
    Instant first = 0, last = 0;
  };
  std::map<RangeId, Failures> failures_;
  std::map<RangeId, bool> given_up_;  // For each range, whether it had a reachable majority at that time.
};

}  // namespace cairn::server
