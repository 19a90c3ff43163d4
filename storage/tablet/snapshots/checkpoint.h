// A consistent copy of a tablet, and the files in it.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "storage/census/row_class.h"
#include "storage/version/position.h"

namespace cairn::storage {

struct SnapshotFile {
  std::string name;  // inside the snapshot's directory
  uint64_t bytes = 0;
  uint64_t hash = 0;  // xxh3-64 of the whole file
};
// A consistent copy of one tablet: hard links in `dir`, described by `manifest` (opaque, goes to the receiver
// as it is).
struct Checkpoint {
  AppliedPosition position;
  std::string dir;
  std::vector<SnapshotFile> files;
  std::string manifest;
  std::optional<RowSum> rows = {};  // The count of the rows in the files. None: the receiver has to count them.
};
// Tablet::state() of the tablet that a Checkpoint::manifest describes. Empty also if the manifest is malformed.
std::string state_of_snapshot(std::string_view manifest);

}  // namespace cairn::storage
