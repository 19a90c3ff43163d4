// What the admin API needs to change a running node's configuration, and to show its slow commands. A route whose
// source is null is not served.
#pragma once

#include <functional>
#include <vector>

#include "base/result.h"
#include "server/runtime/config_change.h"
#include "server/session/stats/slow_log.h"

namespace cairn::server {

// Thread safety: called on the range loop.
struct LiveSources {
  // Changes the configuration as LiveConfig does.
  std::function<Result<std::vector<ConfigChange>>(const ConfigValues&)> apply_config;
  const SlowLog* slow_log = nullptr;
};

}  // namespace cairn::server
