// Reads function libraries from the cluster, and from the commands of a source.
#pragma once

#include <map>
#include <set>
#include <span>
#include <string>

#include "server/transfer/target.h"

namespace cairn::server::transfer {

using LibraryTexts = std::map<std::string, std::string>;  // Maps the name of each library to its source text.
using LibraryHashes = std::set<uint64_t>;                 // The hash64() of each text, whose first line has the name.

Result<LibraryTexts> fetch_function_libraries(Target& target);
// Returns what a FUNCTION LOAD or FUNCTION RESTORE brings, and nothing for the other FUNCTION and SCRIPT commands.
Result<LibraryTexts> libraries_loaded_by(std::span<const std::string> words);
bool flushes_libraries(std::span<const std::string> words);
// The names are in lower case, because the cluster ignores their case. A text that does not load has none.
std::multiset<std::string> function_names_of(std::string_view text);

}  // namespace cairn::server::transfer
