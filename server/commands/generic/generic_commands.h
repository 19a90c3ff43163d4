// The commands about keys of any type, and their evaluators.
#pragma once

#include <array>

#include "server/commands/command.h"

namespace cairn::server {

EvalStatus evaluate_copy(EvalContext& ctx, Argv argv);
EvalStatus evaluate_del(EvalContext& ctx, Argv argv);
EvalStatus evaluate_exists(EvalContext& ctx, Argv argv);
EvalStatus evaluate_expire(EvalContext& ctx, Argv argv);
EvalStatus evaluate_expireat(EvalContext& ctx, Argv argv);
EvalStatus evaluate_expiretime(EvalContext& ctx, Argv argv);
EvalStatus evaluate_persist(EvalContext& ctx, Argv argv);
EvalStatus evaluate_pexpire(EvalContext& ctx, Argv argv);
EvalStatus evaluate_pexpireat(EvalContext& ctx, Argv argv);
EvalStatus evaluate_pexpiretime(EvalContext& ctx, Argv argv);
EvalStatus evaluate_pttl(EvalContext& ctx, Argv argv);
EvalStatus evaluate_rename(EvalContext& ctx, Argv argv);
EvalStatus evaluate_renamenx(EvalContext& ctx, Argv argv);
EvalStatus evaluate_ttl(EvalContext& ctx, Argv argv);
EvalStatus evaluate_type(EvalContext& ctx, Argv argv);

// clang-format off
inline constexpr auto kGenericCommands = std::to_array<CommandSpec>({
    {.name = "COPY", .arity = -3, .flags = kWrite | kDenyOom | kWorksLong | kCopiesToDatabase, .first_key = 1, .last_key = 2, .step = 1, .cost = Cost::kValue,
     .categories = kAclKeyspace | kAclWrite | kAclSlow, .place = CommandPlace::kRange, .evaluate = &evaluate_copy,
     .key_flags = "RO access|OW update",
     .arguments = "source:key destination:key1 [DB destination-db:int] [REPLACE]",
     .summary = "Copies a key", .since = "6.2.0",
     .differs = "DB needs [databases](../using/keyspaces.md#databases)"},
    {.name = "DEL", .arity = -2, .flags = kWrite | kActsPerKey | kKeepsIdle, .first_key = 1, .last_key = -1, .step = 1, .effect = MergeEffect::kDelete, .needs = MergeNeeds::kNone,
     .categories = kAclKeyspace | kAclWrite | kAclSlow, .place = CommandPlace::kScatter, .evaluate = &evaluate_del,
     .tips = "request_policy:multi_shard response_policy:agg_sum", .key_flags = "RM delete",
     .arguments = "key:key...",
     .summary = "Deletes keys", .since = "1.0.0"},
    {.name = "EXISTS", .arity = -2, .flags = kReadOnly | kFast | kKeepsIdle, .first_key = 1, .last_key = -1, .step = 1, .needs = MergeNeeds::kNone,
     .categories = kAclKeyspace | kAclRead | kAclFast, .place = CommandPlace::kScatter, .evaluate = &evaluate_exists,
     .tips = "request_policy:multi_shard response_policy:agg_sum", .key_flags = "RO",
     .arguments = "key:key...",
     .summary = "Counts which of the keys exist", .since = "1.0.0"},
    {.name = "EXPIRE", .arity = -3, .flags = kWrite | kFast, .first_key = 1, .last_key = 1, .step = 1, .effect = MergeEffect::kExpire, .needs = MergeNeeds::kNone,
     .categories = kAclKeyspace | kAclWrite | kAclFast, .place = CommandPlace::kRange, .evaluate = &evaluate_expire,
     .key_flags = "RW update",
     .arguments = "key:key seconds:int [condition=(NX|XX|GT|LT)@7.0.0]",
     .summary = "Lets a key expire after seconds", .since = "1.0.0"},
    {.name = "EXPIREAT", .arity = -3, .flags = kWrite | kFast, .first_key = 1, .last_key = 1, .step = 1, .effect = MergeEffect::kExpire, .needs = MergeNeeds::kNone,
     .categories = kAclKeyspace | kAclWrite | kAclFast, .place = CommandPlace::kRange, .evaluate = &evaluate_expireat,
     .key_flags = "RW update",
     .arguments = "key:key unix-time-seconds:time [condition=(NX|XX|GT|LT)@7.0.0]",
     .summary = "Lets a key expire at a Unix time in seconds", .since = "1.2.0"},
    {.name = "EXPIRETIME", .arity = 2, .flags = kReadOnly | kFast | kKeepsIdle, .first_key = 1, .last_key = 1, .step = 1, .needs = MergeNeeds::kNone,
     .categories = kAclKeyspace | kAclRead | kAclFast, .place = CommandPlace::kRange, .evaluate = &evaluate_expiretime,
     .key_flags = "RO access",
     .arguments = "key:key",
     .summary = "When a key expires, as a Unix time in seconds", .since = "7.0.0"},
    {.name = "KEYS", .arity = 2, .flags = kReadOnly, .form = CommandForm::kKeys, .cost = Cost::kKeyspace,
     .categories = kAclKeyspace | kAclRead | kAclSlow | kAclDangerous, .place = CommandPlace::kWalk,
     .tips = "request_policy:all_shards nondeterministic_output_order", .arguments = "pattern:pattern",
     .summary = "All keys that match a pattern", .since = "1.0.0",
     .differs = "Blocks a keyspace with several ranges for up to 60 s. [SCAN](../using/clients.md#scan)"},
    {.name = "PERSIST", .arity = 2, .flags = kWrite | kFast, .first_key = 1, .last_key = 1, .step = 1, .effect = MergeEffect::kExpire, .needs = MergeNeeds::kNone,
     .categories = kAclKeyspace | kAclWrite | kAclFast, .place = CommandPlace::kRange, .evaluate = &evaluate_persist,
     .key_flags = "RW update",
     .arguments = "key:key",
     .summary = "Removes the expiry of a key", .since = "2.2.0"},
    {.name = "PEXPIRE", .arity = -3, .flags = kWrite | kFast, .first_key = 1, .last_key = 1, .step = 1, .effect = MergeEffect::kExpire, .needs = MergeNeeds::kNone,
     .categories = kAclKeyspace | kAclWrite | kAclFast, .place = CommandPlace::kRange, .evaluate = &evaluate_pexpire,
     .key_flags = "RW update",
     .arguments = "key:key milliseconds:int [condition=(NX|XX|GT|LT)@7.0.0]",
     .summary = "Lets a key expire after milliseconds", .since = "2.6.0"},
    {.name = "PEXPIREAT", .arity = -3, .flags = kWrite | kFast, .first_key = 1, .last_key = 1, .step = 1, .effect = MergeEffect::kExpire, .needs = MergeNeeds::kNone,
     .categories = kAclKeyspace | kAclWrite | kAclFast, .place = CommandPlace::kRange, .evaluate = &evaluate_pexpireat,
     .key_flags = "RW update",
     .arguments = "key:key unix-time-milliseconds:time [condition=(NX|XX|GT|LT)@7.0.0]",
     .summary = "Lets a key expire at a Unix time in milliseconds", .since = "2.6.0"},
    {.name = "PEXPIRETIME", .arity = 2, .flags = kReadOnly | kFast | kKeepsIdle, .first_key = 1, .last_key = 1, .step = 1, .needs = MergeNeeds::kNone,
     .categories = kAclKeyspace | kAclRead | kAclFast, .place = CommandPlace::kRange, .evaluate = &evaluate_pexpiretime,
     .key_flags = "RO access",
     .arguments = "key:key",
     .summary = "When a key expires, as a Unix time in milliseconds", .since = "7.0.0"},
    {.name = "PTTL", .arity = 2, .flags = kReadOnly | kFast | kKeepsIdle, .first_key = 1, .last_key = 1, .step = 1, .needs = MergeNeeds::kNone,
     .categories = kAclKeyspace | kAclRead | kAclFast, .place = CommandPlace::kRange, .evaluate = &evaluate_pttl,
     .tips = "nondeterministic_output", .key_flags = "RO access",
     .arguments = "key:key",
     .summary = "Time until a key expires, in milliseconds", .since = "2.6.0"},
    {.name = "RANDOMKEY", .arity = 1, .flags = kReadOnly, .form = CommandForm::kRandomKey, .categories = kAclKeyspace | kAclRead | kAclSlow, .place = CommandPlace::kWalk,
     .tips = "request_policy:all_shards nondeterministic_output", .summary = "A key, chosen at random", .since = "1.0.0",
     .differs = "Not all keys are equally likely. [SCAN](../using/clients.md#scan)"},
    {.name = "RENAME", .arity = 3, .flags = kWrite | kWorksLong | kFollowsRules, .first_key = 1, .last_key = 2,
     .step = 1, .cost = Cost::kValue,
     .categories = kAclKeyspace | kAclWrite | kAclSlow, .place = CommandPlace::kRange, .evaluate = &evaluate_rename,
     .key_flags = "RW access delete|OW update",
     .arguments = "key:key newkey:key1",
     .summary = "Gives a key another name", .since = "1.0.0"},
    {.name = "RENAMENX", .arity = 3, .flags = kWrite | kFast | kWorksLong | kFollowsRules, .first_key = 1,
     .last_key = 2, .step = 1, .cost = Cost::kValue,
     .categories = kAclKeyspace | kAclWrite | kAclFast, .place = CommandPlace::kRange, .evaluate = &evaluate_renamenx,
     .key_flags = "RW access delete|OW insert",
     .arguments = "key:key newkey:key1",
     .summary = "Gives a key another name if that is not taken", .since = "1.0.0"},
    {.name = "SCAN", .arity = -2, .flags = kReadOnly, .form = CommandForm::kScan, .categories = kAclKeyspace | kAclRead | kAclSlow, .place = CommandPlace::kWalk,
     .tips = "nondeterministic_output request_policy:special", .arguments = "cursor:int [MATCH pattern:pattern] [COUNT count:int] [TYPE type@6.0.0]",
     .summary = "Keys, a part with each call", .since = "2.8.0",
     .differs = "Goes through the whole cluster, through any node. [SCAN](../using/clients.md#scan)"},
    {.name = "TOUCH", .arity = -2, .flags = kReadOnly | kFast | kTouches, .first_key = 1, .last_key = -1, .step = 1, .needs = MergeNeeds::kNone,
     .categories = kAclKeyspace | kAclRead | kAclFast, .place = CommandPlace::kScatter, .evaluate = &evaluate_exists,
     .tips = "request_policy:multi_shard response_policy:agg_sum", .key_flags = "RO",
     .arguments = "key:key...",
     .summary = "Counts which of the keys exist, and marks them as used", .since = "3.2.1"},
    {.name = "TTL", .arity = 2, .flags = kReadOnly | kFast | kKeepsIdle, .first_key = 1, .last_key = 1, .step = 1, .needs = MergeNeeds::kNone,
     .categories = kAclKeyspace | kAclRead | kAclFast, .place = CommandPlace::kRange, .evaluate = &evaluate_ttl,
     .tips = "nondeterministic_output", .key_flags = "RO access",
     .arguments = "key:key",
     .summary = "Time until a key expires, in seconds", .since = "1.0.0"},
    {.name = "TYPE", .arity = 2, .flags = kReadOnly | kFast | kKeepsIdle, .first_key = 1, .last_key = 1, .step = 1, .needs = MergeNeeds::kNone,
     .categories = kAclKeyspace | kAclRead | kAclFast, .place = CommandPlace::kRange, .evaluate = &evaluate_type,
     .key_flags = "RO",
     .arguments = "key:key",
     .summary = "Type of the value of a key", .since = "1.0.0"},
    {.name = "UNLINK", .arity = -2, .flags = kWrite | kFast | kActsPerKey | kKeepsIdle, .first_key = 1, .last_key = -1, .step = 1, .effect = MergeEffect::kDelete, .needs = MergeNeeds::kNone,
     .categories = kAclKeyspace | kAclWrite | kAclFast, .place = CommandPlace::kScatter, .evaluate = &evaluate_del,
     .tips = "request_policy:multi_shard response_policy:agg_sum", .key_flags = "RM delete",
     .arguments = "key:key...",
     .summary = "Deletes keys", .since = "4.0.0",
     .differs = "The same as DEL"},
});

inline constexpr auto kOrderedCommands = std::to_array<CommandSpec>({
    {.name = "CAIRN.RANGE", .arity = -3, .flags = kReadOnly, .form = CommandForm::kKeyInterval, .categories = kAclKeyspace | kAclRead | kAclSlow, .place = CommandPlace::kWalk,
     .arguments = "start end [REV] [LIMIT count:int] [WITHVALUES]",
     .summary = "Keys of an ordered keyspace, or of one tag, in their order", .since = "7.0.0",
     .differs = "Not in Redis. [Ordered](../using/keyspaces.md#ordered-keyspaces) and [compound](../using/keyspaces.md#compound-keyspaces) keyspaces"},
});
// clang-format on

}  // namespace cairn::server
