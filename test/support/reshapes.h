// Splits and merges of tablets that keep the parents' position and have no state.
#pragma once

#include <string>
#include <string_view>

#include "storage/tablet/tablet_store.h"

namespace cairn::storage {

inline Reshape split_of(RangeId parent, std::string_view key, RangeId left, RangeId right) {
  return {{parent}, std::string(key), {{left, {}}, {right, {}}}, {}};
}

inline Reshape merge_of(RangeId left, RangeId right, std::string_view key, RangeId merged) {
  return {{left, right}, std::string(key), {{merged, {}}}, {}};
}

}  // namespace cairn::storage
