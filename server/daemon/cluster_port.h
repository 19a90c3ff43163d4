// A node chooses the port that the slot map names (docs/internals/decisions/cluster-port.md).
#pragma once

#include <cstdint>
#include <functional>
#include <string>
#include <vector>

#include "base/result.h"
#include "config/node_config.h"
#include "server/call/log_level.h"

namespace cairn::server {

class Directory;

// Pure: its owner has the sockets.
class ClusterPort {
 public:
  static constexpr unsigned kOffset = 3000;  // above the client port

  using Listen = std::function<Result<void>(const std::string& address)>;
  using Log = std::function<void(LogLevel level, std::string_view line)>;

  // `own_host`: the host of client.advertise is an address of this machine beyond loopback.
  ClusterPort(const config::NodeConfig& config, bool own_host);

  // The node names this address when it founds or joins a cluster. Empty: none. `probe` lets its port go at once, for a
  // neighbour may start with that very port. Only a port that the configuration names can be an error.
  Result<std::string> offer(const Listen& probe) const;
  // This returns the address to advertise for the port that `listen` has taken. Empty: the node has no cluster port.
  std::string open(const Directory& directory, NodeId self, const Listen& listen, const Log& log) const;

 private:
  enum class Mode : uint8_t { kOff, kNamed, kDerived, kBehindNat };

  std::vector<uint16_t> derived_ports() const;
  std::string first_open(const std::vector<uint16_t>& ports, const Listen& listen) const;

  Mode mode_ = Mode::kOff;
  std::string listen_, advertise_;  // of the cluster port if it is named, or else of the client port
};

}  // namespace cairn::server
