// A node chooses the port that the slot map names (docs/design/commands.md#the-cluster-port).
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

// Chooses the port on which a node serves Redis Cluster clients. It does no I/O: the caller owns the sockets.
class ClusterPort {
 public:
  static constexpr unsigned kOffset = 3000;  // The default distance of the cluster port above the client port.

  using Listen = std::function<Result<void>(const std::string& address)>;
  using Log = std::function<void(LogLevel level, std::string_view line)>;

  // `own_host`: the host of client.advertise is an address of this machine beyond loopback.
  ClusterPort(const config::NodeConfig& config, bool own_host);

  // Returns the address for cluster clients that the node announces when it founds or joins a cluster, or an empty
  // text. `probe` must release its port at once, because another local node may start with that very port. Only a port
  // that the configuration names can cause an error.
  Result<std::string> offer(const Listen& probe) const;
  // This returns the address to advertise for the port that `listen` has taken. Empty: the node has no cluster port.
  std::string open(const Directory& directory, NodeId self, const Listen& listen, const Log& log) const;

 private:
  enum class Mode : uint8_t { kOff, kNamed, kDerived, kBehindNat };

  std::vector<uint16_t> candidate_ports() const;
  std::string listen_on_first_free_port(const std::vector<uint16_t>& ports, const Listen& listen) const;

  Mode mode_ = Mode::kOff;
  // The addresses of the cluster port if it is configured, or else of the client port.
  std::string listen_, advertise_;
};

}  // namespace cairn::server
