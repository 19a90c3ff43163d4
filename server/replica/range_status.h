// What the leader of a range replies to kRangeStatusCommand.
#pragma once

#include <optional>
#include <string>
#include <string_view>

#include "consensus/replicated_log.h"
#include "storage/tablet/stats.h"

namespace cairn::server {

struct RangeStatus {
  consensus::Status consensus;
  storage::TabletStats tablet;
  bool leading = false;        // The replica accepts commands.
  std::string encode() const;  // Encodes only the parts that /v1/ranges shows.
  static std::optional<RangeStatus> decode(std::string_view bytes);
};

}  // namespace cairn::server
