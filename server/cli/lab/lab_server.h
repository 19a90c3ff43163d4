// The page and the API of `cairnd demo --lab`. They belong to the demo's process: no node has these routes.
#pragma once

#include <functional>
#include <memory>
#include <string>

#include "server/cli/lab/rig/lab_cluster.h"

namespace cairn::server {

// Thread safety: on the rig's loop, which must not run after this is gone while a request is under way.
class LabServer {
 public:
  using Say = std::function<void(const std::string&)>;  // Gets a line on what each switch has done.
  LabServer(LabCluster& rig, const DemoClusterDirectory& files, const Say& say);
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
