// What became of a call. Replies travel as the bytes that the client gets, and only outcome_of() reads it from them.
#pragma once

#include <cstdint>
#include <string_view>

#include "server/commands/command.h"

namespace cairn::server {

enum class Outcome : uint8_t {
  kDone,           // the command ran, perhaps into an error of its own
  kNotApplied,     // nobody could run it
  kRangeChanged,   // it did not run, because its range has split or merged
  kUnknown,        // it may have run
  kShortOfCopies,  // it ran, but its durability was not reached in time, so it may still be lost
};

inline constexpr std::string_view kShortOfDurability = "-INDETERMINATE the durability ";

inline Outcome outcome_of(std::string_view reply) {
  if (!reply.starts_with('-')) return Outcome::kDone;
  if (reply.starts_with("-CLUSTERDOWN")) return Outcome::kNotApplied;
  if (reply.starts_with(kShortOfDurability)) return Outcome::kShortOfCopies;
  if (reply.starts_with("-INDETERMINATE")) return Outcome::kUnknown;
  return reply == kReshaped ? Outcome::kRangeChanged : Outcome::kDone;
}

inline bool is_indeterminate(Outcome outcome) {
  return outcome == Outcome::kUnknown || outcome == Outcome::kShortOfCopies;
}

}  // namespace cairn::server
