// Reads the definitions of indexes that the search module of Redis saves in front of the keys
// (docs/internals/formats/modules.md).
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "server/commands/dump/module_parts.h"

namespace cairn::server::transfer {

inline constexpr std::string_view kIndexesModule = "ft_index0";

struct ModuleIndexes {
  std::vector<std::vector<std::string>> commands;  // Each FT.CREATE is followed by the FT.ALIASADDs of its index.
  std::vector<std::string> with_synonyms;          // The names of the indexes that have synonyms, which Cairn lacks.
};

// `parts` stand at the count of the indexes, and are read to their end. None: the version or the layout is unknown.
std::optional<ModuleIndexes> read_module_indexes(rdb::ModuleParts& parts, uint64_t version);

}  // namespace cairn::server::transfer
