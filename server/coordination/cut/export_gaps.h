// A node tells `cairnd export` what its file lacks, in lines that begin with `+missing`. Only the first words of such a
// line say what kind of data it names. Released builds write and read those words, so they must not change.
#pragma once

#include <cstdint>
#include <string_view>

namespace cairn::server {

inline constexpr std::string_view kAboutKey = "the key ", kAboutFile = "the file ";

enum class ExportGap : uint8_t {
  kNone,               // The line is only a remark.
  kUnreadableKey,      // One key is left out.
  kUnavailableRanges,  // All keys of some ranges are left out.
};

// `line` is a simple string of the export, without its type byte.
inline ExportGap parse_export_gap(std::string_view line) {
  constexpr std::string_view kMissing = "missing ";
  if (!line.starts_with(kMissing)) return ExportGap::kNone;
  // An unknown kind counts as the worse one, or an incomplete file could replace a complete one.
  return line.substr(kMissing.size()).starts_with(kAboutKey) ? ExportGap::kUnreadableKey
                                                             : ExportGap::kUnavailableRanges;
}

}  // namespace cairn::server
