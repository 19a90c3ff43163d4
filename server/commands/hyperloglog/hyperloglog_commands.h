// The table of the commands about HyperLogLogs.
#pragma once

#include <array>

#include "server/commands/collection/call.h"

namespace cairn::server {

void run_pfadd(Call& call);
void run_pfcount(Call& call);
void run_pfmerge(Call& call);

// clang-format off
inline constexpr auto kHyperloglogCommands = std::to_array<CommandSpec>({
    {.name = "PFADD", .arity = -2, .flags = kWrite | kDenyOom | kFast, .first_key = 1, .last_key = 1, .step = 1,
     .categories = kAclWrite | kAclHyperloglog | kAclFast, .place = CommandPlace::kRange,
     .evaluate = &with_call<run_pfadd>, .key_flags = "RW insert", .arguments = "key:key [element]...",
     .summary = "Shows elements to a HyperLogLog", .since = "2.8.9"},
    {.name = "PFCOUNT", .arity = -2, .flags = kReadOnly, .first_key = 1, .last_key = -1, .step = 1,
     .categories = kAclRead | kAclHyperloglog | kAclSlow, .place = CommandPlace::kRange,
     .evaluate = &with_call<run_pfcount>, .key_flags = "RW access", .arguments = "key:key...",
     .summary = "Estimates how many distinct elements HyperLogLogs have seen", .since = "2.8.9",
     .differs = "Does not store the count in the header"},
    {.name = "PFMERGE", .arity = -2, .flags = kWrite | kDenyOom, .first_key = 1, .last_key = -1, .step = 1,
     .categories = kAclWrite | kAclHyperloglog | kAclSlow, .place = CommandPlace::kRange,
     .evaluate = &with_call<run_pfmerge>, .key_flags = "RW access insert|RO access",
     .arguments = "destkey:key sourcekey:key1...", .summary = "Unites HyperLogLogs", .since = "2.8.9"},
});
// clang-format on

}  // namespace cairn::server
