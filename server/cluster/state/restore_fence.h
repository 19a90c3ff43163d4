// The head of the row `b` of the system range: the databases that accept only the writes of a running restore
// (docs/design/backups.md#fencing). Pure.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

namespace cairn::server {

// The databases that only a running restore may write to. They are stored in the same row as the restore job, so one
// change of that row ends the job and opens them again.
struct RestoreFence {
  // The version of the row's encoding. A row of version 1 does not list such databases.
  static constexpr uint8_t kRowFormat = 2;

  std::string import = {};  // The id that the writes of the restore must bring.
  std::vector<uint64_t> databases = {};

  static RestoreFence of_row(std::string_view row);
};

template <class Io>
void fields(Io& io, RestoreFence& fence) {
  io(fence.import, fence.databases);
}

}  // namespace cairn::server
