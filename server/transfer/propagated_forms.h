// A source passes some writes on to its replicas in words that no client may send to Cairn. Pure.
#pragma once

#include <string>
#include <string_view>
#include <vector>

namespace cairn::server::transfer {

inline constexpr std::string_view kLosesProducers = "a stream loses what Redis remembers for XADD IDMP";
inline constexpr std::string_view kShortensFieldExpiry =
    "a hash field expires later than Cairn can store, so it expires in the year 4199";

// Rewrites `words` into a command with the same effect, or empties them if they change nothing that Cairn keeps. It
// returns a warning for the user, which is usually empty.
std::string_view rewrite_replicated_command(std::vector<std::string>& words);

}  // namespace cairn::server::transfer
