// Where this machine can be reached.
#pragma once

#include <string>

namespace cairn::server {

// The address of this machine that others most probably reach, as an address of the configuration names hosts: the one
// of the default route, or else the first. IPv6 only where there is no IPv4. Empty: it has none beyond loopback.
// LoadRequest::kUnknownHost: the kernel does not tell.
std::string own_host();
// `host` is an address of this machine beyond loopback, and written as own_host() would.
bool is_own_host(const std::string& host);

}  // namespace cairn::server
