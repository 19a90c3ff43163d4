// The parts of an advertised address.
#pragma once

#include <cstdint>
#include <cstdlib>
#include <string>
#include <utility>

namespace cairn::server {

// Splits "host:port". The host may be an IPv6 address in brackets, which are removed.
inline std::pair<std::string, uint16_t> split_address(const std::string& address) {
  const size_t colon = address.rfind(':');
  if (colon == std::string::npos) return {address, 0};
  std::string host = address.substr(0, colon);
  if (host.size() > 2 && host.front() == '[' && host.back() == ']') host = host.substr(1, host.size() - 2);
  return {host, static_cast<uint16_t>(std::strtoul(address.c_str() + colon + 1, nullptr, 10))};
}

}  // namespace cairn::server
