#include "server/admin/long_durations.h"

#include <array>
#include <charconv>
#include <limits>
#include <utility>

namespace cairn::server {
namespace {
constexpr uint64_t kMsOfDay = 86'400'000;
constexpr std::array<std::pair<std::string_view, uint64_t>, 7> kLongUnits{{{"y", 365 * kMsOfDay},
                                                                           {"w", 7 * kMsOfDay},
                                                                           {"d", kMsOfDay},
                                                                           {"h", 3'600'000},
                                                                           {"m", 60'000},
                                                                           {"s", 1000},
                                                                           {"ms", 1}}};
}  // namespace

std::optional<uint64_t> parse_long_duration(std::string_view text) {
  uint64_t number = 0;
  const auto [unit, error] = std::from_chars(text.begin(), text.end(), number);
  if (error != std::errc()) return std::nullopt;
  for (const auto& [name, ms] : kLongUnits) {
    if (name == std::string_view(unit, text.end()) && number <= std::numeric_limits<uint64_t>::max() / ms)
      return number * ms;
  }
  return std::nullopt;
}

std::string long_duration_text(uint64_t ms) {
  for (const auto& [name, unit_ms] : kLongUnits) {
    if (unit_ms <= kMsOfDay && ms % unit_ms == 0) return std::to_string(ms / unit_ms).append(name);
  }
  std::unreachable();
}

}  // namespace cairn::server
