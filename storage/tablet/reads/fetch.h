// The request and the result of Tablet::fetch().
#pragma once

#include <functional>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "storage/rows/row_page.h"

namespace cairn::storage {

// What to read from disk, in the background, from a version pinned when fetch() is called.
struct FetchRequest {
  std::vector<std::string> rows;
  std::vector<RowPage> prefixes;
  // If set: visits every live row of the tablet in key order (counts, scans); return false to stop. Runs on a
  // background thread in slices; it must not touch anything the loop owns.
  std::move_only_function<bool(std::string_view key, std::string_view value)> visit;
  // The rows are about to be looked up, so their blocks enter even a full cache, which otherwise waits for a second
  // read.
  bool is_read_ahead = false;
};
struct FetchResult {
  std::vector<std::optional<std::string>> rows;  // One value for each of FetchRequest::rows.
  // The rows for each of FetchRequest::prefixes.
  std::vector<std::vector<std::pair<std::string, std::string>>> prefixes;
};

}  // namespace cairn::storage
