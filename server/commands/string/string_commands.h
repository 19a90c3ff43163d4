// The commands about strings, and their evaluators.
#pragma once

#include <array>

#include "server/commands/command.h"

namespace cairn::server {

EvalStatus evaluate_append(EvalContext& ctx, Argv argv);
EvalStatus evaluate_decr(EvalContext& ctx, Argv argv);
EvalStatus evaluate_decrby(EvalContext& ctx, Argv argv);
EvalStatus evaluate_delex(EvalContext& ctx, Argv argv);
EvalStatus evaluate_delifeq(EvalContext& ctx, Argv argv);
EvalStatus evaluate_digest(EvalContext& ctx, Argv argv);
EvalStatus evaluate_get(EvalContext& ctx, Argv argv);
EvalStatus evaluate_getdel(EvalContext& ctx, Argv argv);
EvalStatus evaluate_getex(EvalContext& ctx, Argv argv);
EvalStatus evaluate_getrange(EvalContext& ctx, Argv argv);
EvalStatus evaluate_getset(EvalContext& ctx, Argv argv);
EvalStatus evaluate_incr(EvalContext& ctx, Argv argv);
EvalStatus evaluate_incrby(EvalContext& ctx, Argv argv);
EvalStatus evaluate_incrbyfloat(EvalContext& ctx, Argv argv);
EvalStatus evaluate_lcs(EvalContext& ctx, Argv argv);
EvalStatus evaluate_mget(EvalContext& ctx, Argv argv);
EvalStatus evaluate_mset(EvalContext& ctx, Argv argv);
EvalStatus evaluate_msetex(EvalContext& ctx, Argv argv);
EvalStatus evaluate_msetnx(EvalContext& ctx, Argv argv);
EvalStatus evaluate_psetex(EvalContext& ctx, Argv argv);
EvalStatus evaluate_set(EvalContext& ctx, Argv argv);
EvalStatus evaluate_setex(EvalContext& ctx, Argv argv);
EvalStatus evaluate_setnx(EvalContext& ctx, Argv argv);
EvalStatus evaluate_setrange(EvalContext& ctx, Argv argv);
EvalStatus evaluate_strlen(EvalContext& ctx, Argv argv);

// clang-format off
inline constexpr auto kStringCommands = std::to_array<CommandSpec>({
    {.name = "APPEND", .arity = 3, .flags = kWrite | kDenyOom | kFast, .first_key = 1, .last_key = 1, .step = 1,
     .categories = kAclWrite | kAclString | kAclFast, .place = CommandPlace::kRange, .evaluate = &evaluate_append,
     .key_flags = "RW insert",
     .arguments = "key:key value",
     .summary = "Appends bytes to a string; a missing key counts as empty", .since = "2.0.0"},
    {.name = "DECR", .arity = 2, .flags = kWrite | kDenyOom | kFast, .first_key = 1, .last_key = 1, .step = 1, .effect = MergeEffect::kDecrement,
     .categories = kAclWrite | kAclString | kAclFast, .place = CommandPlace::kRange, .evaluate = &evaluate_decr,
     .key_flags = "RW access update",
     .arguments = "key:key",
     .summary = "Subtracts one from an integer", .since = "1.0.0"},
    {.name = "DECRBY", .arity = 3, .flags = kWrite | kDenyOom | kFast, .first_key = 1, .last_key = 1, .step = 1, .effect = MergeEffect::kDecrement,
     .categories = kAclWrite | kAclString | kAclFast, .place = CommandPlace::kRange, .evaluate = &evaluate_decrby,
     .key_flags = "RW access update",
     .arguments = "key:key decrement:int",
     .summary = "Subtracts a number from an integer", .since = "1.0.0"},
    {.name = "DELEX", .arity = -2, .flags = kWrite | kFast | kCompares, .first_key = 1, .last_key = 1, .step = 1,
     .categories = kAclWrite | kAclString | kAclFast, .place = CommandPlace::kRange, .evaluate = &evaluate_delex,
     .key_flags = "RW delete",
     .arguments = "key:key [condition=(IFEQ ifeq-value|IFNE ifne-value|IFDEQ ifdeq-digest|IFDNE ifdne-digest)]",
     .summary = "Deletes a key, if its value or its digest meets a condition", .since = "8.4.0"},
    {.name = "DELIFEQ", .arity = 3, .flags = kWrite | kFast | kCompares, .first_key = 1, .last_key = 1, .step = 1,
     .categories = kAclWrite | kAclString | kAclFast, .place = CommandPlace::kRange, .evaluate = &evaluate_delifeq,
     .key_flags = "RM delete",
     .arguments = "key:key value",
     .summary = "Deletes a string that has this value", .since = "9.0.0"},
    {.name = "DIGEST", .arity = 2, .flags = kReadOnly | kFast, .first_key = 1, .last_key = 1, .step = 1, .cost = Cost::kValue,
     .categories = kAclRead | kAclString | kAclFast, .place = CommandPlace::kRange, .evaluate = &evaluate_digest,
     .key_flags = "RO access",
     .arguments = "key:key",
     .summary = "XXH3 hash of a string, for IFDEQ and IFDNE", .since = "8.4.0"},
    {.name = "GET", .arity = 2, .flags = kReadOnly | kFast, .first_key = 1, .last_key = 1, .step = 1, .form = CommandForm::kGet,
     .categories = kAclRead | kAclString | kAclFast, .place = CommandPlace::kRange, .evaluate = &evaluate_get,
     .key_flags = "RO access",
     .arguments = "key:key",
     .summary = "Value of a string", .since = "1.0.0"},
    {.name = "GETDEL", .arity = 2, .flags = kWrite | kFast | kAsksForKeys, .first_key = 1, .last_key = 1, .step = 1,
     .categories = kAclWrite | kAclString | kAclFast, .place = CommandPlace::kRange, .evaluate = &evaluate_getdel,
     .key_flags = "RW access delete",
     .arguments = "key:key",
     .summary = "Value of a string, which is deleted", .since = "6.2.0"},
    {.name = "GETEX", .arity = -2, .flags = kWrite | kFast | kAsksForKeys, .first_key = 1, .last_key = 1, .step = 1,
     .categories = kAclWrite | kAclString | kAclFast, .place = CommandPlace::kRange, .evaluate = &evaluate_getex,
     .key_flags = "RW access update",
     .arguments = "key:key [expiration=(EX seconds:int|PX milliseconds:int|EXAT unix-time-seconds:time|PXAT unix-time-milliseconds:time|PERSIST)]",
     .summary = "Value of a string, whose expiry is set or removed", .since = "6.2.0",
     .key_notes = "RW and UPDATE because it changes the TTL"},
    {.name = "GETRANGE", .arity = 4, .flags = kReadOnly, .first_key = 1, .last_key = 1, .step = 1,
     .categories = kAclRead | kAclString | kAclSlow, .place = CommandPlace::kRange, .evaluate = &evaluate_getrange,
     .key_flags = "RO access",
     .arguments = "key:key start:int end:int",
     .summary = "A part of a string", .since = "2.4.0"},
    {.name = "GETSET", .arity = 3, .flags = kWrite | kDenyOom | kFast | kAsksForKeys, .first_key = 1, .last_key = 1, .step = 1,
     .categories = kAclWrite | kAclString | kAclFast, .place = CommandPlace::kRange, .evaluate = &evaluate_getset,
     .key_flags = "RW access update",
     .arguments = "key:key value",
     .summary = "Sets a string and answers its old value", .since = "1.0.0",
     .deprecated = {"6.2.0", "`SET` with the `!GET` argument"}},
    {.name = "INCR", .arity = 2, .flags = kWrite | kDenyOom | kFast, .first_key = 1, .last_key = 1, .step = 1, .effect = MergeEffect::kIncrement,
     .categories = kAclWrite | kAclString | kAclFast, .place = CommandPlace::kRange, .evaluate = &evaluate_incr,
     .key_flags = "RW access update",
     .arguments = "key:key",
     .summary = "Adds one to an integer", .since = "1.0.0"},
    {.name = "INCRBY", .arity = 3, .flags = kWrite | kDenyOom | kFast, .first_key = 1, .last_key = 1, .step = 1, .effect = MergeEffect::kIncrement,
     .categories = kAclWrite | kAclString | kAclFast, .place = CommandPlace::kRange, .evaluate = &evaluate_incrby,
     .key_flags = "RW access update",
     .arguments = "key:key increment:int",
     .summary = "Adds a number to an integer", .since = "1.0.0"},
    {.name = "INCRBYFLOAT", .arity = 3, .flags = kWrite | kDenyOom | kFast, .first_key = 1, .last_key = 1, .step = 1,
     .categories = kAclWrite | kAclString | kAclFast, .place = CommandPlace::kRange, .evaluate = &evaluate_incrbyfloat,
     .key_flags = "RW access update",
     .arguments = "key:key increment:double",
     .summary = "Adds a floating point number to a number", .since = "2.6.0"},
    {.name = "LCS", .arity = -3, .flags = kReadOnly, .first_key = 1, .last_key = 2, .step = 1, .cost = Cost::kValue,
     .categories = kAclRead | kAclString | kAclSlow, .place = CommandPlace::kRange, .evaluate = &evaluate_lcs,
     .key_flags = "RO access",
     .arguments = "key1:key key2:key [LEN] [IDX] [MINMATCHLEN len:int] [WITHMATCHLEN]",
     .summary = "Longest common subsequence of two strings", .since = "7.0.0"},
    {.name = "MGET", .arity = -2, .flags = kReadOnly | kFast, .first_key = 1, .last_key = -1, .step = 1,
     .categories = kAclRead | kAclString | kAclFast, .place = CommandPlace::kScatter, .evaluate = &evaluate_mget,
     .tips = "request_policy:multi_shard", .key_flags = "RO access",
     .arguments = "key:key...",
     .summary = "Values of several strings", .since = "1.0.0"},
    {.name = "MSET", .arity = -3, .flags = kWrite | kDenyOom | kActsPerKey, .first_key = 1, .last_key = -1, .step = 2,
     .categories = kAclWrite | kAclString | kAclSlow, .place = CommandPlace::kRange, .evaluate = &evaluate_mset,
     .tips = "request_policy:multi_shard response_policy:all_succeeded", .key_flags = "OW update",
     .arguments = "key_value={key:key value}...",
     .summary = "Sets several strings", .since = "1.0.1"},
    {.name = "MSETEX", .arity = -4, .flags = kWrite | kDenyOom, .movable_keys = {MovableKeys::Kind::kCounted, 1, 2},
     .categories = kAclWrite | kAclString | kAclSlow, .place = CommandPlace::kRange, .evaluate = &evaluate_msetex,
     .tips = "request_policy:multi_shard response_policy:all_succeeded", .key_flags = "OW update",
     .arguments = "numkeys:int data={key:key value}... [condition=(NX|XX)] [expiration=(EX seconds:int|PX milliseconds:int|EXAT unix-time-seconds:time|PXAT unix-time-milliseconds:time|KEEPTTL)]",
     .summary = "Sets several strings, with one condition and one expiry", .since = "8.4.0"},
    {.name = "MSETNX", .arity = -3, .flags = kWrite | kDenyOom, .first_key = 1, .last_key = -1, .step = 2,
     .categories = kAclWrite | kAclString | kAclSlow, .place = CommandPlace::kRange, .evaluate = &evaluate_msetnx,
     .tips = "request_policy:multi_shard response_policy:agg_min", .key_flags = "OW insert",
     .arguments = "key_value={key:key value}...",
     .summary = "Sets several strings if none of the keys exists", .since = "1.0.1"},
    {.name = "PSETEX", .arity = 4, .flags = kWrite | kDenyOom, .first_key = 1, .last_key = 1, .step = 1, .effect = MergeEffect::kReplace, .needs = MergeNeeds::kNone,
     .categories = kAclWrite | kAclString | kAclSlow, .place = CommandPlace::kRange, .evaluate = &evaluate_psetex,
     .key_flags = "OW update",
     .arguments = "key:key milliseconds:int value",
     .summary = "Sets a string that expires after milliseconds", .since = "2.6.0"},
    {.name = "SET", .arity = -3, .flags = kWrite | kDenyOom, .first_key = 1, .last_key = 1, .step = 1, .effect = MergeEffect::kReplace, .needs = MergeNeeds::kNone,
     .categories = kAclWrite | kAclString | kAclSlow, .place = CommandPlace::kRange, .evaluate = &evaluate_set,
     .key_flags = "RW access update variable_flags",
     .arguments = "key:key value [condition=(NX|XX|IFEQ ifeq-value@8.4.0|IFNE ifne-value@8.4.0|IFDEQ ifdeq-digest@8.4.0|IFDNE ifdne-digest@8.4.0)@2.6.12] [GET@6.2.0] [expiration=(EX seconds:int@2.6.12|PX milliseconds:int@2.6.12|EXAT unix-time-seconds:time@6.2.0|PXAT unix-time-milliseconds:time@6.2.0|KEEPTTL@6.0.0)]",
     .summary = "Sets a string, with conditions and expiry", .since = "1.0.0",
     .key_notes = "RW and ACCESS due to the optional `GET` argument",
     .differs = "An expiry in the past deletes the key at once"},
    {.name = "SETEX", .arity = 4, .flags = kWrite | kDenyOom, .first_key = 1, .last_key = 1, .step = 1, .effect = MergeEffect::kReplace, .needs = MergeNeeds::kNone,
     .categories = kAclWrite | kAclString | kAclSlow, .place = CommandPlace::kRange, .evaluate = &evaluate_setex,
     .key_flags = "OW update",
     .arguments = "key:key seconds:int value",
     .summary = "Sets a string that expires after seconds", .since = "2.0.0"},
    {.name = "SETNX", .arity = 3, .flags = kWrite | kDenyOom | kFast, .first_key = 1, .last_key = 1, .step = 1,
     .categories = kAclWrite | kAclString | kAclFast, .place = CommandPlace::kRange, .evaluate = &evaluate_setnx,
     .key_flags = "OW insert",
     .arguments = "key:key value",
     .summary = "Sets a string if the key does not exist", .since = "1.0.0"},
    {.name = "SETRANGE", .arity = 4, .flags = kWrite | kDenyOom, .first_key = 1, .last_key = 1, .step = 1, .cost = Cost::kChange,
     .categories = kAclWrite | kAclString | kAclSlow, .place = CommandPlace::kRange, .evaluate = &evaluate_setrange,
     .key_flags = "RW update",
     .arguments = "key:key offset:int value",
     .summary = "Overwrites a part of a string", .since = "2.2.0"},
    {.name = "STRLEN", .arity = 2, .flags = kReadOnly | kFast, .first_key = 1, .last_key = 1, .step = 1,
     .categories = kAclRead | kAclString | kAclFast, .place = CommandPlace::kRange, .evaluate = &evaluate_strlen,
     .key_flags = "RO",
     .arguments = "key:key",
     .summary = "Length of a string", .since = "2.2.0"},
    {.name = "SUBSTR", .arity = 4, .flags = kReadOnly, .first_key = 1, .last_key = 1, .step = 1,
     .categories = kAclRead | kAclString | kAclSlow, .place = CommandPlace::kRange, .evaluate = &evaluate_getrange,
     .key_flags = "RO access",
     .arguments = "key:key start:int end:int",
     .summary = "A part of a string: the old name of GETRANGE", .since = "1.0.0",
     .deprecated = {"2.0.0", "`GETRANGE`"}},
});
// clang-format on

}  // namespace cairn::server
