// The table of the commands about the expiry of fields.
#pragma once

#include <array>

#include "server/commands/collection/call.h"

namespace cairn::server {

void run_hexpire(Call& call);
void run_hexpireat(Call& call);
void run_hexpiretime(Call& call);
void run_hgetdel(Call& call);
void run_hgetex(Call& call);
void run_hpersist(Call& call);
void run_hpexpire(Call& call);
void run_hpexpireat(Call& call);
void run_hpexpiretime(Call& call);
void run_hpttl(Call& call);
void run_hsetex(Call& call);
void run_httl(Call& call);

// clang-format off
inline constexpr auto kHashExpiryCommands = std::to_array<CommandSpec>({
    {.name = "HEXPIRE", .arity = -6, .flags = kWrite | kFast, .first_key = 1, .last_key = 1, .step = 1,
     .categories = kAclWrite | kAclHash | kAclFast, .place = CommandPlace::kRange, .evaluate = &with_call<run_hexpire>,
     .key_flags = "RW update",
     .arguments = "key:key seconds:int [condition=(NX|XX|GT|LT)] FIELDS fields={numfields:int field...}",
     .summary = "Lets fields expire after seconds", .since = "7.4.0"},
    {.name = "HEXPIREAT", .arity = -6, .flags = kWrite | kFast, .first_key = 1, .last_key = 1, .step = 1,
     .categories = kAclWrite | kAclHash | kAclFast, .place = CommandPlace::kRange,
     .evaluate = &with_call<run_hexpireat>, .key_flags = "RW update",
     .arguments = "key:key unix-time-seconds:time [condition=(NX|XX|GT|LT)] FIELDS fields={numfields:int field...}",
     .summary = "Lets fields expire at a Unix time", .since = "7.4.0"},
    {.name = "HEXPIRETIME", .arity = -5, .flags = kReadOnly | kFast, .first_key = 1, .last_key = 1, .step = 1,
     .categories = kAclRead | kAclHash | kAclFast, .place = CommandPlace::kRange,
     .evaluate = &with_call<run_hexpiretime>, .key_flags = "RO access",
     .arguments = "key:key FIELDS fields={numfields:int field...}", .summary = "Unix times at which fields expire",
     .since = "7.4.0"},
    {.name = "HGETDEL", .arity = -5, .flags = kWrite | kFast, .first_key = 1, .last_key = 1, .step = 1,
     .categories = kAclWrite | kAclHash | kAclFast, .place = CommandPlace::kRange, .evaluate = &with_call<run_hgetdel>,
     .key_flags = "RW access delete", .arguments = "key:key FIELDS fields={numfields:int field...}",
     .summary = "Takes fields out of a hash", .since = "8.0.0"},
    {.name = "HGETEX", .arity = -5, .flags = kWrite | kFast, .first_key = 1, .last_key = 1, .step = 1,
     .categories = kAclWrite | kAclHash | kAclFast, .place = CommandPlace::kRange, .evaluate = &with_call<run_hgetex>,
     .key_flags = "RW access update",
     .arguments = "key:key [expiration=(EX seconds:int|PX milliseconds:int|EXAT unix-time-seconds:time|PXAT "
                  "unix-time-milliseconds:time|PERSIST)] FIELDS fields={numfields:int field...}",
     .summary = "Values of fields; changes their expiry", .since = "8.0.0"},
    {.name = "HPERSIST", .arity = -5, .flags = kWrite | kFast, .first_key = 1, .last_key = 1, .step = 1,
     .categories = kAclWrite | kAclHash | kAclFast, .place = CommandPlace::kRange,
     .evaluate = &with_call<run_hpersist>, .key_flags = "RW update",
     .arguments = "key:key FIELDS fields={numfields:int field...}", .summary = "Removes the expiry of fields",
     .since = "7.4.0"},
    {.name = "HPEXPIRE", .arity = -6, .flags = kWrite | kFast, .first_key = 1, .last_key = 1, .step = 1,
     .categories = kAclWrite | kAclHash | kAclFast, .place = CommandPlace::kRange,
     .evaluate = &with_call<run_hpexpire>, .key_flags = "RW update",
     .arguments = "key:key milliseconds:int [condition=(NX|XX|GT|LT)] FIELDS fields={numfields:int field...}",
     .summary = "Lets fields expire after milliseconds", .since = "7.4.0"},
    {.name = "HPEXPIREAT", .arity = -6, .flags = kWrite | kFast, .first_key = 1, .last_key = 1, .step = 1,
     .categories = kAclWrite | kAclHash | kAclFast, .place = CommandPlace::kRange,
     .evaluate = &with_call<run_hpexpireat>, .key_flags = "RW update",
     .arguments = "key:key unix-time-milliseconds:time [condition=(NX|XX|GT|LT)] FIELDS fields={numfields:int "
                  "field...}",
     .summary = "Lets fields expire at a Unix time in milliseconds", .since = "7.4.0"},
    {.name = "HPEXPIRETIME", .arity = -5, .flags = kReadOnly | kFast, .first_key = 1, .last_key = 1, .step = 1,
     .categories = kAclRead | kAclHash | kAclFast, .place = CommandPlace::kRange,
     .evaluate = &with_call<run_hpexpiretime>, .key_flags = "RO access",
     .arguments = "key:key FIELDS fields={numfields:int field...}",
     .summary = "Unix times in milliseconds at which fields expire", .since = "7.4.0"},
    {.name = "HPTTL", .arity = -5, .flags = kReadOnly | kFast, .first_key = 1, .last_key = 1, .step = 1,
     .categories = kAclRead | kAclHash | kAclFast, .place = CommandPlace::kRange, .evaluate = &with_call<run_hpttl>,
     .key_flags = "RO access", .arguments = "key:key FIELDS fields={numfields:int field...}",
     .summary = "Milliseconds until fields expire", .since = "7.4.0"},
    {.name = "HSETEX", .arity = -6, .flags = kWrite | kDenyOom | kFast, .first_key = 1, .last_key = 1, .step = 1,
     .categories = kAclWrite | kAclHash | kAclFast, .place = CommandPlace::kRange, .evaluate = &with_call<run_hsetex>,
     .key_flags = "RW update",
     .arguments = "key:key [key-condition=(NX|XX)] [condition=(FNX|FXX)] "
                  "[expiration=(EX seconds:int|PX milliseconds:int|EXAT "
                  "unix-time-seconds:time|PXAT unix-time-milliseconds:time|KEEPTTL)] FIELDS fields={numfields:int "
                  "data={field value}...}",
     .summary = "Sets fields and their expiry", .since = "8.0.0"},
    {.name = "HTTL", .arity = -5, .flags = kReadOnly | kFast, .first_key = 1, .last_key = 1, .step = 1,
     .categories = kAclRead | kAclHash | kAclFast, .place = CommandPlace::kRange, .evaluate = &with_call<run_httl>,
     .key_flags = "RO access", .arguments = "key:key FIELDS fields={numfields:int field...}",
     .summary = "Seconds until fields expire", .since = "7.4.0"},
});
// clang-format on

}  // namespace cairn::server
