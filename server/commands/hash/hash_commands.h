// The commands about hashes, and their evaluators.
#pragma once

#include <array>

#include "server/commands/command.h"

namespace cairn::server {

EvalStatus evaluate_hdel(EvalContext& ctx, Argv argv);
EvalStatus evaluate_hexists(EvalContext& ctx, Argv argv);
EvalStatus evaluate_hget(EvalContext& ctx, Argv argv);
EvalStatus evaluate_hgetall(EvalContext& ctx, Argv argv);
EvalStatus evaluate_hincrby(EvalContext& ctx, Argv argv);
EvalStatus evaluate_hincrbyfloat(EvalContext& ctx, Argv argv);
EvalStatus evaluate_hkeys(EvalContext& ctx, Argv argv);
EvalStatus evaluate_hlen(EvalContext& ctx, Argv argv);
EvalStatus evaluate_hmget(EvalContext& ctx, Argv argv);
EvalStatus evaluate_hmset(EvalContext& ctx, Argv argv);
EvalStatus evaluate_hrandfield(EvalContext& ctx, Argv argv);
EvalStatus evaluate_hscan(EvalContext& ctx, Argv argv);
EvalStatus evaluate_hset(EvalContext& ctx, Argv argv);
EvalStatus evaluate_hsetnx(EvalContext& ctx, Argv argv);
EvalStatus evaluate_hstrlen(EvalContext& ctx, Argv argv);
EvalStatus evaluate_hvals(EvalContext& ctx, Argv argv);

// clang-format off
inline constexpr auto kHashCommands = std::to_array<CommandSpec>({
    {.name = "HDEL", .arity = -3, .flags = kWrite | kFast, .first_key = 1, .last_key = 1, .step = 1, .effect = MergeEffect::kRemoveNames, .needs = MergeNeeds::kEveryName,
     .categories = kAclWrite | kAclHash | kAclFast, .place = CommandPlace::kRange, .evaluate = &evaluate_hdel,
     .key_flags = "RW delete",
     .arguments = "key:key field...",
     .summary = "Deletes fields of a hash", .since = "2.0.0"},
    {.name = "HEXISTS", .arity = 3, .flags = kReadOnly | kFast, .first_key = 1, .last_key = 1, .step = 1, .needs = MergeNeeds::kFirstName,
     .categories = kAclRead | kAclHash | kAclFast, .place = CommandPlace::kRange, .evaluate = &evaluate_hexists,
     .key_flags = "RO",
     .arguments = "key:key field",
     .summary = "Tells whether a hash has a field", .since = "2.0.0"},
    {.name = "HGET", .arity = 3, .flags = kReadOnly | kFast, .first_key = 1, .last_key = 1, .step = 1, .needs = MergeNeeds::kFirstName,
     .categories = kAclRead | kAclHash | kAclFast, .place = CommandPlace::kRange, .evaluate = &evaluate_hget,
     .key_flags = "RO access",
     .arguments = "key:key field",
     .summary = "Value of a field of a hash", .since = "2.0.0"},
    {.name = "HGETALL", .arity = 2, .flags = kReadOnly, .first_key = 1, .last_key = 1, .step = 1,
     .categories = kAclRead | kAclHash | kAclSlow, .place = CommandPlace::kRange, .evaluate = &evaluate_hgetall,
     .tips = "nondeterministic_output_order", .key_flags = "RO access",
     .arguments = "key:key",
     .summary = "All fields and values of a hash", .since = "2.0.0",
     .differs = "The fields of a large hash have another order"},
    {.name = "HINCRBY", .arity = 4, .flags = kWrite | kDenyOom | kFast, .first_key = 1, .last_key = 1, .step = 1, .effect = MergeEffect::kCountField, .needs = MergeNeeds::kFirstName,
     .categories = kAclWrite | kAclHash | kAclFast, .place = CommandPlace::kRange, .evaluate = &evaluate_hincrby,
     .key_flags = "RW access update",
     .arguments = "key:key field increment:int",
     .summary = "Adds a number to an integer of a hash", .since = "2.0.0"},
    {.name = "HINCRBYFLOAT", .arity = 4, .flags = kWrite | kDenyOom | kFast, .first_key = 1, .last_key = 1, .step = 1,
     .categories = kAclWrite | kAclHash | kAclFast, .place = CommandPlace::kRange, .evaluate = &evaluate_hincrbyfloat,
     .key_flags = "RW access update",
     .arguments = "key:key field increment:double",
     .summary = "Adds a floating point number to a number of a hash", .since = "2.6.0"},
    {.name = "HKEYS", .arity = 2, .flags = kReadOnly, .first_key = 1, .last_key = 1, .step = 1,
     .categories = kAclRead | kAclHash | kAclSlow, .place = CommandPlace::kRange, .evaluate = &evaluate_hkeys,
     .tips = "nondeterministic_output_order", .key_flags = "RO access",
     .arguments = "key:key",
     .summary = "All fields of a hash", .since = "2.0.0",
     .differs = "The fields of a large hash have another order"},
    {.name = "HLEN", .arity = 2, .flags = kReadOnly | kFast, .first_key = 1, .last_key = 1, .step = 1,
     .categories = kAclRead | kAclHash | kAclFast, .place = CommandPlace::kRange, .evaluate = &evaluate_hlen,
     .key_flags = "RO",
     .arguments = "key:key",
     .summary = "Number of fields of a hash", .since = "2.0.0"},
    {.name = "HMGET", .arity = -3, .flags = kReadOnly | kFast, .first_key = 1, .last_key = 1, .step = 1, .needs = MergeNeeds::kEveryName,
     .categories = kAclRead | kAclHash | kAclFast, .place = CommandPlace::kRange, .evaluate = &evaluate_hmget,
     .key_flags = "RO access",
     .arguments = "key:key field...",
     .summary = "Values of several fields of a hash", .since = "2.0.0"},
    {.name = "HMSET", .arity = -4, .flags = kWrite | kDenyOom | kFast, .first_key = 1, .last_key = 1, .step = 1, .effect = MergeEffect::kSetFields, .needs = MergeNeeds::kEveryOtherName,
     .categories = kAclWrite | kAclHash | kAclFast, .place = CommandPlace::kRange, .evaluate = &evaluate_hmset,
     .key_flags = "RW update",
     .arguments = "key:key field_value={field value}...",
     .summary = "Sets fields of a hash", .since = "2.0.0",
     .deprecated = {"4.0.0", "`HSET` with multiple field-value pairs"}},
    {.name = "HRANDFIELD", .arity = -2, .flags = kReadOnly, .first_key = 1, .last_key = 1, .step = 1,
     .categories = kAclRead | kAclHash | kAclSlow, .place = CommandPlace::kRange, .evaluate = &evaluate_hrandfield,
     .tips = "nondeterministic_output", .key_flags = "RO access",
     .arguments = "key:key [options={count:int [WITHVALUES]}]",
     .summary = "Fields of a hash, chosen at random", .since = "6.2.0",
     .differs = "A count below -1,048,576 is out of range"},
    {.name = "HSCAN", .arity = -3, .flags = kReadOnly, .first_key = 1, .last_key = 1, .step = 1,
     .categories = kAclRead | kAclHash | kAclSlow, .place = CommandPlace::kRange, .evaluate = &evaluate_hscan,
     .tips = "nondeterministic_output", .key_flags = "RO access",
     .arguments = "key:key cursor:int [MATCH pattern:pattern] [COUNT count:int] [NOVALUES@7.4.0]",
     .summary = "Fields and values of a hash, a part with each call", .since = "2.8.0",
     .differs = "At most 1000 fields and about 1 MiB with each call. Another order, as HGETALL"},
    {.name = "HSET", .arity = -4, .flags = kWrite | kDenyOom | kFast, .first_key = 1, .last_key = 1, .step = 1, .effect = MergeEffect::kSetFields, .needs = MergeNeeds::kEveryOtherName,
     .categories = kAclWrite | kAclHash | kAclFast, .place = CommandPlace::kRange, .evaluate = &evaluate_hset,
     .key_flags = "RW update",
     .arguments = "key:key field_value={field value}...",
     .summary = "Sets fields of a hash", .since = "2.0.0"},
    {.name = "HSETNX", .arity = 4, .flags = kWrite | kDenyOom | kFast, .first_key = 1, .last_key = 1, .step = 1,
     .categories = kAclWrite | kAclHash | kAclFast, .place = CommandPlace::kRange, .evaluate = &evaluate_hsetnx,
     .key_flags = "RW insert",
     .arguments = "key:key field value",
     .summary = "Sets a field of a hash if it does not exist", .since = "2.0.0"},
    {.name = "HSTRLEN", .arity = 3, .flags = kReadOnly | kFast, .first_key = 1, .last_key = 1, .step = 1, .needs = MergeNeeds::kFirstName,
     .categories = kAclRead | kAclHash | kAclFast, .place = CommandPlace::kRange, .evaluate = &evaluate_hstrlen,
     .key_flags = "RO",
     .arguments = "key:key field",
     .summary = "Length of a value of a hash", .since = "3.2.0"},
    {.name = "HVALS", .arity = 2, .flags = kReadOnly, .first_key = 1, .last_key = 1, .step = 1,
     .categories = kAclRead | kAclHash | kAclSlow, .place = CommandPlace::kRange, .evaluate = &evaluate_hvals,
     .tips = "nondeterministic_output_order", .key_flags = "RO access",
     .arguments = "key:key",
     .summary = "All values of a hash", .since = "2.0.0",
     .differs = "The fields of a large hash have another order"},
});
// clang-format on

}  // namespace cairn::server
