// The rule by which Cairn's own clients repeat a request. Imports, comparisons and restores all follow it.
#pragma once

#include <string_view>

#include "server/call/outcome.h"

namespace cairn::server {

// Whether `reply` is an error that passes with time, so that the request is to be sent again.
inline bool is_passing(std::string_view reply) {
  const Outcome outcome = outcome_of(reply);
  return outcome == Outcome::kNotApplied || is_indeterminate(outcome) || reply.starts_with("-TRYAGAIN") ||
         reply.starts_with("-BUSY ") || reply.starts_with("-LOADING");
}

// Whether a request that got a transient error may have taken effect all the same.
inline bool may_have_run(std::string_view reply) { return is_indeterminate(outcome_of(reply)); }

}  // namespace cairn::server
