// The commands about the bits of a string, and their evaluators.
#pragma once

#include <array>

#include "server/commands/command.h"

namespace cairn::server {

EvalStatus evaluate_bitcount(EvalContext& ctx, Argv argv);
EvalStatus evaluate_bitfield(EvalContext& ctx, Argv argv);
EvalStatus evaluate_bitfield_ro(EvalContext& ctx, Argv argv);
EvalStatus evaluate_bitop(EvalContext& ctx, Argv argv);
EvalStatus evaluate_bitpos(EvalContext& ctx, Argv argv);
EvalStatus evaluate_getbit(EvalContext& ctx, Argv argv);
EvalStatus evaluate_setbit(EvalContext& ctx, Argv argv);

// clang-format off
inline constexpr auto kBitmapCommands = std::to_array<CommandSpec>({
    {.name = "BITCOUNT", .arity = -2, .flags = kReadOnly, .first_key = 1, .last_key = 1, .step = 1, .cost = Cost::kValue,
     .categories = kAclRead | kAclBitmap | kAclSlow, .place = CommandPlace::kRange, .evaluate = &evaluate_bitcount,
     .key_flags = "RO access",
     .arguments = "key:key [index={start:int end:int [index_unit=(BYTE|BIT)@7.0.0]}]",
     .summary = "Counts the bits of a string that are set", .since = "2.6.0"},
    {.name = "BITFIELD", .arity = -2, .flags = kWrite | kDenyOom, .first_key = 1, .last_key = 1, .step = 1,
     .categories = kAclWrite | kAclBitmap | kAclSlow, .place = CommandPlace::kRange, .evaluate = &evaluate_bitfield,
     .key_flags = "RW access update variable_flags",
     .arguments = "key:key [operation=(GET encoding_offset={encoding offset:int}|write={[OVERFLOW wrap_sat_fail=(WRAP|SAT|FAIL)] write_operation=(SET encoding_offset_value={encoding offset:int value:int}|INCRBY encoding_offset_increment={encoding offset:int increment:int})})]...",
     .summary = "Reads and changes integers of any width in a string", .since = "3.2.0",
     .key_notes = "This command allows both access and modification of the key"},
    {.name = "BITFIELD_RO", .arity = -2, .flags = kReadOnly | kFast, .first_key = 1, .last_key = 1, .step = 1,
     .categories = kAclRead | kAclBitmap | kAclFast, .place = CommandPlace::kRange, .evaluate = &evaluate_bitfield_ro,
     .key_flags = "RO access",
     .arguments = "key:key [GET encoding_offset={encoding offset:int}]...!",
     .summary = "Reads integers of any width in a string", .since = "6.0.0"},
    {.name = "BITOP", .arity = -4, .flags = kWrite | kDenyOom, .first_key = 2, .last_key = -1, .step = 1, .cost = Cost::kValue,
     .categories = kAclWrite | kAclBitmap | kAclSlow, .place = CommandPlace::kRange, .evaluate = &evaluate_bitop,
     .key_flags = "OW update|RO access",
     .arguments = "operation destkey:key key:key1...",
     .summary = "Stores AND, OR, XOR, NOT, ONE, DIFF, DIFF1 or ANDOR of strings", .since = "2.6.0"},
    {.name = "BITPOS", .arity = -3, .flags = kReadOnly, .first_key = 1, .last_key = 1, .step = 1, .cost = Cost::kValue,
     .categories = kAclRead | kAclBitmap | kAclSlow, .place = CommandPlace::kRange, .evaluate = &evaluate_bitpos,
     .key_flags = "RO access",
     .arguments = "key:key bit:int [index={start:int [end_index={end:int [index_unit=(BYTE|BIT)@7.0.0]}]}]",
     .summary = "Finds the first bit of a string that is set or clear", .since = "2.8.7"},
    {.name = "GETBIT", .arity = 3, .flags = kReadOnly | kFast, .first_key = 1, .last_key = 1, .step = 1,
     .categories = kAclRead | kAclBitmap | kAclFast, .place = CommandPlace::kRange, .evaluate = &evaluate_getbit,
     .key_flags = "RO access",
     .arguments = "key:key offset:int",
     .summary = "A bit of a string", .since = "2.2.0"},
    {.name = "SETBIT", .arity = 4, .flags = kWrite | kDenyOom, .first_key = 1, .last_key = 1, .step = 1,
     .categories = kAclWrite | kAclBitmap | kAclSlow, .place = CommandPlace::kRange, .evaluate = &evaluate_setbit,
     .key_flags = "RW access update",
     .arguments = "key:key offset:int value:int",
     .summary = "Sets or clears a bit of a string", .since = "2.2.0",
     .differs = "GET reads a [bitmap](../using/data-types.md#bitmaps) of up to 255 MiB"},
});
// clang-format on

}  // namespace cairn::server
