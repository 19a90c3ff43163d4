#include "server/daemon/cluster_port.h"

#include <fmt/format.h>

#include <algorithm>

#include "server/cluster/state/directory.h"
#include "server/cluster/wire/address.h"

namespace cairn::server {
namespace {

constexpr unsigned kLowestPort = 1024, kPorts = 65536 - kLowestPort;
constexpr unsigned kPortsTried = 32;
// The step between candidate ports. It avoids the ports of adjacent nodes, and round numbers.
constexpr unsigned kPortStep = 211;

uint16_t port_number(const std::string& address) { return split_address(address).second; }
std::string with_port(const std::string& address, uint16_t port) {
  return fmt::format("{}:{}", address.substr(0, address.rfind(':')), port);
}

// Whether another member has recorded this address. That member may be down, and must find its port free when it
// restarts. Nodes that were declared lost do not count.
bool is_used_by_other_member(const Directory& directory, NodeId self, const std::string& address) {
  return std::ranges::any_of(directory.nodes(), [&](const auto& member) {
    const NodeRecord& node = member.second;
    return node.id != self && node.membership != Membership::kLost &&
           (node.addresses.client == address || node.addresses.tls == address || node.addresses.peer == address ||
            node.addresses.admin == address || node.cluster_address == address || node.internal.client == address ||
            node.internal.cluster == address);
  });
}

}  // namespace

ClusterPort::ClusterPort(const config::NodeConfig& config, bool own_host)
    : listen_(config.first_client_listen()), advertise_(config.first_client_advertise()) {
  if (config::is_address(config.client_cluster_listen)) {
    mode_ = Mode::kNamed;
    const std::string beside_clients = with_port(listen_, port_number(config.client_cluster_listen));
    listen_ = config.client_cluster_listen;
    const bool same_host = config::is_wildcard(listen_) || listen_ == beside_clients;
    advertise_ = same_host ? with_port(advertise_, port_number(listen_)) : listen_;
    if (!config.client_cluster_advertise.empty()) advertise_ = config.client_cluster_advertise;
  } else if (config.client_cluster_listen != "off") {
    const bool direct = config::is_wildcard(listen_) ? own_host && port_number(listen_) == port_number(advertise_)
                                                     : listen_ == advertise_;
    mode_ = direct ? Mode::kDerived : Mode::kBehindNat;
  }
}

std::vector<uint16_t> ClusterPort::candidate_ports() const {
  std::vector<uint16_t> ports;
  const unsigned first = port_number(listen_) + kOffset - kLowestPort;
  for (unsigned i = 0; i < kPortsTried; ++i)
    ports.push_back(static_cast<uint16_t>(kLowestPort + (first + i * kPortStep) % kPorts));
  return ports;
}

std::string ClusterPort::listen_on_first_free_port(const std::vector<uint16_t>& ports, const Listen& listen) const {
  const auto open =
      std::ranges::find_if(ports, [&](uint16_t port) { return listen(with_port(listen_, port)).has_value(); });
  return open == ports.end() ? std::string() : with_port(advertise_, *open);
}

Result<std::string> ClusterPort::offer(const Listen& probe) const {
  if (mode_ != Mode::kNamed)
    return mode_ == Mode::kDerived ? listen_on_first_free_port(candidate_ports(), probe) : std::string();
  CAIRN_TRY_VOID(probe(listen_));
  return advertise_;
}

std::string ClusterPort::open(const Directory& directory, NodeId self, const Listen& listen, const Log& log) const {
  if (mode_ == Mode::kOff || directory.whole()) return {};
  const auto opened = [&](const std::string& address) {
    log(LogLevel::kInfo, "the slot map sends cluster clients to " + address);
    return address;
  };
  const auto none = [&](LogLevel level, const std::string& why) {
    log(level, "this node has no cluster port, so it has to guess which clients are cluster clients: " + why +
                   ". Set client.cluster_listen to an address that clients reach");
    return std::string();
  };
  if (mode_ == Mode::kNamed) {
    const Result<void> listens = listen(listen_);
    return listens ? opened(advertise_) : none(LogLevel::kError, listens.error().message);
  }
  if (!directory.cluster()->cluster_ports)
    return none(LogLevel::kInfo, "its cluster was created without cluster ports");
  if (mode_ == Mode::kBehindNat)
    return none(LogLevel::kWarn, "it cannot tell whether " + advertise_ + " leads to its other ports too");

  std::vector<uint16_t> ports = candidate_ports();
  // Prefer the port from before the restart, which clients have cached.
  if (const auto own = directory.nodes().find(self); own != directory.nodes().end())
    std::ranges::stable_partition(ports,
                                  [&](uint16_t port) { return port == port_number(own->second.cluster_address); });
  std::erase_if(ports,
                [&](uint16_t port) { return is_used_by_other_member(directory, self, with_port(advertise_, port)); });
  const std::string address = listen_on_first_free_port(ports, listen);
  return address.empty() ? none(LogLevel::kWarn, "all ports that it has tried are taken") : opened(address);
}

}  // namespace cairn::server
