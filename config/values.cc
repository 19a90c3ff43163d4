// Parses and formats setting values, such as sizes, durations and addresses.
#include <algorithm>
#include <array>
#include <cctype>
#include <charconv>
#include <map>

#include "base/ascii.h"
#include "config/sources.h"
#include "config/text.h"

namespace cairn::config {
namespace {

constexpr std::string_view kWholeOnly = "only whole numbers are taken; write it in a smaller unit";

// A number and the unit behind it, blanks between them or not.
Result<uint64_t> parse_number_and_unit(std::string_view text, std::string& unit, const char* error_text) {
  uint64_t value = 0;
  const char* last = text.data() + text.size();
  const auto [end, error] = std::from_chars(text.data(), last, value);
  if (error == std::errc::result_out_of_range) return Error{ErrorCode::kInvalidArgument, "too large"};
  if (error != std::errc{}) return Error{ErrorCode::kInvalidArgument, error_text};
  if (end != last && (*end == '.' || *end == ',')) {
    return Error{ErrorCode::kInvalidArgument, std::string(kWholeOnly)};
  }
  std::copy_if(end, last, std::back_inserter(unit), [](char c) { return c != ' '; });
  return value;
}

// A name, an IPv4 address, or an IPv6 address in brackets.
bool is_valid_host(std::string_view host) {
  const auto made_of = [](std::string_view text, std::string_view others) {
    return std::all_of(text.begin(), text.end(), [&](char c) {
      return (c >= '0' && c <= '9') || (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') ||
             others.find(c) != std::string_view::npos;
    });
  };
  if (host.size() > 2 && host.front() == '[' && host.back() == ']') {
    return host.find(':') != std::string_view::npos && made_of(host.substr(1, host.size() - 2), ":.%-_");
  }
  if (host.empty() || !made_of(host, ".-_")) return false;
  if (host.find_first_not_of("0123456789.") != std::string_view::npos) return true;
  size_t parts = 1;
  for (std::string_view rest = host;; ++parts) {
    const std::string_view part = rest.substr(0, rest.find('.'));
    unsigned number = 256;
    std::from_chars(part.data(), part.data() + part.size(), number);
    if (number > 255) return false;
    if (part.size() == rest.size()) break;
    rest.remove_prefix(part.size() + 1);
  }
  // Forms like 127.1 are common. Other short addresses are probably typos.
  return parts == 4 || host.starts_with("127.") || host == "0";
}

// Checks the form HOST:PORT, without validating the host name.
bool has_port(std::string_view text) {
  const size_t colon = text.rfind(':');
  if (colon == std::string_view::npos || colon == 0) return false;
  const std::string_view host = text.substr(0, colon), digits = text.substr(colon + 1);
  if (host.find(':') != std::string_view::npos && !(host.front() == '[' && host.back() == ']')) return false;
  unsigned port = 0;
  const auto [end, error] = std::from_chars(digits.data(), digits.data() + digits.size(), port);
  return error == std::errc{} && end == digits.data() + digits.size() && port >= 1 && port <= 65535;
}

Result<uint64_t> parse_numeric_setting(KeyKind kind, const std::string& value) {
  if (kind == KeyKind::kBytes) return parse_bytes(value);
  if (kind == KeyKind::kDuration) return parse_duration(value);
  uint64_t parsed = 0;
  const auto [end, error] = std::from_chars(value.data(), value.data() + value.size(), parsed);
  if (error != std::errc{} || end != value.data() + value.size()) {
    return Error{ErrorCode::kInvalidArgument, "not a whole number"};
  }
  return parsed;
}

}  // namespace

Result<void> set_key(NodeConfig& config, std::string_view name, const std::string& value, const std::string& origin) {
  const KeySpec* found = find_key(name);
  if (found == nullptr) return unknown_key(origin, name);
  const KeySpec& key = *found;
  constexpr size_t kShown = 100;
  const auto wrong = [&](const std::string& why) {
    const std::string shown = visible(value.substr(0, kShown)) + (value.size() > kShown ? "..." : "");
    return invalid(origin,
                   "`" + std::string(key.name) + "` is '" + shown + "'" + why + "; allowed: " + std::string(key.range));
  };
  const std::string small = ascii_lower(value);
  switch (key.kind) {
    case KeyKind::kSecret: key.text(config, value); break;
    case KeyKind::kText:
      if (visible(value) != value) doubt(config, wrong(", which is not a line of text"));
      key.text(config, value);
      break;
    case KeyKind::kAddress:
      if (key.may_be_off() && small == "off") {
        key.text(config, small);
        break;
      }
      if (!is_address(value)) {
        const Error error = wrong(", which is not HOST:PORT");
        if (!has_port(value) || visible(value) != value) return error;
        doubt(config, error);
      }
      key.text(config, value);
      break;
    case KeyKind::kChoice: {
      const auto all = choices_of(key);
      if (std::find(all.begin(), all.end(), small) == all.end()) return wrong("");
      key.text(config, small);
      break;
    }
    case KeyKind::kBool: {
      constexpr std::array<std::string_view, 4> kYes = {"true", "yes", "on", "1"}, kNo = {"false", "no", "off", "0"};
      const bool yes = std::find(kYes.begin(), kYes.end(), small) != kYes.end();
      if (!yes && std::find(kNo.begin(), kNo.end(), small) == kNo.end()) return wrong("");
      key.number(config, yes ? 1 : 0);
      break;
    }
    default: {
      const auto number = parse_numeric_setting(key.kind, value);
      if (!number) return wrong(": " + number.error().message);
      if (*number < key.low || *number > key.high) return wrong(", out of range");
      key.number(config, *number);
    }
  }
  config.origins[std::string(key.name)] = origin;
  return {};
}

std::vector<std::string> choices_of(const KeySpec& key) {
  std::vector<std::string> all = items_of(key.range);
  std::erase(all, "|");
  return all;
}

bool is_address(std::string_view text) { return has_port(text) && is_valid_host(text.substr(0, text.rfind(':'))); }

bool is_loopback(std::string_view address) {
  const std::string_view host = address.substr(0, address.rfind(':'));
  const bool numeric = host.find_first_not_of("0123456789.") == std::string_view::npos;
  return host == "localhost" || host == "[::1]" || (numeric && host.starts_with("127."));
}

Result<uint64_t> parse_bytes(std::string_view text) {
  std::string unit;
  CAIRN_TRY(const uint64_t value, parse_number_and_unit(text, unit, "not a size"));
  static const std::map<std::string, unsigned, std::less<>> kShifts = {
      {"", 0},     {"b", 0},  {"k", 10},  {"kb", 10},  {"kib", 10}, {"m", 20},  {"mb", 20},
      {"mib", 20}, {"g", 30}, {"gb", 30}, {"gib", 30}, {"t", 40},   {"tb", 40}, {"tib", 40}};
  const auto shift = kShifts.find(ascii_lower(unit));
  if (shift == kShifts.end()) {
    return Error{ErrorCode::kInvalidArgument, "unknown unit '" + visible(unit) + "'; known are KiB, MiB, GiB and TiB"};
  }
  if (shift->second > 0 && value >> (64 - shift->second) != 0) return Error{ErrorCode::kInvalidArgument, "too large"};
  return value << shift->second;
}

Result<Duration> parse_duration(std::string_view text) {
  std::string unit;
  CAIRN_TRY(const uint64_t value, parse_number_and_unit(text, unit, "not a duration"));
  uint64_t scale = 0;
  if (unit == "us") scale = kMicrosecond;
  if (unit == "ms") scale = kMillisecond;
  if (unit == "s") scale = kSecond;
  if (unit == "m") scale = 60 * kSecond;
  if (unit == "h") scale = 3600 * kSecond;
  if (unit.empty() && value == 0) return 0;
  if (unit.empty()) return Error{ErrorCode::kInvalidArgument, "needs a unit: us, ms, s, m or h"};
  if (scale == 0) {
    return Error{ErrorCode::kInvalidArgument, "unknown unit '" + visible(unit) + "'; known are us, ms, s, m and h"};
  }
  if (value > ~uint64_t{0} / scale) return Error{ErrorCode::kInvalidArgument, "too large"};
  return value * scale;
}

std::string format_duration(Duration duration) {
  constexpr std::pair<const char*, uint64_t> kUnits[] = {
      {"h", 3600 * kSecond}, {"m", 60 * kSecond}, {"s", kSecond}, {"ms", kMillisecond}, {"us", kMicrosecond}};
  if (duration == 0) return "0";
  for (const auto& [unit, scale] : kUnits) {
    if (duration % scale == 0) return std::to_string(duration / scale) + unit;
  }
  return std::to_string(duration / kMicrosecond) + "us";
}

std::vector<std::string> items_of(std::string_view text) {
  std::vector<std::string> items;
  std::string item;
  for (const char c : std::string(text) + ' ') {
    if (c != ' ' && c != ',') {
      item.push_back(c);
    } else if (!item.empty()) {
      items.push_back(std::exchange(item, {}));
    }
  }
  return items;
}

}  // namespace cairn::config
