#include "server/admin/long_durations.h"

#include <utility>

namespace cairn::server {

std::string long_duration_text(uint64_t ms) {
  for (const auto& [name, unit_ms] : kLongUnits) {
    if (unit_ms <= kMsOfDay && ms % unit_ms == 0) return std::to_string(ms / unit_ms).append(name);
  }
  std::unreachable();
}

}  // namespace cairn::server
