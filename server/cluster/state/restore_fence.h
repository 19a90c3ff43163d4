// The head of the row `b` of the system range: the databases that follow a restore as they would follow an import
// (docs/internals/decisions/backups.md#the-fence). Pure.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

namespace cairn::server {

// The fence is stored in the same row as its job, so one change of that row ends both.
struct RestoreFence {
  static constexpr uint8_t kRowFormat = 2;  // A row of format 1 has no fence.

  std::string import = {};  // The id that the writes of the restore must bring.
  std::vector<uint64_t> databases = {};

  static RestoreFence of_row(std::string_view row);
};

template <class Io>
void fields(Io& io, RestoreFence& fence) {
  io(fence.import, fence.databases);
}

}  // namespace cairn::server
