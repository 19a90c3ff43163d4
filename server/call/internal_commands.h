// Commands that nodes send to the leaders of ranges, through the same path as those of clients, and their replies. Not
// in COMMAND's table.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "base/types.h"
#include "consensus/replicated_log.h"
#include "server/call/read_index.h"
#include "server/commands/command.h"
#include "storage/tablet/stats.h"

namespace cairn::server {

inline constexpr std::string_view kProbeRow = "\xff\xff\xff\xff\x01probe";

extern const CommandSpec kCountKeysCommand;    // reply: integer, keys of the range
extern const CommandSpec kRangeStatusCommand;  // reply: bulk, encoded RangeStatus, from the confirmed leader
extern const CommandSpec kProbeCommand;        // writes one row outside the users' keys
extern const CommandSpec kPutRowCommand;       // argv: name, key, value; of the system range
extern const CommandSpec kSwapRowCommand;      // argv: name, key, hash64 of its value, next value; reply: OK, or 0
extern const CommandSpec kReadIndexCommand;    // reply: bulk, encoded ReadIndex, from the confirmed leader
// COUNT and FLUSHALL of a range that has split or merged. argv: name, generation. Reply: kReshaped if it has a higher
// one.
extern const CommandSpec kCountGenerationCommand;
extern const CommandSpec kFlushGenerationCommand;
extern const CommandSpec kRequestCommand;  // argv: name, an encoded OperatorRequest; of the system range
// argv: name, an encoded InDoubtWrite. Reply: bulk, the reply of the write; or an integer, another WriteStatus.
extern const CommandSpec kOutcomeCommand;
// Any command or none of Redis' by name, then the internal ones.
const CommandSpec* find_any_command(std::string_view name);

struct RangeStatus {
  consensus::Status consensus;
  storage::TabletStats tablet;
  bool leading = false;        // accepts commands
  std::string encode() const;  // the parts that /v1/ranges shows
  static std::optional<RangeStatus> decode(std::string_view bytes);
};

}  // namespace cairn::server
