// The table of the commands about streams.
#pragma once

#include <array>

#include "server/commands/collection/call.h"

namespace cairn::server {

void run_xack(Call& call);
void run_xackdel(Call& call);
void run_xadd(Call& call);
void run_xautoclaim(Call& call);
void run_xclaim(Call& call);
void run_xdel(Call& call);
void run_xdelex(Call& call);
void run_xgroup(Call& call);
void run_xinfo(Call& call);
void run_xlen(Call& call);
void run_xnack(Call& call);
void run_xpending(Call& call);
void run_xrange(Call& call);
void run_xread(Call& call);
void run_xreadgroup(Call& call);
void run_blocked_xreadgroup(Call& call);  // Retries XREADGROUP for a blocked client. It does not count as a poll.
void run_xrevrange(Call& call);
void run_xsetid(Call& call);
void run_xtrim(Call& call);

// clang-format off
inline constexpr auto kStreamCommands = std::to_array<CommandSpec>({
    {.name = "XACK", .arity = -4, .flags = kWrite | kFast, .first_key = 1, .last_key = 1, .step = 1,
     .categories = kAclWrite | kAclStream | kAclFast, .place = CommandPlace::kRange, .evaluate = &with_call<run_xack>,
     .key_flags = "RW update", .arguments = "key:key group id...",
     .summary = "Acknowledges deliveries of a consumer group", .since = "5.0.0"},
    {.name = "XACKDEL", .arity = -6, .flags = kWrite | kFast, .first_key = 1, .last_key = 1, .step = 1,
     .categories = kAclWrite | kAclStream | kAclFast, .place = CommandPlace::kRange,
     .evaluate = &with_call<run_xackdel>, .key_flags = "RW update delete",
     .arguments = "key:key group [condition=(KEEPREF|DELREF|ACKED)] IDS ids={numids:int id...}",
     .summary = "Acknowledges deliveries, and deletes their entries", .since = "8.2.0"},
    {.name = "XADD", .arity = -5, .flags = kWrite | kDenyOom | kFast, .first_key = 1, .last_key = 1, .step = 1, .cost = Cost::kChange,
     .categories = kAclWrite | kAclStream | kAclFast, .place = CommandPlace::kRange, .evaluate = &with_call<run_xadd>,
     .tips = "nondeterministic_output", .key_flags = "RW update",
     .arguments = "key:key [NOMKSTREAM@6.2.0] [condition=(KEEPREF|DELREF|ACKED)@8.2.0] "
                  "[trim={strategy=(MAXLEN|MINID@6.2.0) "
                  "[operator=(equal='='|approximately='~')] threshold [LIMIT count:int@6.2.0]}] "
                  "id_or_auto=(auto_id='*'|id) field_value={field value}...",
     .summary = "Puts an entry at the end of a stream", .since = "5.0.0"},
    {.name = "XAUTOCLAIM", .arity = -6, .flags = kWrite | kFast, .first_key = 1, .last_key = 1, .step = 1,
     .categories = kAclWrite | kAclStream | kAclFast, .place = CommandPlace::kRange,
     .evaluate = &with_call<run_xautoclaim>, .tips = "nondeterministic_output", .key_flags = "RW delete",
     .arguments = "key:key group consumer min-idle-time start [COUNT count:int] [JUSTID]",
     .summary = "Gives the next idle deliveries to a consumer", .since = "6.2.0"},
    {.name = "XCLAIM", .arity = -6, .flags = kWrite | kFast, .first_key = 1, .last_key = 1, .step = 1,
     .categories = kAclWrite | kAclStream | kAclFast, .place = CommandPlace::kRange,
     .evaluate = &with_call<run_xclaim>, .tips = "nondeterministic_output", .key_flags = "RW update",
     .arguments = "key:key group consumer min-idle-time id... [IDLE ms:int] [TIME unix-time-milliseconds:time] "
                  "[RETRYCOUNT count:int] [FORCE] [JUSTID] [LASTID id]",
     .summary = "Gives the named deliveries to a consumer", .since = "5.0.0"},
    {.name = "XDEL", .arity = -3, .flags = kWrite | kFast, .first_key = 1, .last_key = 1, .step = 1,
     .categories = kAclWrite | kAclStream | kAclFast, .place = CommandPlace::kRange, .evaluate = &with_call<run_xdel>,
     .key_flags = "RW delete", .arguments = "key:key id...", .summary = "Deletes entries of a stream",
     .since = "5.0.0"},
    {.name = "XDELEX", .arity = -5, .flags = kWrite | kFast, .first_key = 1, .last_key = 1, .step = 1,
     .categories = kAclWrite | kAclStream | kAclFast, .place = CommandPlace::kRange,
     .evaluate = &with_call<run_xdelex>, .key_flags = "RW delete",
     .arguments = "key:key [condition=(KEEPREF|DELREF|ACKED)] IDS ids={numids:int id...}",
     .summary = "Deletes entries of a stream, with regard to its groups", .since = "8.2.0"},
    {.name = "XGROUP", .arity = -2, .flags = kWrite | kDenyOom, .first_key = 2, .last_key = 2, .step = 1, .cost = Cost::kChange,
     .categories = kAclSlow, .place = CommandPlace::kRange, .evaluate = &with_call<run_xgroup>,
     .session = SessionCommand::kContainer, .summary = "Changes consumer groups", .since = "5.0.0"},
    {.name = "XINFO", .arity = -2, .flags = kReadOnly, .first_key = 2, .last_key = 2, .step = 1,
     .categories = kAclSlow, .place = CommandPlace::kRange, .evaluate = &with_call<run_xinfo>,
     .session = SessionCommand::kContainer, .summary = "Facts about a stream and its groups", .since = "5.0.0"},
    {.name = "XLEN", .arity = 2, .flags = kReadOnly | kFast, .first_key = 1, .last_key = 1, .step = 1,
     .categories = kAclRead | kAclStream | kAclFast, .place = CommandPlace::kRange, .evaluate = &with_call<run_xlen>,
     .key_flags = "RO", .arguments = "key:key", .summary = "Number of entries of a stream", .since = "5.0.0"},
    {.name = "XNACK", .arity = -7, .flags = kWrite | kFast, .first_key = 1, .last_key = 1, .step = 1,
     .categories = kAclWrite | kAclStream | kAclFast, .place = CommandPlace::kRange,
     .evaluate = &with_call<run_xnack>, .key_flags = "RW update",
     .arguments = "key:key group mode=(SILENT|FAIL|FATAL) IDS ids={numids:int id...} [RETRYCOUNT count:int] [FORCE]",
     .summary = "Releases deliveries, so that any consumer can claim them at once", .since = "8.8.0",
     .differs = "The consumer with the empty name holds released deliveries, and XINFO and XPENDING show it"},
    {.name = "XPENDING", .arity = -3, .flags = kReadOnly, .first_key = 1, .last_key = 1, .step = 1,
     .categories = kAclRead | kAclStream | kAclSlow, .place = CommandPlace::kRange,
     .evaluate = &with_call<run_xpending>, .tips = "nondeterministic_output", .key_flags = "RO access",
     .arguments = "key:key group [filters={[IDLE min-idle-time:int@6.2.0] start end count:int [consumer]}]",
     .summary = "Deliveries that were not acknowledged", .since = "5.0.0"},
    {.name = "XRANGE", .arity = -4, .flags = kReadOnly, .first_key = 1, .last_key = 1, .step = 1,
     .categories = kAclRead | kAclStream | kAclSlow, .place = CommandPlace::kRange, .evaluate = &with_call<run_xrange>,
     .key_flags = "RO access", .arguments = "key:key start end [COUNT count:int]",
     .summary = "Entries between two ids", .since = "5.0.0"},
    {.name = "XREAD", .arity = -4, .flags = kReadOnly | kBlocking, .movable_keys = {MovableKeys::Kind::kStreams, 1},
     .categories = kAclRead | kAclStream | kAclSlow | kAclBlocking, .place = CommandPlace::kRange,
     .evaluate = &with_call<run_xread>, .key_flags = "RO access",
     .arguments = "[COUNT count:int] [BLOCK milliseconds:int] STREAMS streams={key:key... id...}",
     .summary = "Entries after an id, of several streams", .since = "5.0.0"},
    {.name = "XREADGROUP", .arity = -7, .flags = kWrite | kBlocking, .movable_keys = {MovableKeys::Kind::kStreams, 4},
     .categories = kAclWrite | kAclStream | kAclSlow | kAclBlocking, .place = CommandPlace::kRange,
     .evaluate = &with_call<run_xreadgroup>, .key_flags = "RO access",
     .arguments = "GROUP group_consumer={group consumer} [COUNT count:int] [BLOCK milliseconds:int] "
                  "[CLAIM min-idle-time:int] [NOACK] STREAMS streams={key:key... id...}",
     .summary = "Delivers entries to a consumer of a group", .since = "5.0.0"},
    {.name = "XREVRANGE", .arity = -4, .flags = kReadOnly, .first_key = 1, .last_key = 1, .step = 1,
     .categories = kAclRead | kAclStream | kAclSlow, .place = CommandPlace::kRange,
     .evaluate = &with_call<run_xrevrange>, .key_flags = "RO access",
     .arguments = "key:key end start [COUNT count:int]", .summary = "Entries between two ids, from the newest",
     .since = "5.0.0"},
    {.name = "XSETID", .arity = -3, .flags = kWrite | kDenyOom | kFast, .first_key = 1, .last_key = 1, .step = 1,
     .categories = kAclWrite | kAclStream | kAclFast, .place = CommandPlace::kRange,
     .evaluate = &with_call<run_xsetid>, .key_flags = "RW update",
     .arguments = "key:key last-id [ENTRIESADDED entries_added:int@7.0.0] [MAXDELETEDID max_deleted_entry_id@7.0.0]",
     .summary = "Sets the last id of a stream", .since = "5.0.0"},
    {.name = "XTRIM", .arity = -4, .flags = kWrite, .first_key = 1, .last_key = 1, .step = 1, .cost = Cost::kChange,
     .categories = kAclWrite | kAclStream | kAclSlow, .place = CommandPlace::kRange, .evaluate = &with_call<run_xtrim>,
     .tips = "nondeterministic_output", .key_flags = "RW delete",
     .arguments = "key:key trim={strategy=(MAXLEN|MINID@6.2.0) [operator=(equal='='|approximately='~')] threshold "
                  "[LIMIT count:int@6.2.0]} [condition=(KEEPREF|DELREF|ACKED)@8.2.0]",
     .summary = "Deletes the oldest entries of a stream", .since = "5.0.0",
     .differs = "`~` trims exactly, also in XADD"},
});
// clang-format on

}  // namespace cairn::server
