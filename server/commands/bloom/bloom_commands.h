// The table of the commands about Bloom filters.
#pragma once

#include <array>

#include "server/commands/collection/call.h"

namespace cairn::server::bloom {

void run_add(Call& call);
void run_card(Call& call);
void run_exists(Call& call);
void run_info(Call& call);
void run_insert(Call& call);
void run_madd(Call& call);
void run_mexists(Call& call);
void run_reserve(Call& call);

constexpr CommandSpec command(std::string_view name, int arity, uint64_t flags, EvaluateFn evaluator,
                              std::string_view arguments, std::string_view summary) {
  const bool writes = (flags & kWrite) != 0;
  return {.name = name,
          .arity = arity,
          .flags = flags,
          .first_key = 1,
          .last_key = 1,
          .step = 1,
          .categories = (writes ? kAclWrite : kAclRead) | kAclBloom | ((flags & kFast) != 0 ? kAclFast : kAclSlow),
          .place = CommandPlace::kRange,
          .evaluate = evaluator,
          .key_flags = writes ? "RW access insert" : "RO access",
          .arguments = arguments,
          .summary = summary,
          .since = "8.0.0"};
}

// clang-format off
inline constexpr auto kCommands = std::to_array<CommandSpec>({
    command("BF.ADD", 3, kWrite | kDenyOom, &with_call<run_add>, "key:key item", "Adds an item to a Bloom filter"),
    command("BF.CARD", 2, kReadOnly | kFast, &with_call<run_card>, "key:key", "Number of items in a Bloom filter"),
    command("BF.EXISTS", 3, kReadOnly | kFast, &with_call<run_exists>, "key:key item",
            "Whether an item may be in a Bloom filter"),
    command("BF.INFO", -2, kReadOnly | kFast, &with_call<run_info>,
            "key:key [fact=(CAPACITY|SIZE|FILTERS|ITEMS|EXPANSION)]", "Facts about a Bloom filter"),
    command("BF.INSERT", -4, kWrite | kDenyOom, &with_call<run_insert>,
            "key:key [CAPACITY capacity:int] [ERROR error-rate:double] [EXPANSION expansion:int] [NOCREATE] "
            "[NONSCALING] ITEMS item...",
            "Adds items to a Bloom filter, which it may make"),
    command("BF.MADD", -3, kWrite | kDenyOom, &with_call<run_madd>, "key:key item...", "Adds items to a Bloom filter"),
    command("BF.MEXISTS", -3, kReadOnly | kFast, &with_call<run_mexists>, "key:key item...",
            "Whether each item may be in a Bloom filter"),
    command("BF.RESERVE", -4, kWrite | kDenyOom, &with_call<run_reserve>,
            "key:key error-rate:double capacity:int [EXPANSION expansion:int] [NONSCALING]",
            "Makes an empty Bloom filter"),
});
// clang-format on

}  // namespace cairn::server::bloom
