// A source passes on commands that are larger than any that Cairn takes. Most of them can be applied in parts. Pure.
#pragma once

#include <span>
#include <string>
#include <vector>

namespace cairn::server::transfer {

// Whether the command, as a write of an import, exceeds the number of arguments or the bytes that a node takes.
bool has_too_many_arguments(std::span<const std::string> words);
bool has_too_many_bytes(std::span<const std::string> words, size_t command_bytes_max);

// Returns commands that together have the effect of this one. Empty: it is small enough, or cannot be divided.
// Requires: the source has run the command, so its conditions on the whole key have held.
std::vector<std::vector<std::string>> split_large_command(std::span<const std::string> words, size_t command_bytes_max);

}  // namespace cairn::server::transfer
