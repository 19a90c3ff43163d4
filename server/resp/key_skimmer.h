// Guesses the keys of a pipeline without parsing it. Pure.
#pragma once

#include <cstddef>
#include <span>
#include <string_view>

namespace cairn::server {

struct SkimmedKeys {
  size_t keys = 0;
  size_t bytes = 0;  // of the commands that were skimmed
};

// Takes the second word of as many commands as `keys` has room for. It stops at one that is incomplete, long or
// malformed.
SkimmedKeys skim_keys(std::string_view input, std::span<std::string_view> keys);

}  // namespace cairn::server
