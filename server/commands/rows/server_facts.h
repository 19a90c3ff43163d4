// What a command can learn about the server on which it runs: the text of INFO.
#pragma once

#include <functional>
#include <span>
#include <string>
#include <string_view>

#include "base/types.h"

namespace cairn::server {

// Formats the sections of INFO that are asked for, from figures that were captured earlier. Any thread may call it.
using InfoReport = std::function<std::string(std::span<const std::string_view> sections, bool is_standalone)>;

// Thread safety: on the range loop.
struct ServerFacts {
  // Captures the figures of INFO for a client of the keyspace. It may reuse figures that are younger than `age_max`.
  std::function<InfoReport(KeyspaceId keyspace, Duration age_max)> capture_info;
};

}  // namespace cairn::server
