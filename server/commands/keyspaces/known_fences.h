// A node that has missed a key move would list only the keys that have stayed, and nobody would notice. So a request
// that lists or counts the keys of a range ends with the prefixes that its node knows the keyspace to have given away.
// A range that has fenced any other prefix refuses it. Pure.
#pragma once

#include <algorithm>
#include <span>
#include <string>
#include <string_view>

#include "base/codec.h"

namespace cairn::server {

// No type of key and no row key begins so, which are the other last arguments of these requests.
inline constexpr std::string_view kKnownFencesTag = "\xff\xff\xff\xff\xff";

inline bool is_known_fences(std::string_view word) { return word.starts_with(kKnownFencesTag); }

inline std::string encode_known_fences(std::span<const std::string> prefixes) {
  std::string word(kKnownFencesTag);
  for (const std::string& prefix : prefixes) put_bytes(word, prefix);
  return word;
}

// A `word` that encode_known_fences() has not made knows no prefix. The empty prefix stands for all.
inline bool knows_all_fences(std::string_view word, std::span<const std::string> fenced) {
  return std::ranges::all_of(fenced, [word](const std::string& prefix) {
    for (Decoder in(is_known_fences(word) ? word.substr(kKnownFencesTag.size()) : ""); in.ok() && !in.at_end();) {
      if (prefix.starts_with(in.bytes())) return true;
    }
    return false;
  });
}

}  // namespace cairn::server
