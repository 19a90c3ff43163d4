// The page and the API of `cairnd demo --lab`. They belong to the demo's process: no node has these routes.
#pragma once

#include <functional>
#include <memory>
#include <string>

#include "server/cli/lab/rig/rig.h"

namespace cairn::server {

// Thread safety: on the rig's loop, which must not run after this is gone while a request is under way.
class LabServer {
 public:
  using Say = std::function<void(const std::string&)>;  // gets what each switch has done
  LabServer(Rig& rig, const DemoFiles& files, const Say& say);
  ~LabServer();
  LabServer(const LabServer&) = delete;
  LabServer& operator=(const LabServer&) = delete;

  Result<void> listen(const std::string& address);  // kInUse
  void close();                                     // connections that are open get 503 from now on

 private:
  struct Parts;
  std::unique_ptr<Parts> parts_;
};

}  // namespace cairn::server
