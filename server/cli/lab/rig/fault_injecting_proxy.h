// A proxy on the peer address of one node. It forwards, delays or blocks the traffic of the other nodes.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <string>

#include "base/clock.h"
#include "base/result.h"
#include "server/cli/lab/rules/link_fault_rules.h"

namespace boost::asio {
class io_context;
}

namespace cairn::server {

// Thread safety: on the thread that runs `context`.
//
// A cut link is silent. After a second its connections end, as a node ends those whose packets get no answer.
// A link that is cut in one direction holds back the bytes of that direction, and leaves its connections open.
// Limits: 48 connections, and a DelayQueue for each direction of each.
class FaultInjectingProxy {
 public:
  struct Ways {
    LabLink to_node, to_dialler;
  };
  using LinkFrom = std::function<Ways(uint64_t dialler)>;
  FaultInjectingProxy(boost::asio::io_context& context, const Clock& clock, LinkFrom link_from);
  ~FaultInjectingProxy();
  FaultInjectingProxy(const FaultInjectingProxy&) = delete;
  FaultInjectingProxy& operator=(const FaultInjectingProxy&) = delete;

  // Fails with kInUse if the address is taken.
  Result<void> start_listening(const std::string& address, const std::string& node_address);
  // Closes the proxy and drops the bytes in transit. Its address then refuses connections, as a dead node's does.
  void close();
  void close_connections_from(uint64_t dialler);  // Call this when a node has died. What it had on its way is lost.
  void reapply_link_faults();

  struct Listener;

 private:
  std::shared_ptr<Listener> listener_;
};

}  // namespace cairn::server
