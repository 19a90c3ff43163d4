#include "base/units.h"

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <bit>
#include <charconv>
#include <iterator>
#include <span>

#include "base/ascii.h"

namespace cairn {
namespace {

struct Unit {
  std::string_view name;
  uint64_t size;
};
constexpr Duration kHourUnit = 3600 * kSecond, kDayUnit = 24 * kHourUnit;
// In both lists, the largest unit comes first.
constexpr std::array<Unit, 8> kTimeUnits{{{"y", 365 * kDayUnit},
                                          {"w", 7 * kDayUnit},
                                          {"d", kDayUnit},
                                          {"h", kHourUnit},
                                          {"m", 60 * kSecond},
                                          {"s", kSecond},
                                          {"ms", kMillisecond},
                                          {"us", kMicrosecond}}};
constexpr std::array<Unit, 4> kSizeUnits{
    {{"TiB", uint64_t{1} << 40}, {"GiB", uint64_t{1} << 30}, {"MiB", uint64_t{1} << 20}, {"KiB", uint64_t{1} << 10}}};

Error bad_quantity(std::string why) { return {ErrorCode::kInvalidArgument, std::move(why)}; }

struct Quantity {
  uint64_t number = 0;
  std::string unit;
};

// Blanks may stand between the number and its unit.
Result<Quantity> split_quantity(std::string_view text, const char* if_no_number) {
  Quantity quantity;
  const char* last = text.data() + text.size();
  const auto [end, error] = std::from_chars(text.data(), last, quantity.number);
  if (error == std::errc::result_out_of_range) return bad_quantity("too large");
  if (error != std::errc()) return bad_quantity(if_no_number);
  if (end != last && (*end == '.' || *end == ','))
    return bad_quantity("only whole numbers are taken; write it in a smaller unit");
  std::copy_if(end, last, std::back_inserter(quantity.unit), [](char c) { return c != ' '; });
  return quantity;
}

Result<uint64_t> checked_product(uint64_t number, uint64_t factor) {
  if (number > UINT64_MAX / factor) return bad_quantity("too large");
  return number * factor;
}

// Returns the length of time as a multiple of `step`. Nanoseconds would overflow after 584 years.
Result<uint64_t> parse_duration_in(Duration step, std::string_view text) {
  CAIRN_TRY(const Quantity quantity, split_quantity(text, "not a duration"));
  if (quantity.unit.empty() && quantity.number == 0) return 0;
  if (quantity.unit.empty()) return bad_quantity("needs a unit: us, ms, s, m, h, d, w or y");
  const auto unit = std::ranges::find(kTimeUnits, quantity.unit, &Unit::name);
  if (unit == kTimeUnits.end())
    return bad_quantity("unknown unit '" + quantity.unit + "'; known are us, ms, s, m, h, d, w and y");
  if (unit->size >= step) return checked_product(quantity.number, unit->size / step);
  if (quantity.number % (step / unit->size) != 0) return bad_quantity("not a whole number of milliseconds");
  return quantity.number / (step / unit->size);
}

// Writes `count` times `step` in the largest of `units` that is exact and not above `largest`.
std::string in_exact_unit(uint64_t count, uint64_t step, std::span<const Unit> units, uint64_t largest) {
  for (const auto& [name, size] : units) {
    if (size >= step && size <= largest && count % (size / step) == 0)
      return fmt::format("{}{}", count / (size / step), name);
  }
  return std::to_string(count);
}

}  // namespace

Result<uint64_t> parse_bytes(std::string_view text) {
  CAIRN_TRY(const Quantity quantity, split_quantity(text, "not a size"));
  const std::string unit = ascii_lower(quantity.unit);
  if (unit.empty() || unit == "b") return quantity.number;
  for (const auto& [name, size] : kSizeUnits) {
    const std::string letter = ascii_lower(name.substr(0, 1));
    if (unit == letter || unit == letter + "b" || unit == letter + "ib") return checked_product(quantity.number, size);
  }
  return bad_quantity("unknown unit '" + quantity.unit + "'; known are KiB, MiB, GiB and TiB");
}

std::string format_bytes(uint64_t bytes) { return bytes == 0 ? "0" : in_exact_unit(bytes, 1, kSizeUnits, UINT64_MAX); }

std::string size_text(uint64_t bytes) {
  constexpr std::array kNames{"KiB", "MiB", "GiB", "TiB", "PiB", "EiB"};
  if (bytes < 1024) return fmt::format("{} B", bytes);
  const auto power = static_cast<size_t>(std::bit_width(bytes) - 1) / 10;
  return fmt::format("{:.1f} {}", static_cast<double>(bytes) / static_cast<double>(uint64_t{1} << (10 * power)),
                     kNames.at(power - 1));
}

Result<Duration> parse_duration(std::string_view text) { return parse_duration_in(1, text); }

Result<uint64_t> parse_duration_ms(std::string_view text) { return parse_duration_in(kMillisecond, text); }

std::string format_duration(Duration duration) {
  return duration == 0 ? "0" : in_exact_unit(duration / kMicrosecond, kMicrosecond, kTimeUnits, kHourUnit);
}

std::string format_duration_ms(uint64_t ms) { return in_exact_unit(ms, kMillisecond, kTimeUnits, kDayUnit); }

}  // namespace cairn
