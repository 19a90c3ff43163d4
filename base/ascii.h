// Case conversion for command names and other protocol keywords.
#pragma once

#include <string>
#include <string_view>

namespace cairn {

// Only A to Z change, whatever the locale is.
inline std::string ascii_lower(std::string_view text) {
  std::string out(text);
  for (char& c : out) c = c >= 'A' && c <= 'Z' ? static_cast<char>(c - 'A' + 'a') : c;
  return out;
}

}  // namespace cairn
