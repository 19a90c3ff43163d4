// What the admin API needs to change a running node's configuration, and to show its slow commands. A route whose
// source is null is not served.
#pragma once

#include <functional>

#include "server/runtime/config_change.h"
#include "server/session/stats/slow_log.h"

namespace cairn::config {
struct NodeConfig;
}

namespace cairn::server {

// Thread safety: called on the range loop.
struct LiveSources {
  std::function<void(const ConfigRequest&, ConfigDone)> change_config;  // See ConfigEditor.
  // The configuration with the stored passwords in place of those of the files. Null: there are none.
  std::function<config::NodeConfig()> shown_config;
  const SlowLog* slow_log = nullptr;
};

}  // namespace cairn::server
