#include "server/coordination/cut/stalled_ranges.h"

namespace cairn::server {

void StalledRanges::note_failure(RangeId range, Cause cause, Instant now) {
  Failures& known = failures_.try_emplace(range, Failures{cause, now, now}).first->second;
  if (known.cause != cause || now > known.last + kForgottenAfter) known = {cause, now, now};
  known.last = now;
}

bool StalledRanges::gives_up(RangeId range, bool has_reachable_majority, Instant now) {
  if (const auto known = given_up_.find(range); known != given_up_.end()) {
    if (known->second || !has_reachable_majority) return true;
    given_up_.erase(known);
    failures_.erase(range);
  }
  const auto found = failures_.find(range);
  if (found == failures_.end() || now > found->second.last + kForgottenAfter) return false;
  const auto [cause, first, last] = found->second;
  const bool is_stalled = cause == Cause::kHeldByTransaction ? !given_up_.empty() && last >= first + kHeld
                          : has_reachable_majority           ? last >= first + kWithMajority
                                                             : now >= first + kWithoutMajority;
  if (is_stalled) given_up_[range] = has_reachable_majority;
  return is_stalled;
}

}  // namespace cairn::server
