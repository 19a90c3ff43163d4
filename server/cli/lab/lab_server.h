// The page and the API of `cairnd demo --lab`. They belong to the demo's process: no node has these routes.
#pragma once

#include <functional>
#include <memory>
#include <string>

#include "server/cli/lab/rig/lab_cluster.h"

namespace cairn::server {

// Serves the web page and API that inject faults into a demo cluster. Thread safety: use it on the LabCluster's event
// loop. If a request is under way when this is destroyed, that loop must not run again.
class LabServer {
 public:
  using Say = std::function<void(const std::string&)>;  // Gets a line that describes each injected fault or repair.
  LabServer(LabCluster& rig, DemoClusterDirectory& files, const Say& say);
  ~LabServer();
  LabServer(const LabServer&) = delete;
  LabServer& operator=(const LabServer&) = delete;

  Result<void> listen(const std::string& address);  // Fails with kInUse if the address is taken.
  void close();                                     // From now on, requests on open connections get 503.

 private:
  struct Parts;
  std::unique_ptr<Parts> parts_;
};

}  // namespace cairn::server
