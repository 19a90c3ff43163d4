#include "server/commands/arguments.h"

#include <algorithm>
#include <cctype>
#include <cerrno>
#include <charconv>
#include <cmath>
#include <cstdio>
#include <cstdlib>

namespace cairn::server {
namespace {
constexpr size_t kFloatBytesMax = 5 * 1024;  // Redis' buffer; every long double fits
}

bool parse_float(std::string_view text, long double& value) {
  if (text.empty() || text.size() >= kFloatBytesMax || std::isspace(static_cast<unsigned char>(text[0]))) return false;
  const std::string terminated(text);
  char* end = nullptr;
  errno = 0;
  const long double parsed = std::strtold(terminated.c_str(), &end);
  const bool beyond = errno == ERANGE && (std::isinf(parsed) || parsed == 0);
  if (end != terminated.c_str() + terminated.size() || beyond || std::isnan(parsed)) return false;
  value = parsed;
  return true;
}

std::string format_float(long double value) {
  char buffer[kFloatBytesMax];
  std::string text(buffer, static_cast<size_t>(std::snprintf(buffer, sizeof buffer, "%.17Lf", value)));
  text.erase(text.find_last_not_of('0') + 1);
  if (text.back() == '.') text.pop_back();
  return text == "-0" ? "0" : text;
}

uint64_t rows_to_look_at(const ScanOptions& options) {
  constexpr uint64_t kMatchWorkMax = 4'000'000;  // bytes of pattern that a page may be held against
  const uint64_t affordable = options.pattern ? kMatchWorkMax / (options.pattern->size() + 1) + 1 : kScanPageKeysMax;
  return std::min({options.count, affordable, kScanPageKeysMax});
}

std::string_view parse_scan_cursor(std::string_view text, uint64_t& cursor) {
  // What our own cursors are; the rest is as strtoull() has it.
  const char* behind = text.data() + text.size();
  if (const auto [at, error] = std::from_chars(text.data(), behind, cursor); at == behind && error == std::errc())
    return "";
  const std::string terminated(text);
  char* end = nullptr;
  errno = 0;
  cursor = std::strtoull(terminated.c_str(), &end, 10);
  const bool blank = !terminated.empty() && std::isspace(static_cast<unsigned char>(terminated[0]));
  return blank || *end != '\0' || errno == ERANGE ? kInvalidCursor : "";
}

std::string_view parse_scan_options(Argv options, bool with_type, ScanOptions& parsed, std::string_view names_only) {
  for (size_t i = 0; i < options.size(); ++i) {
    const std::string_view word = options[i];
    if (!names_only.empty() && equals_ignoring_case(word, names_only)) {
      parsed.names_only = true;
      continue;
    }
    if (++i == options.size()) return kSyntaxError;
    const std::string_view value = options[i];
    if (equals_ignoring_case(word, "COUNT")) {
      int64_t count = 0;
      if (!parse_integer(value, count)) return kNotAnInteger;
      if (count < 1) return kSyntaxError;
      parsed.count = static_cast<uint64_t>(count);
    } else if (equals_ignoring_case(word, "MATCH")) {
      parsed.pattern = value;
    } else if (with_type && equals_ignoring_case(word, "TYPE")) {
      parsed.type = value;
    } else {
      return kSyntaxError;
    }
  }
  return {};
}

}  // namespace cairn::server
