// The hash of the tables that are kept by key. With it they find a std::string_view without copying it.
#pragma once

#include <string_view>

#include "base/checksum.h"

namespace cairn::server {

struct KeyHash {
  using is_transparent = void;  // NOLINT(readability-identifier-naming): the standard's name
  size_t operator()(std::string_view key) const { return hash64(key); }
};

}  // namespace cairn::server
