// The table of the commands about sorted sets.
#pragma once

#include <array>

#include "server/commands/collection/call.h"

namespace cairn::server {

void run_bzmpop(Call& call);
void run_bzpopmax(Call& call);
void run_bzpopmin(Call& call);
void run_zadd(Call& call);
void run_zcard(Call& call);
void run_zcount(Call& call);
void run_zdiff(Call& call);
void run_zdiffstore(Call& call);
void run_zincrby(Call& call);
void run_zinter(Call& call);
void run_zintercard(Call& call);
void run_zinterstore(Call& call);
void run_zlexcount(Call& call);
void run_zmpop(Call& call);
void run_zmscore(Call& call);
void run_zpopmax(Call& call);
void run_zpopmin(Call& call);
void run_zrandmember(Call& call);
void run_zrange(Call& call);
void run_zrangebylex(Call& call);
void run_zrangebyscore(Call& call);
void run_zrangestore(Call& call);
void run_zrank(Call& call);
void run_zrem(Call& call);
void run_zremrangebylex(Call& call);
void run_zremrangebyrank(Call& call);
void run_zremrangebyscore(Call& call);
void run_zrevrange(Call& call);
void run_zrevrangebylex(Call& call);
void run_zrevrangebyscore(Call& call);
void run_zrevrank(Call& call);
void run_zscan(Call& call);
void run_zscore(Call& call);
void run_zunion(Call& call);
void run_zunionstore(Call& call);

// clang-format off
inline constexpr auto kSortedSetCommands = std::to_array<CommandSpec>({
    {.name = "BZMPOP", .arity = -5, .flags = kWrite | kBlocking, .movable_keys = {MovableKeys::Kind::kCounted, 2},
     .categories = kAclWrite | kAclSortedSet | kAclSlow | kAclBlocking, .place = CommandPlace::kRange,
     .evaluate = &with_call<run_bzmpop>, .key_flags = "RW access delete",
     .arguments = "timeout:double numkeys:int key:key... where=(MIN|MAX) [COUNT count:int]",
     .summary = "Waits for members, and takes them from the first sorted set that has some", .since = "7.0.0"},
    {.name = "BZPOPMAX", .arity = -3, .flags = kWrite | kBlocking | kFast,
     .first_key = 1, .last_key = -2, .step = 1, .categories = kAclWrite | kAclSortedSet | kAclFast | kAclBlocking,
     .place = CommandPlace::kRange, .evaluate = &with_call<run_bzpopmax>, .key_flags = "RW access delete",
     .arguments = "key:key... timeout:double",
     .summary = "Waits for a member, and takes the one with the highest score", .since = "5.0.0"},
    {.name = "BZPOPMIN", .arity = -3, .flags = kWrite | kBlocking | kFast,
     .first_key = 1, .last_key = -2, .step = 1, .categories = kAclWrite | kAclSortedSet | kAclFast | kAclBlocking,
     .place = CommandPlace::kRange, .evaluate = &with_call<run_bzpopmin>, .key_flags = "RW access delete",
     .arguments = "key:key... timeout:double",
     .summary = "Waits for a member, and takes the one with the lowest score", .since = "5.0.0"},
    {.name = "ZADD", .arity = -4, .flags = kWrite | kDenyOom | kFast | kEndsWithMember,
     .first_key = 1, .last_key = 1, .step = 1,
     .categories = kAclWrite | kAclSortedSet | kAclFast, .place = CommandPlace::kRange,
     .evaluate = &with_call<run_zadd>, .key_flags = "RW update",
     .arguments = "key:key [condition=(NX|XX)@3.0.2] [comparison=(GT|LT)@6.2.0] [change='CH'@3.0.2] "
                  "[increment='INCR'@3.0.2] score_member={score:double member}...",
     .summary = "Sets the scores of members of a sorted set", .since = "1.2.0"},
    {.name = "ZCARD", .arity = 2, .flags = kReadOnly | kFast, .first_key = 1, .last_key = 1, .step = 1,
     .categories = kAclRead | kAclSortedSet | kAclFast, .place = CommandPlace::kRange,
     .evaluate = &with_call<run_zcard>, .key_flags = "RO", .arguments = "key:key",
     .summary = "Number of members of a sorted set", .since = "1.2.0"},
    {.name = "ZCOUNT", .arity = 4, .flags = kReadOnly | kFast, .first_key = 1, .last_key = 1, .step = 1,
     .categories = kAclRead | kAclSortedSet | kAclFast, .place = CommandPlace::kRange,
     .evaluate = &with_call<run_zcount>, .key_flags = "RO access", .arguments = "key:key min:double max:double",
     .summary = "Counts the members between two scores", .since = "2.0.0"},
    {.name = "ZDIFF", .arity = -3, .flags = kReadOnly, .movable_keys = {MovableKeys::Kind::kCounted, 1}, .cost = Cost::kValue,
     .categories = kAclRead | kAclSortedSet | kAclSlow, .place = CommandPlace::kRange,
     .evaluate = &with_call<run_zdiff>, .key_flags = "RO access", .arguments = "numkeys:int key:key... [WITHSCORES]",
     .summary = "Members that only the first sorted set has", .since = "6.2.0"},
    {.name = "ZDIFFSTORE", .arity = -4, .flags = kWrite | kDenyOom, .first_key = 1, .last_key = 1, .step = 1,
     .movable_keys = {MovableKeys::Kind::kCounted, 2}, .cost = Cost::kValue,
     .categories = kAclWrite | kAclSortedSet | kAclSlow,
     .place = CommandPlace::kRange, .evaluate = &with_call<run_zdiffstore>, .key_flags = "OW update|RO access",
     .arguments = "destination:key numkeys:int key:key1...",
     .summary = "Stores the members that only the first sorted set has", .since = "6.2.0"},
    {.name = "ZINCRBY", .arity = 4, .flags = kWrite | kDenyOom | kFast | kEndsWithMember,
     .first_key = 1, .last_key = 1, .step = 1,
     .categories = kAclWrite | kAclSortedSet | kAclFast, .place = CommandPlace::kRange,
     .evaluate = &with_call<run_zincrby>, .key_flags = "RW access update", .arguments = "key:key increment:int member",
     .summary = "Adds a number to the score of a member", .since = "1.2.0"},
    {.name = "ZINTER", .arity = -3, .flags = kReadOnly, .movable_keys = {MovableKeys::Kind::kCounted, 1}, .cost = Cost::kValue,
     .categories = kAclRead | kAclSortedSet | kAclSlow, .place = CommandPlace::kRange,
     .evaluate = &with_call<run_zinter>, .key_flags = "RO access",
     .arguments = "numkeys:int key:key... [WEIGHTS weight:int]... [AGGREGATE aggregate=(SUM|MIN|MAX|COUNT@8.8.0)] [WITHSCORES]",
     .summary = "Members that all sorted sets have", .since = "6.2.0"},
    {.name = "ZINTERCARD", .arity = -3, .flags = kReadOnly, .movable_keys = {MovableKeys::Kind::kCounted, 1}, .cost = Cost::kValue,
     .categories = kAclRead | kAclSortedSet | kAclSlow, .place = CommandPlace::kRange,
     .evaluate = &with_call<run_zintercard>, .key_flags = "RO access",
     .arguments = "numkeys:int key:key... [LIMIT limit:int]",
     .summary = "Counts the members that all sorted sets have", .since = "7.0.0"},
    {.name = "ZINTERSTORE", .arity = -4, .flags = kWrite | kDenyOom, .first_key = 1, .last_key = 1, .step = 1,
     .movable_keys = {MovableKeys::Kind::kCounted, 2}, .cost = Cost::kValue,
     .categories = kAclWrite | kAclSortedSet | kAclSlow,
     .place = CommandPlace::kRange, .evaluate = &with_call<run_zinterstore>, .key_flags = "OW update|RO access",
     .arguments = "destination:key numkeys:int key:key1... [WEIGHTS weight:int]... [AGGREGATE "
                  "aggregate=(SUM|MIN|MAX|COUNT@8.8.0)]",
     .summary = "Stores the members that all sorted sets have", .since = "2.0.0"},
    {.name = "ZLEXCOUNT", .arity = 4, .flags = kReadOnly | kFast, .first_key = 1, .last_key = 1, .step = 1,
     .categories = kAclRead | kAclSortedSet | kAclFast, .place = CommandPlace::kRange,
     .evaluate = &with_call<run_zlexcount>, .key_flags = "RO access", .arguments = "key:key min max",
     .summary = "Counts the members between two names", .since = "2.8.9"},
    {.name = "ZMPOP", .arity = -4, .flags = kWrite, .movable_keys = {MovableKeys::Kind::kCounted, 1},
     .categories = kAclWrite | kAclSortedSet | kAclSlow, .place = CommandPlace::kRange,
     .evaluate = &with_call<run_zmpop>, .key_flags = "RW access delete",
     .arguments = "numkeys:int key:key... where=(MIN|MAX) [COUNT count:int]",
     .summary = "Takes members from the first sorted set that has some", .since = "7.0.0"},
    {.name = "ZMSCORE", .arity = -3, .flags = kReadOnly | kFast, .first_key = 1, .last_key = 1, .step = 1,
     .categories = kAclRead | kAclSortedSet | kAclFast, .place = CommandPlace::kRange,
     .evaluate = &with_call<run_zmscore>, .key_flags = "RO access", .arguments = "key:key member...",
     .summary = "Scores of several members", .since = "6.2.0"},
    {.name = "ZPOPMAX", .arity = -2, .flags = kWrite | kFast, .first_key = 1, .last_key = 1, .step = 1,
     .categories = kAclWrite | kAclSortedSet | kAclFast, .place = CommandPlace::kRange,
     .evaluate = &with_call<run_zpopmax>, .key_flags = "RW access delete", .arguments = "key:key [count:int]",
     .summary = "Takes the highest members out of a sorted set", .since = "5.0.0"},
    {.name = "ZPOPMIN", .arity = -2, .flags = kWrite | kFast, .first_key = 1, .last_key = 1, .step = 1,
     .categories = kAclWrite | kAclSortedSet | kAclFast, .place = CommandPlace::kRange,
     .evaluate = &with_call<run_zpopmin>, .key_flags = "RW access delete", .arguments = "key:key [count:int]",
     .summary = "Takes the lowest members out of a sorted set", .since = "5.0.0"},
    {.name = "ZRANDMEMBER", .arity = -2, .flags = kReadOnly, .first_key = 1, .last_key = 1, .step = 1,
     .categories = kAclRead | kAclSortedSet | kAclSlow, .place = CommandPlace::kRange,
     .evaluate = &with_call<run_zrandmember>, .tips = "nondeterministic_output", .key_flags = "RO access",
     .arguments = "key:key [options={count:int [WITHSCORES]}]", .summary = "Random members of a sorted set",
     .since = "6.2.0"},
    {.name = "ZRANGE", .arity = -4, .flags = kReadOnly, .first_key = 1, .last_key = 1, .step = 1,
     .categories = kAclRead | kAclSortedSet | kAclSlow, .place = CommandPlace::kRange,
     .evaluate = &with_call<run_zrange>, .key_flags = "RO access",
     .arguments = "key:key start stop [sortby=(BYSCORE|BYLEX)@6.2.0] [REV@6.2.0] [LIMIT offset_count={offset:int "
                  "count:int}@6.2.0] [WITHSCORES]",
     .summary = "Members between two ranks, scores or names", .since = "1.2.0"},
    {.name = "ZRANGEBYLEX", .arity = -4, .flags = kReadOnly, .first_key = 1, .last_key = 1, .step = 1,
     .categories = kAclRead | kAclSortedSet | kAclSlow, .place = CommandPlace::kRange,
     .evaluate = &with_call<run_zrangebylex>, .key_flags = "RO access",
     .arguments = "key:key min max [LIMIT offset_count={offset:int count:int}]",
     .summary = "Members between two names", .since = "2.8.9", .deprecated = {"6.2.0", "`ZRANGE BYLEX`"}},
    {.name = "ZRANGEBYSCORE", .arity = -4, .flags = kReadOnly, .first_key = 1, .last_key = 1, .step = 1,
     .categories = kAclRead | kAclSortedSet | kAclSlow, .place = CommandPlace::kRange,
     .evaluate = &with_call<run_zrangebyscore>, .key_flags = "RO access",
     .arguments = "key:key min:double max:double [WITHSCORES@2.0.0] [LIMIT offset_count={offset:int count:int}]",
     .summary = "Members between two scores", .since = "1.0.5", .deprecated = {"6.2.0", "`ZRANGE BYSCORE`"}},
    {.name = "ZRANGESTORE", .arity = -5, .flags = kWrite | kDenyOom, .first_key = 1, .last_key = 2, .step = 1, .cost = Cost::kChange,
     .categories = kAclWrite | kAclSortedSet | kAclSlow, .place = CommandPlace::kRange,
     .evaluate = &with_call<run_zrangestore>, .key_flags = "OW update|RO access",
     .arguments = "dst:key src:key1 min max [sortby=(BYSCORE|BYLEX)] [REV] [LIMIT offset_count={offset:int "
                  "count:int}]",
     .summary = "Stores the members between two ranks, scores or names", .since = "6.2.0"},
    {.name = "ZRANK", .arity = -3, .flags = kReadOnly | kFast | kEndsWithMember,
     .first_key = 1, .last_key = 1, .step = 1,
     .categories = kAclRead | kAclSortedSet | kAclFast, .place = CommandPlace::kRange,
     .evaluate = &with_call<run_zrank>, .key_flags = "RO access", .arguments = "key:key member [WITHSCORE@7.2.0]",
     .summary = "Rank of a member, from the lowest", .since = "2.0.0"},
    {.name = "ZREM", .arity = -3, .flags = kWrite | kFast | kEndsWithMember,
     .first_key = 1, .last_key = 1, .step = 1,
     .categories = kAclWrite | kAclSortedSet | kAclFast, .place = CommandPlace::kRange,
     .evaluate = &with_call<run_zrem>, .key_flags = "RW delete", .arguments = "key:key member...",
     .summary = "Deletes members of a sorted set", .since = "1.2.0"},
    {.name = "ZREMRANGEBYLEX", .arity = 4, .flags = kWrite, .first_key = 1, .last_key = 1, .step = 1, .cost = Cost::kChange,
     .categories = kAclWrite | kAclSortedSet | kAclSlow, .place = CommandPlace::kRange,
     .evaluate = &with_call<run_zremrangebylex>, .key_flags = "RW delete", .arguments = "key:key min max",
     .summary = "Deletes the members between two names", .since = "2.8.9"},
    {.name = "ZREMRANGEBYRANK", .arity = 4, .flags = kWrite, .first_key = 1, .last_key = 1, .step = 1, .cost = Cost::kChange,
     .categories = kAclWrite | kAclSortedSet | kAclSlow, .place = CommandPlace::kRange,
     .evaluate = &with_call<run_zremrangebyrank>, .key_flags = "RW delete", .arguments = "key:key start:int stop:int",
     .summary = "Deletes the members between two ranks", .since = "2.0.0"},
    {.name = "ZREMRANGEBYSCORE", .arity = 4, .flags = kWrite, .first_key = 1, .last_key = 1, .step = 1, .cost = Cost::kChange,
     .categories = kAclWrite | kAclSortedSet | kAclSlow, .place = CommandPlace::kRange,
     .evaluate = &with_call<run_zremrangebyscore>, .key_flags = "RW delete",
     .arguments = "key:key min:double max:double", .summary = "Deletes the members between two scores",
     .since = "1.2.0"},
    {.name = "ZREVRANGE", .arity = -4, .flags = kReadOnly, .first_key = 1, .last_key = 1, .step = 1,
     .categories = kAclRead | kAclSortedSet | kAclSlow, .place = CommandPlace::kRange,
     .evaluate = &with_call<run_zrevrange>, .key_flags = "RO access",
     .arguments = "key:key start:int stop:int [WITHSCORES]", .summary = "Members between two ranks, from the highest",
     .since = "1.2.0", .deprecated = {"6.2.0", "`ZRANGE REV`"}},
    {.name = "ZREVRANGEBYLEX", .arity = -4, .flags = kReadOnly, .first_key = 1, .last_key = 1, .step = 1,
     .categories = kAclRead | kAclSortedSet | kAclSlow, .place = CommandPlace::kRange,
     .evaluate = &with_call<run_zrevrangebylex>, .key_flags = "RO access",
     .arguments = "key:key max min [LIMIT offset_count={offset:int count:int}]",
     .summary = "Members between two names, from the highest", .since = "2.8.9",
     .deprecated = {"6.2.0", "`ZRANGE REV BYLEX`"}},
    {.name = "ZREVRANGEBYSCORE", .arity = -4, .flags = kReadOnly, .first_key = 1, .last_key = 1, .step = 1,
     .categories = kAclRead | kAclSortedSet | kAclSlow, .place = CommandPlace::kRange,
     .evaluate = &with_call<run_zrevrangebyscore>, .key_flags = "RO access",
     .arguments = "key:key max:double min:double [WITHSCORES] [LIMIT offset_count={offset:int count:int}]",
     .summary = "Members between two scores, from the highest", .since = "2.2.0",
     .deprecated = {"6.2.0", "`ZRANGE REV BYSCORE`"}},
    {.name = "ZREVRANK", .arity = -3, .flags = kReadOnly | kFast | kEndsWithMember,
     .first_key = 1, .last_key = 1, .step = 1,
     .categories = kAclRead | kAclSortedSet | kAclFast, .place = CommandPlace::kRange,
     .evaluate = &with_call<run_zrevrank>, .key_flags = "RO access", .arguments = "key:key member [WITHSCORE@7.2.0]",
     .summary = "Rank of a member, from the highest", .since = "2.0.0"},
    {.name = "ZSCAN", .arity = -3, .flags = kReadOnly, .first_key = 1, .last_key = 1, .step = 1,
     .categories = kAclRead | kAclSortedSet | kAclSlow, .place = CommandPlace::kRange,
     .evaluate = &with_call<run_zscan>, .tips = "nondeterministic_output", .key_flags = "RO access",
     .arguments = "key:key cursor:int [MATCH pattern:pattern] [COUNT count:int] [NOSCORES@8.0.0]",
     .summary = "The next page of the members of a sorted set", .since = "2.8.0"},
    {.name = "ZSCORE", .arity = 3, .flags = kReadOnly | kFast | kEndsWithMember,
     .first_key = 1, .last_key = 1, .step = 1,
     .categories = kAclRead | kAclSortedSet | kAclFast, .place = CommandPlace::kRange,
     .evaluate = &with_call<run_zscore>, .key_flags = "RO access", .arguments = "key:key member",
     .summary = "Score of a member", .since = "1.2.0", .differs = "A score of -0 is stored as 0"},
    {.name = "ZUNION", .arity = -3, .flags = kReadOnly, .movable_keys = {MovableKeys::Kind::kCounted, 1}, .cost = Cost::kValue,
     .categories = kAclRead | kAclSortedSet | kAclSlow, .place = CommandPlace::kRange,
     .evaluate = &with_call<run_zunion>, .key_flags = "RO access",
     .arguments = "numkeys:int key:key... [WEIGHTS weight:int]... [AGGREGATE aggregate=(SUM|MIN|MAX|COUNT@8.8.0)] [WITHSCORES]",
     .summary = "Members that any of the sorted sets has", .since = "6.2.0"},
    {.name = "ZUNIONSTORE", .arity = -4, .flags = kWrite | kDenyOom, .first_key = 1, .last_key = 1, .step = 1,
     .movable_keys = {MovableKeys::Kind::kCounted, 2}, .cost = Cost::kValue,
     .categories = kAclWrite | kAclSortedSet | kAclSlow,
     .place = CommandPlace::kRange, .evaluate = &with_call<run_zunionstore>, .key_flags = "OW update|RO access",
     .arguments = "destination:key numkeys:int key:key1... [WEIGHTS weight:int]... [AGGREGATE "
                  "aggregate=(SUM|MIN|MAX|COUNT@8.8.0)]",
     .summary = "Stores the members that any of the sorted sets has", .since = "2.0.0"},
});
// clang-format on

}  // namespace cairn::server
