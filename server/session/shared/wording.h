// Phrases that several of the connection's own commands answer with.
#pragma once

#include <algorithm>
#include <string>
#include <string_view>

#include "server/commands/command.h"
#include "server/commands/key_access.h"

namespace cairn::server {

inline constexpr std::string_view kLoadingError = "LOADING cairn is loading the dataset in memory";

inline bool printable(std::string_view text) {
  return std::all_of(text.begin(), text.end(), [](char c) { return c >= '!' && c <= '~'; });
}

inline std::string quoted_error(std::string_view before, std::string_view argument, std::string_view after = "'") {
  return std::string(before) + std::string(until_zero(argument)) + std::string(after);
}

}  // namespace cairn::server
