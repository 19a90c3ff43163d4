// The table of the commands on secondary indexes. The connection's node answers them from all ranges.
#pragma once

#include <array>

#include "server/commands/command.h"

namespace cairn::server {

constexpr CommandSpec index_command(std::string_view name, int arity, uint64_t access, std::string_view arguments,
                                    std::string_view summary) {
  const bool writes = (access & kWrite) != 0;
  return {.name = name,
          .arity = arity,
          .flags = access | kNoScript | kOfIndexes,
          .cost = Cost::kKeyspace,
          .categories = kAclSearch | kAclSlow | (writes ? kAclWrite : kAclRead),
          .place = CommandPlace::kEverywhere,
          .arguments = arguments,
          .summary = summary,
          .since = "1.0.0",
          .differs = name == "FT.CREATE" || name == "FT.SEARCH" || name == "FT.AGGREGATE"
                         ? "Hashes only, without ranking and stemming. [Search](search.md)"
                         : ""};
}

inline constexpr auto kIndexCommands = std::to_array<CommandSpec>({
    index_command("FT.AGGREGATE", -3, kReadOnly, "index query [step]...", "Groups and reduces the hashes that match"),
    index_command("FT.CREATE", -5, kWrite | kDenyOom,
                  "index [PREFIX prefixes={count:int prefix...}] [SCOPE scope=(LOCAL|GLOBAL)] [ASYNC] SCHEMA field...",
                  "Makes an index of hashes"),
    index_command("FT.DROP", -2, kWrite, "index [KEEPDOCS]", "The older form of FT.DROPINDEX; it deletes the hashes"),
    index_command("FT.DROPINDEX", -2, kWrite, "index [DD]", "Removes an index, and with DD its hashes"),
    index_command("FT.EXPLAIN", -3, kReadOnly, "index query [option]...", "Tells how a query is understood"),
    index_command("FT.EXPLAINCLI", -3, kReadOnly, "index query [option]...", "The same as a list of lines"),
    index_command("FT.INFO", 2, kReadOnly, "index", "The definition, size and progress of an index"),
    index_command("FT.PROFILE", -5, kReadOnly, "index kind=(SEARCH|AGGREGATE) [LIMITED] QUERY query [option]...",
                  "Runs a query, and tells which ranges it has asked"),
    index_command("FT.SEARCH", -3, kReadOnly, "index query [option]...", "The hashes that match a query"),
    index_command("FT.TAGVALS", 3, kReadOnly, "index field", "All tags of a field"),
    index_command("FT._LIST", 1, kReadOnly, "", "The names of all indexes"),
});

}  // namespace cairn::server
