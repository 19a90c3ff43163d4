#include "server/net/own_addresses.h"

#include <arpa/inet.h>
#include <ifaddrs.h>
#include <net/if.h>
#include <netinet/in.h>

#include <algorithm>
#include <fstream>
#include <sstream>
#include <vector>

#include "config/node_config.h"

namespace cairn::server {
namespace {

struct Address {
  std::string interface, host;
};

// Returns this machine's addresses of one family, without loopback and link-local ones.
std::vector<Address> non_loopback_addresses(const ifaddrs* list, int family) {
  std::vector<Address> found;
  for (const ifaddrs* item = list; item != nullptr; item = item->ifa_next) {
    if (item->ifa_addr == nullptr || item->ifa_addr->sa_family != family) continue;
    if ((item->ifa_flags & IFF_UP) == 0 || (item->ifa_flags & IFF_LOOPBACK) != 0) continue;
    char text[INET6_ADDRSTRLEN] = "";
    if (family == AF_INET) {
      const auto& address = reinterpret_cast<const sockaddr_in*>(item->ifa_addr)->sin_addr;
      if (ntohl(address.s_addr) >> 16 == 0xA9FE) continue;  // 169.254.0.0/16
      if (::inet_ntop(family, &address, text, sizeof text) != nullptr) found.push_back({item->ifa_name, text});
    } else {
      const auto& address = reinterpret_cast<const sockaddr_in6*>(item->ifa_addr)->sin6_addr;
      if (IN6_IS_ADDR_LINKLOCAL(&address)) continue;
      if (::inet_ntop(family, &address, text, sizeof text) != nullptr) {
        found.push_back({item->ifa_name, "[" + std::string(text) + "]"});
      }
    }
  }
  return found;
}

// The interface that IPv4 packets to other networks leave by; empty: there is none.
std::string default_interface() {
  std::ifstream in("/proc/net/route");
  std::string line, best;
  unsigned long lowest = ~0ul;
  while (std::getline(in, line)) {
    std::istringstream fields(line);
    std::string interface, destination, gateway, flags, references, use, mask;
    unsigned long metric = 0;
    if (!(fields >> interface >> destination >> gateway >> flags >> references >> use >> metric >> mask)) continue;
    if (destination != "00000000" || mask != "00000000" || metric >= lowest) continue;
    lowest = metric;
    best = interface;
  }
  return best;
}

}  // namespace

bool is_own_host(const std::string& host) {
  ifaddrs* list = nullptr;
  if (::getifaddrs(&list) != 0) return false;
  const std::vector<Address> found = non_loopback_addresses(list, host.starts_with('[') ? AF_INET6 : AF_INET);
  ::freeifaddrs(list);
  return std::ranges::find(found, host, &Address::host) != found.end();
}

std::string own_host() {
  ifaddrs* list = nullptr;
  if (::getifaddrs(&list) != 0) return std::string(config::LoadRequest::kUnknownHost);
  std::vector<Address> found = non_loopback_addresses(list, AF_INET);
  if (found.empty()) found = non_loopback_addresses(list, AF_INET6);
  ::freeifaddrs(list);
  if (found.empty()) return {};
  const auto chosen = std::find_if(found.begin(), found.end(),
                                   [name = default_interface()](const Address& a) { return a.interface == name; });
  return (chosen == found.end() ? found.front() : *chosen).host;
}

}  // namespace cairn::server
