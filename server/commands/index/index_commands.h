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
                         ? "Without ranking and stemming. [Search](../using/search.md)"
                         : ""};
}

inline constexpr auto kIndexCommands = std::to_array<CommandSpec>({
    index_command("FT.AGGREGATE", -3, kReadOnly, "index query [step]...",
                  "Groups and reduces the documents that match"),
    index_command("FT.ALIASADD", 3, kWrite, "alias index", "Gives an index a further name"),
    index_command("FT.ALIASDEL", 2, kWrite, "alias", "Removes an alias"),
    index_command("FT.ALIASUPDATE", 3, kWrite, "alias index", "Adds an alias, or moves it to this index"),
    index_command("FT.ALTER", -5, kWrite | kDenyOom, "index SCHEMA ADD field...", "Adds fields to an index"),
    index_command("FT.CREATE", -5, kWrite | kDenyOom,
                  "index [ON type=(HASH|JSON)] [PREFIX prefixes={count:int prefix...}] [FILTER expression] "
                  "[SCOPE scope=(LOCAL|GLOBAL)] [ASYNC] SCHEMA field...",
                  "Makes an index of hashes or JSON documents"),
    index_command("FT.CURSOR", -4, kReadOnly, "action=(READ|DEL) index cursor:int [COUNT count:int]",
                  "Reads the next rows of an aggregation, or ends it"),
    index_command("FT.DROP", -2, kWrite, "index [KEEPDOCS]", "The older form of FT.DROPINDEX; it deletes the keys"),
    index_command("FT.DROPINDEX", -2, kWrite, "index [DD]", "Removes an index, and with DD its keys"),
    index_command("FT.EXPLAIN", -3, kReadOnly, "index query [option]...", "Tells how a query is understood"),
    index_command("FT.EXPLAINCLI", -3, kReadOnly, "index query [option]...", "The same as a list of lines"),
    index_command("FT.INFO", 2, kReadOnly, "index", "The definition, size and progress of an index"),
    index_command("FT.PROFILE", -5, kReadOnly, "index kind=(SEARCH|AGGREGATE) [LIMITED] QUERY query [option]...",
                  "Runs a query, and tells which ranges it has asked"),
    index_command("FT.SEARCH", -3, kReadOnly, "index query [option]...", "The documents that match a query"),
    index_command("FT.TAGVALS", 3, kReadOnly, "index field", "All tags of a field"),
    index_command("FT._LIST", 1, kReadOnly, "", "The names of all indexes"),
});

}  // namespace cairn::server
