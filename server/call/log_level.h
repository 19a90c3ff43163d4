// How severe a log line is.
#pragma once

#include <cstdint>

namespace cairn::server {

enum class LogLevel : uint8_t { kDebug, kInfo, kWarn, kError };

}  // namespace cairn::server
