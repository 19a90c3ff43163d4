// The table of the commands about lists.
#pragma once

#include <array>

#include "server/commands/collection/call.h"

namespace cairn::server {

void run_blmove(Call& call);
void run_blmpop(Call& call);
void run_blpop(Call& call);
void run_brpop(Call& call);
void run_brpoplpush(Call& call);
void run_lindex(Call& call);
void run_linsert(Call& call);
void run_llen(Call& call);
void run_lmove(Call& call);
void run_lmpop(Call& call);
void run_lpop(Call& call);
void run_lpos(Call& call);
void run_lpush(Call& call);
void run_lpushx(Call& call);
void run_lrange(Call& call);
void run_lrem(Call& call);
void run_lset(Call& call);
void run_ltrim(Call& call);
void run_rpop(Call& call);
void run_rpoplpush(Call& call);
void run_rpush(Call& call);
void run_rpushx(Call& call);

// clang-format off
inline constexpr auto kListCommands = std::to_array<CommandSpec>({
    {.name = "BLMOVE", .arity = 6, .flags = kWrite | kDenyOom | kBlocking,
     .first_key = 1, .last_key = 2, .step = 1, .categories = kAclWrite | kAclList | kAclSlow | kAclBlocking,
     .place = CommandPlace::kRange, .evaluate = &with_call<run_blmove>, .key_flags = "RW access delete|RW insert",
     .arguments = "source:key destination:key1 wherefrom=(LEFT|RIGHT) whereto=(LEFT|RIGHT) timeout:double",
     .summary = "Waits for an element, and moves it to another list", .since = "6.2.0"},
    {.name = "BLMPOP", .arity = -5, .flags = kWrite | kBlocking, .movable_keys = {MovableKeys::Kind::kCounted, 2},
     .categories = kAclWrite | kAclList | kAclSlow | kAclBlocking, .place = CommandPlace::kRange,
     .evaluate = &with_call<run_blmpop>, .key_flags = "RW access delete",
     .arguments = "timeout:double numkeys:int key:key... where=(LEFT|RIGHT) [COUNT count:int]",
     .summary = "Waits for elements, and takes them from the first list that has some", .since = "7.0.0"},
    {.name = "BLPOP", .arity = -3, .flags = kWrite | kBlocking, .first_key = 1, .last_key = -2, .step = 1,
     .categories = kAclWrite | kAclList | kAclSlow | kAclBlocking, .place = CommandPlace::kRange,
     .evaluate = &with_call<run_blpop>, .key_flags = "RW access delete", .arguments = "key:key... timeout:double",
     .summary = "Waits for an element, and takes it from the head of a list", .since = "2.0.0"},
    {.name = "BRPOP", .arity = -3, .flags = kWrite | kBlocking, .first_key = 1, .last_key = -2, .step = 1,
     .categories = kAclWrite | kAclList | kAclSlow | kAclBlocking, .place = CommandPlace::kRange,
     .evaluate = &with_call<run_brpop>, .key_flags = "RW access delete", .arguments = "key:key... timeout:double",
     .summary = "Waits for an element, and takes it from the tail of a list", .since = "2.0.0"},
    {.name = "BRPOPLPUSH", .arity = 4, .flags = kWrite | kDenyOom | kBlocking,
     .first_key = 1, .last_key = 2, .step = 1, .categories = kAclWrite | kAclList | kAclSlow | kAclBlocking,
     .place = CommandPlace::kRange, .evaluate = &with_call<run_brpoplpush>, .key_flags = "RW access delete|RW insert",
     .arguments = "source:key destination:key1 timeout:double",
     .summary = "Waits for an element, and moves it from a tail to a head", .since = "2.2.0",
     .deprecated = {"6.2.0", "`BLMOVE RIGHT LEFT`"}},
    {.name = "LINDEX", .arity = 3, .flags = kReadOnly, .first_key = 1, .last_key = 1, .step = 1,
     .categories = kAclRead | kAclList | kAclSlow, .place = CommandPlace::kRange, .evaluate = &with_call<run_lindex>,
     .key_flags = "RO access", .arguments = "key:key index:int", .summary = "The element at an index of a list",
     .since = "1.0.0"},
    {.name = "LINSERT", .arity = 5, .flags = kWrite | kDenyOom, .first_key = 1, .last_key = 1, .step = 1, .cost = Cost::kValue,
     .categories = kAclWrite | kAclList | kAclSlow, .place = CommandPlace::kRange, .evaluate = &with_call<run_linsert>,
     .key_flags = "RW insert", .arguments = "key:key where=(BEFORE|AFTER) pivot element",
     .summary = "Puts an element before or after another one", .since = "2.2.0"},
    {.name = "LLEN", .arity = 2, .flags = kReadOnly | kFast, .first_key = 1, .last_key = 1, .step = 1,
     .categories = kAclRead | kAclList | kAclFast, .place = CommandPlace::kRange, .evaluate = &with_call<run_llen>,
     .key_flags = "RO", .arguments = "key:key", .summary = "Number of elements of a list", .since = "1.0.0"},
    {.name = "LMOVE", .arity = 5, .flags = kWrite | kDenyOom, .first_key = 1, .last_key = 2, .step = 1,
     .categories = kAclWrite | kAclList | kAclSlow, .place = CommandPlace::kRange, .evaluate = &with_call<run_lmove>,
     .key_flags = "RW access delete|RW insert",
     .arguments = "source:key destination:key1 wherefrom=(LEFT|RIGHT) whereto=(LEFT|RIGHT)",
     .summary = "Moves an element from an end of one list to an end of another", .since = "6.2.0"},
    {.name = "LMPOP", .arity = -4, .flags = kWrite, .movable_keys = {MovableKeys::Kind::kCounted, 1},
     .categories = kAclWrite | kAclList | kAclSlow, .place = CommandPlace::kRange, .evaluate = &with_call<run_lmpop>,
     .key_flags = "RW access delete", .arguments = "numkeys:int key:key... where=(LEFT|RIGHT) [COUNT count:int]",
     .summary = "Takes elements from the first list that has some", .since = "7.0.0"},
    {.name = "LPOP", .arity = -2, .flags = kWrite | kFast, .first_key = 1, .last_key = 1, .step = 1,
     .categories = kAclWrite | kAclList | kAclFast, .place = CommandPlace::kRange, .evaluate = &with_call<run_lpop>,
     .key_flags = "RW access delete", .arguments = "key:key [count:int@6.2.0]",
     .summary = "Takes elements from the head of a list", .since = "1.0.0"},
    {.name = "LPOS", .arity = -3, .flags = kReadOnly, .first_key = 1, .last_key = 1, .step = 1, .cost = Cost::kValue,
     .categories = kAclRead | kAclList | kAclSlow, .place = CommandPlace::kRange, .evaluate = &with_call<run_lpos>,
     .key_flags = "RO access", .arguments = "key:key element [RANK rank:int] [COUNT num-matches:int] [MAXLEN len:int]",
     .summary = "Indexes of an element in a list", .since = "6.0.6"},
    {.name = "LPUSH", .arity = -3, .flags = kWrite | kDenyOom | kFast, .first_key = 1, .last_key = 1, .step = 1,
     .categories = kAclWrite | kAclList | kAclFast, .place = CommandPlace::kRange, .evaluate = &with_call<run_lpush>,
     .key_flags = "RW insert", .arguments = "key:key element...", .summary = "Puts elements at the head of a list",
     .since = "1.0.0"},
    {.name = "LPUSHX", .arity = -3, .flags = kWrite | kDenyOom | kFast, .first_key = 1, .last_key = 1, .step = 1,
     .categories = kAclWrite | kAclList | kAclFast, .place = CommandPlace::kRange, .evaluate = &with_call<run_lpushx>,
     .key_flags = "RW insert", .arguments = "key:key element...",
     .summary = "Puts elements at the head of a list that exists", .since = "2.2.0"},
    {.name = "LRANGE", .arity = 4, .flags = kReadOnly, .first_key = 1, .last_key = 1, .step = 1,
     .categories = kAclRead | kAclList | kAclSlow, .place = CommandPlace::kRange, .evaluate = &with_call<run_lrange>,
     .key_flags = "RO access", .arguments = "key:key start:int stop:int",
     .summary = "The elements between two indexes of a list", .since = "1.0.0"},
    {.name = "LREM", .arity = 4, .flags = kWrite, .first_key = 1, .last_key = 1, .step = 1, .cost = Cost::kValue,
     .categories = kAclWrite | kAclList | kAclSlow, .place = CommandPlace::kRange, .evaluate = &with_call<run_lrem>,
     .key_flags = "RW delete", .arguments = "key:key count:int element",
     .summary = "Deletes elements of a list by their value", .since = "1.0.0"},
    {.name = "LSET", .arity = 4, .flags = kWrite | kDenyOom, .first_key = 1, .last_key = 1, .step = 1,
     .categories = kAclWrite | kAclList | kAclSlow, .place = CommandPlace::kRange, .evaluate = &with_call<run_lset>,
     .key_flags = "RW update", .arguments = "key:key index:int element",
     .summary = "Replaces the element at an index of a list", .since = "1.0.0"},
    {.name = "LTRIM", .arity = 4, .flags = kWrite, .first_key = 1, .last_key = 1, .step = 1,
     .categories = kAclWrite | kAclList | kAclSlow, .place = CommandPlace::kRange, .evaluate = &with_call<run_ltrim>,
     .key_flags = "RW delete", .arguments = "key:key start:int stop:int",
     .summary = "Keeps only the elements between two indexes", .since = "1.0.0"},
    {.name = "RPOP", .arity = -2, .flags = kWrite | kFast, .first_key = 1, .last_key = 1, .step = 1,
     .categories = kAclWrite | kAclList | kAclFast, .place = CommandPlace::kRange, .evaluate = &with_call<run_rpop>,
     .key_flags = "RW access delete", .arguments = "key:key [count:int@6.2.0]",
     .summary = "Takes elements from the tail of a list", .since = "1.0.0"},
    {.name = "RPOPLPUSH", .arity = 3, .flags = kWrite | kDenyOom, .first_key = 1, .last_key = 2, .step = 1,
     .categories = kAclWrite | kAclList | kAclSlow, .place = CommandPlace::kRange,
     .evaluate = &with_call<run_rpoplpush>, .key_flags = "RW access delete|RW insert",
     .arguments = "source:key destination:key1", .summary = "Moves the tail of one list to the head of another",
     .since = "1.2.0", .deprecated = {"6.2.0", "`LMOVE RIGHT LEFT`"}},
    {.name = "RPUSH", .arity = -3, .flags = kWrite | kDenyOom | kFast, .first_key = 1, .last_key = 1, .step = 1,
     .categories = kAclWrite | kAclList | kAclFast, .place = CommandPlace::kRange, .evaluate = &with_call<run_rpush>,
     .key_flags = "RW insert", .arguments = "key:key element...", .summary = "Puts elements at the tail of a list",
     .since = "1.0.0"},
    {.name = "RPUSHX", .arity = -3, .flags = kWrite | kDenyOom | kFast, .first_key = 1, .last_key = 1, .step = 1,
     .categories = kAclWrite | kAclList | kAclFast, .place = CommandPlace::kRange, .evaluate = &with_call<run_rpushx>,
     .key_flags = "RW insert", .arguments = "key:key element...",
     .summary = "Puts elements at the tail of a list that exists", .since = "2.2.0"},
});
// clang-format on

}  // namespace cairn::server
