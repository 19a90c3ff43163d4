// The table of the commands about sets.
#pragma once

#include <array>

#include "server/commands/collection/call.h"

namespace cairn::server {

void run_sadd(Call& call);
void run_scard(Call& call);
void run_sdiff(Call& call);
void run_sdiffstore(Call& call);
void run_sinter(Call& call);
void run_sintercard(Call& call);
void run_sinterstore(Call& call);
void run_sismember(Call& call);
void run_smembers(Call& call);
void run_smismember(Call& call);
void run_smove(Call& call);
void run_spop(Call& call);
void run_srandmember(Call& call);
void run_srem(Call& call);
void run_sscan(Call& call);
void run_sunion(Call& call);
void run_sunionstore(Call& call);

// clang-format off
inline constexpr auto kSetCommands = std::to_array<CommandSpec>({
    {.name = "SADD", .arity = -3, .flags = kWrite | kDenyOom | kFast | kEndsWithMember,
     .first_key = 1, .last_key = 1, .step = 1, .effect = MergeEffect::kAddMembers, .needs = MergeNeeds::kEveryName,
     .categories = kAclWrite | kAclSet | kAclFast, .place = CommandPlace::kRange, .evaluate = &with_call<run_sadd>,
     .key_flags = "RW insert", .arguments = "key:key member...", .summary = "Puts members into a set",
     .since = "1.0.0"},
    {.name = "SCARD", .arity = 2, .flags = kReadOnly | kFast, .first_key = 1, .last_key = 1, .step = 1,
     .categories = kAclRead | kAclSet | kAclFast, .place = CommandPlace::kRange, .evaluate = &with_call<run_scard>,
     .key_flags = "RO", .arguments = "key:key", .summary = "Number of members of a set", .since = "1.0.0"},
    {.name = "SDIFF", .arity = -2, .flags = kReadOnly, .first_key = 1, .last_key = -1, .step = 1, .cost = Cost::kValue,
     .categories = kAclRead | kAclSet | kAclSlow, .place = CommandPlace::kRange, .evaluate = &with_call<run_sdiff>,
     .tips = "nondeterministic_output_order", .key_flags = "RO access", .arguments = "key:key...",
     .summary = "Members that only the first set has", .since = "1.0.0"},
    {.name = "SDIFFSTORE", .arity = -3, .flags = kWrite | kDenyOom, .first_key = 1, .last_key = -1, .step = 1, .cost = Cost::kValue,
     .categories = kAclWrite | kAclSet | kAclSlow, .place = CommandPlace::kRange,
     .evaluate = &with_call<run_sdiffstore>, .key_flags = "OW update|RO access",
     .arguments = "destination:key key:key1...", .summary = "Stores the members that only the first set has",
     .since = "1.0.0"},
    {.name = "SINTER", .arity = -2, .flags = kReadOnly, .first_key = 1, .last_key = -1, .step = 1, .cost = Cost::kValue,
     .categories = kAclRead | kAclSet | kAclSlow, .place = CommandPlace::kRange, .evaluate = &with_call<run_sinter>,
     .tips = "nondeterministic_output_order", .key_flags = "RO access", .arguments = "key:key...",
     .summary = "Members that all sets have", .since = "1.0.0"},
    {.name = "SINTERCARD", .arity = -3, .flags = kReadOnly, .movable_keys = {MovableKeys::Kind::kCounted, 1}, .cost = Cost::kValue,
     .categories = kAclRead | kAclSet | kAclSlow, .place = CommandPlace::kRange,
     .evaluate = &with_call<run_sintercard>, .key_flags = "RO access",
     .arguments = "numkeys:int key:key... [LIMIT limit:int]", .summary = "Counts the members that all sets have",
     .since = "7.0.0"},
    {.name = "SINTERSTORE", .arity = -3, .flags = kWrite | kDenyOom, .first_key = 1, .last_key = -1, .step = 1, .cost = Cost::kValue,
     .categories = kAclWrite | kAclSet | kAclSlow, .place = CommandPlace::kRange,
     .evaluate = &with_call<run_sinterstore>, .key_flags = "RW update|RO access",
     .arguments = "destination:key key:key1...", .summary = "Stores the members that all sets have", .since = "1.0.0"},
    {.name = "SISMEMBER", .arity = 3, .flags = kReadOnly | kFast | kEndsWithMember,
     .first_key = 1, .last_key = 1, .step = 1, .needs = MergeNeeds::kFirstName,
     .categories = kAclRead | kAclSet | kAclFast, .place = CommandPlace::kRange, .evaluate = &with_call<run_sismember>,
     .key_flags = "RO", .arguments = "key:key member", .summary = "Tells whether a set has a member", .since = "1.0.0"},
    {.name = "SMEMBERS", .arity = 2, .flags = kReadOnly, .first_key = 1, .last_key = 1, .step = 1,
     .categories = kAclRead | kAclSet | kAclSlow, .place = CommandPlace::kRange, .evaluate = &with_call<run_smembers>,
     .tips = "nondeterministic_output_order", .key_flags = "RO access", .arguments = "key:key",
     .summary = "All members of a set", .since = "1.0.0"},
    {.name = "SMISMEMBER", .arity = -3, .flags = kReadOnly | kFast, .first_key = 1, .last_key = 1, .step = 1, .needs = MergeNeeds::kEveryName,
     .categories = kAclRead | kAclSet | kAclFast, .place = CommandPlace::kRange,
     .evaluate = &with_call<run_smismember>, .key_flags = "RO access", .arguments = "key:key member...",
     .summary = "Tells which of these members a set has", .since = "6.2.0"},
    {.name = "SMOVE", .arity = 4, .flags = kWrite | kFast, .first_key = 1, .last_key = 2, .step = 1,
     .categories = kAclWrite | kAclSet | kAclFast, .place = CommandPlace::kRange, .evaluate = &with_call<run_smove>,
     .key_flags = "RW access delete|RW insert", .arguments = "source:key destination:key1 member",
     .summary = "Moves a member to another set", .since = "1.0.0"},
    {.name = "SPOP", .arity = -2, .flags = kWrite | kFast, .first_key = 1, .last_key = 1, .step = 1,
     .categories = kAclWrite | kAclSet | kAclFast, .place = CommandPlace::kRange, .evaluate = &with_call<run_spop>,
     .tips = "nondeterministic_output", .key_flags = "RW access delete", .arguments = "key:key [count:int@3.2.0]",
     .summary = "Takes random members out of a set", .since = "1.0.0"},
    {.name = "SRANDMEMBER", .arity = -2, .flags = kReadOnly, .first_key = 1, .last_key = 1, .step = 1,
     .categories = kAclRead | kAclSet | kAclSlow, .place = CommandPlace::kRange,
     .evaluate = &with_call<run_srandmember>, .tips = "nondeterministic_output", .key_flags = "RO access",
     .arguments = "key:key [count:int@2.6.0]", .summary = "Random members of a set", .since = "1.0.0"},
    {.name = "SREM", .arity = -3, .flags = kWrite | kFast | kEndsWithMember,
     .first_key = 1, .last_key = 1, .step = 1, .effect = MergeEffect::kRemoveNames, .needs = MergeNeeds::kEveryName,
     .categories = kAclWrite | kAclSet | kAclFast, .place = CommandPlace::kRange, .evaluate = &with_call<run_srem>,
     .key_flags = "RW delete", .arguments = "key:key member...", .summary = "Deletes members of a set",
     .since = "1.0.0"},
    {.name = "SSCAN", .arity = -3, .flags = kReadOnly, .first_key = 1, .last_key = 1, .step = 1,
     .categories = kAclRead | kAclSet | kAclSlow, .place = CommandPlace::kRange, .evaluate = &with_call<run_sscan>,
     .tips = "nondeterministic_output", .key_flags = "RO access",
     .arguments = "key:key cursor:int [MATCH pattern:pattern] [COUNT count:int]",
     .summary = "The next page of the members of a set", .since = "2.8.0"},
    {.name = "SUNION", .arity = -2, .flags = kReadOnly, .first_key = 1, .last_key = -1, .step = 1, .cost = Cost::kValue,
     .categories = kAclRead | kAclSet | kAclSlow, .place = CommandPlace::kRange, .evaluate = &with_call<run_sunion>,
     .tips = "nondeterministic_output_order", .key_flags = "RO access", .arguments = "key:key...",
     .summary = "Members that any of the sets has", .since = "1.0.0"},
    {.name = "SUNIONSTORE", .arity = -3, .flags = kWrite | kDenyOom, .first_key = 1, .last_key = -1, .step = 1, .cost = Cost::kValue,
     .categories = kAclWrite | kAclSet | kAclSlow, .place = CommandPlace::kRange,
     .evaluate = &with_call<run_sunionstore>, .key_flags = "OW update|RO access",
     .arguments = "destination:key key:key1...", .summary = "Stores the members that any of the sets has",
     .since = "1.0.0"},
});
// clang-format on

}  // namespace cairn::server
