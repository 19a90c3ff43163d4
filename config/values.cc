// Parses and formats setting values, such as sizes, durations and addresses.
#include <algorithm>
#include <array>
#include <cctype>
#include <charconv>

#include "base/ascii.h"
#include "base/units.h"
#include "config/sources.h"
#include "config/text.h"

namespace cairn::config {
namespace {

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

// HTTP drops the white space at the end of a header, and allows no control characters in it. So nobody could send a
// token that ends with a line feed, as a Kubernetes Secret made with `echo` does.
Result<std::string> token_as_sent(NodeConfig& config, const std::string& value, const std::string& origin) {
  const std::string token = value.substr(0, value.find_last_not_of(" \t\r\n") + 1);
  if (token.empty() && !value.empty()) return invalid(origin, "`admin.token` is only white space");
  if (std::ranges::any_of(token, [](unsigned char c) { return std::iscntrl(c) != 0; }))
    doubt(config, invalid(origin, "`admin.token` has a line end or a control character, which no request can carry"));
  return token;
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
    case KeyKind::kSecret: {
      CAIRN_TRY(std::string secret, name == "admin.token" ? token_as_sent(config, value, origin) : value);
      key.text(config, std::move(secret));
      break;
    }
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
      if (!number) return wrong(": " + visible(number.error().message));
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
